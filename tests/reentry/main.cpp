#include <phoenix/crdt/strings.hpp>

#include <boost/test/unit_test.hpp>

namespace {

bool name_the_module() {
    boost::unit_test::framework::master_test_suite().p_name.value = "phoenix.reentry";
    return true;
}

} // namespace

int main(int argc, char** argv) {
    phoenix::crdt::seed_hashes(0); // so that failures can be repeated
    return boost::unit_test::unit_test_main(name_the_module, argc, argv);
}
