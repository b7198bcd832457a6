#include <phoenix/crdt/strings.hpp>

#include <boost/test/unit_test.hpp>

namespace {

bool name_the_module() {
    boost::unit_test::framework::master_test_suite().p_name.value = "phoenix.threads";
    return true;
}

} // namespace

/// libstdc++ counts the references to an exception in code that is not instrumented. So the sanitizer sees a race if one
/// thread reads the exception of a future, and another one frees it: tests/findings/tsan-reports-exception-of-future.sh.
// NOLINTNEXTLINE(bugprone-reserved-identifier,readability-identifier-naming): the sanitizer looks for this name
extern "C" const char* __tsan_default_suppressions() {
    return "race:std::__exception_ptr::exception_ptr::_M_release\n";
}

int main(int argc, char** argv) {
    phoenix::crdt::seed_hashes(0); // so that failures can be repeated
    return boost::unit_test::unit_test_main(name_the_module, argc, argv);
}
