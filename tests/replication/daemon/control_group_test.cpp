// Tests the default memory limit, with the files of control groups in a folder that stands for the root.
#include "daemon/control_group.hpp"

#include <boost/test/unit_test.hpp>

#include <filesystem>
#include <fstream>
#include <stdexcept>
#include <string>

#include <unistd.h>

namespace phoenix::replication::detail {

BOOST_AUTO_TEST_SUITE(control_group_test)

namespace {

constexpr const char* unified_mount =
    "30 24 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw,nsdelegate\n";

struct fake_root {
    fake_root(const std::string& groups, const std::string& mounts) {
        write("proc/self/cgroup", groups);
        write("proc/self/mountinfo", "22 1 8:1 / / rw - ext4 /dev/sda1 rw\n" + mounts);
    }

    fake_root(const fake_root&) = delete;
    fake_root& operator=(const fake_root&) = delete;

    ~fake_root() {
        std::error_code ignored;
        std::filesystem::remove_all(path, ignored);
    }

    void write(const std::string& file, const std::string& text) const {
        std::filesystem::create_directories((path / file).parent_path());
        std::ofstream(path / file) << text;
    }

    [[nodiscard]] memory_choice choose() const { return default_memory_max(path); }

    const std::filesystem::path path =
        std::filesystem::temp_directory_path() / ("phoenix-groups-" + std::to_string(::getpid()));
};

} // namespace

BOOST_AUTO_TEST_CASE(the_default_is_a_third_of_the_lowest_limit_on_the_path) {
    const fake_root root("0::/pods/pod:1/peer\n", unified_mount);
    root.write("sys/fs/cgroup/other/memory.max", "60000000\n");
    root.write("sys/fs/cgroup/pods/pod:1/peer/memory.max", "max\n");
    BOOST_TEST(root.choose().bytes == 0U);
    BOOST_TEST((root.choose().level == phoenix::net::log_level::info));
    root.write("sys/fs/cgroup/pods/memory.max", "900000000\n");
    root.write("sys/fs/cgroup/pods/pod:1/memory.max", "600000000\n");
    root.write("sys/fs/cgroup/pods/pod:1/peer/memory.max", "750000000\n");
    BOOST_TEST(root.choose().bytes == 200'000'000U);
    BOOST_TEST(root.choose().reason.contains("pods/pod:1/memory.max"));
    root.write("sys/fs/cgroup/pods/memory.high", "300000000\n");
    BOOST_TEST(root.choose().bytes == 100'000'000U);
}

BOOST_AUTO_TEST_CASE(version_1_counts_if_it_has_the_controller_and_a_container_sees_only_its_subtree) {
    const fake_root root(
        "5:cpu,cpuacct:/\n4:hugetlb,memory:/my pod/peer\n0::/\n",
        unified_mount + std::string("31 24 0:27 / /cpu rw - cgroup cgroup rw,cpu,cpuacct\n"
                                    "32 24 0:28 /my\\040pod /v1 ro - cgroup cgroup rw,hugetlb,memory\n"));
    root.write("sys/fs/cgroup/memory.max", "60000000\n");
    root.write("v1/peer/memory.limit_in_bytes", "9223372036854771712\n");
    BOOST_TEST(root.choose().bytes == 0U);
    root.write("v1/memory.limit_in_bytes", "900000000\n");
    BOOST_TEST(root.choose().bytes == 300'000'000U);
    root.write("v1/peer/memory.stat", "cache 0\nhierarchical_memory_limit 600000000\ntotal_cache 0\n");
    BOOST_TEST(root.choose().bytes == 200'000'000U);
}

BOOST_AUTO_TEST_CASE(a_tiny_or_invisible_group_gives_a_warning_and_an_invalid_limit_an_error) {
    const fake_root root("0::/\n", unified_mount);
    root.write("sys/fs/cgroup/memory.max", "40000000\n");
    BOOST_TEST(root.choose().bytes == memory_max_min);
    BOOST_TEST((root.choose().level == phoenix::net::log_level::warning));
    root.write("sys/fs/cgroup/memory.max", "1G\n");
    BOOST_CHECK_THROW(static_cast<void>(root.choose()), std::runtime_error);
    // The process is outside of its namespace's group, whose limit therefore does not apply.
    root.write("proc/self/cgroup", "0::/../other\n");
    BOOST_TEST(root.choose().bytes == 0U);
    BOOST_TEST((root.choose().level == phoenix::net::log_level::warning));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::detail
