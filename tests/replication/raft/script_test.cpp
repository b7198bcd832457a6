// Each file in scripts/ is a test case that is named after the file, such as `raft_scripts/trap_append_aba`.
// `PHOENIX_REWRITE=1` replaces the expected output of the selected scripts with the actual output.
#include "script.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <set>
#include <string>
#include <system_error>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_scripts)

namespace {

std::filesystem::path script_folder() {
    const char* const source = std::getenv("PHOENIX_SOURCE");
    return std::filesystem::path(source != nullptr ? source : ".") / "tests/replication/raft/scripts";
}

/// Returns no files if the folder is missing. This happens when the build lists suites with `PHOENIX_SOURCE` unset.
std::set<std::filesystem::path> script_files() {
    std::set<std::filesystem::path> found;
    std::error_code ignored;
    for (const auto& file : std::filesystem::directory_iterator(script_folder(), ignored)) {
        if (file.path().extension() == ".txt") {
            found.insert(file.path());
        }
    }
    return found;
}

void check_script(const std::filesystem::path& path) {
    std::ifstream in(path);
    const std::string expected(std::istreambuf_iterator<char>(in), {});
    BOOST_TEST_REQUIRE(expected.contains("\n----\n"), "expected a line ---- in " << path << ", found none");
    const std::string actual = run_script(expected);
    BOOST_TEST(!actual.contains("VIOLATION"), "the script violates a safety property");
    if (std::getenv("PHOENIX_REWRITE") != nullptr) {
        std::ofstream(path) << actual;
        return;
    }
    const auto [wrong, unused] = std::ranges::mismatch(expected, actual);
    const auto line = std::count(expected.begin(), wrong, '\n') + 1;
    BOOST_TEST(actual == expected, path.filename().string()
                                       << " differs from line " << line << " on; the actual text is:\n"
                                       << actual);
}

/// Adds one test case for each script to the enclosing suite.
bool register_scripts() {
    for (const std::filesystem::path& path : script_files()) {
        boost::unit_test::framework::current_auto_test_suite().add(boost::unit_test::make_test_case(
            [path] { check_script(path); }, path.stem().string(), __FILE__, __LINE__));
    }
    return true;
}

[[maybe_unused]] const bool are_scripts_registered = register_scripts();

} // namespace

BOOST_AUTO_TEST_CASE(the_scripts_are_found) {
    BOOST_TEST(!script_files().empty(),
               "expected scripts in " << script_folder()
                                      << ", found none; set PHOENIX_SOURCE to the root of the source tree");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
