// Other users of the machine cannot read the files of a node.
#include <phoenix/net/loop.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>

#include "../../net/temporary_folder.hpp"
#include "storage/file_io.hpp"

#include <boost/test/unit_test.hpp>

#include <filesystem>
#include <fstream>
#include <string>

namespace phoenix::replication {

BOOST_AUTO_TEST_SUITE(private_files_test)

namespace {

/// A directory as an earlier release has left it, with a file of its user.
struct public_directory {
    public_directory() {
        std::filesystem::create_directory(path);
        set_mode("", 0755);
        for (const char* const name : {"segment-1", "stamp", "notes"}) {
            std::ofstream(path + '/' + name) << "text";
            set_mode(name, 0644);
        }
    }

    void set_mode(const std::string& name, unsigned mode) const {
        std::filesystem::permissions(path + '/' + name, static_cast<std::filesystem::perms>(mode));
    }

    [[nodiscard]] unsigned mode_of(const std::string& name) const {
        return static_cast<unsigned>(std::filesystem::status(path + '/' + name).permissions());
    }

    void lock() const { static_cast<void>(net::loop().run(lock_directory(path))); }

    const net::testing::temporary_folder top;
    const std::string path = top / "data";
};

net::task<> create_file(std::string path) {
    const net::file made = co_await net::file::open(path, write_truncated);
}

} // namespace

BOOST_FIXTURE_TEST_CASE(the_first_start_makes_a_directory_private, public_directory) {
    std::filesystem::create_directory(path + "/raft");
    std::ofstream(top / "outside") << "text";
    std::filesystem::create_symlink(top / "outside", path + "/link");
    set_mode("link", 0644);
    std::filesystem::create_symlink(path + "/circle", path + "/circle");
    lock();
    BOOST_TEST(mode_of("") == 0700U);
    for (const char* const name : {"segment-1", "stamp", "lock"}) {
        BOOST_TEST(mode_of(name) == 0600U, name);
    }
    BOOST_TEST(mode_of("link") == 0644U);
    net::loop().run(create_file(path + "/backup"));
    BOOST_TEST(mode_of("backup") == 0600U);
}

BOOST_AUTO_TEST_CASE(in_a_shared_directory_only_the_data_becomes_private) {
    for (const unsigned mode : {0755U, 01777U}) {
        const public_directory shared;
        shared.set_mode("", mode);
        if (mode == 0755U) {
            std::filesystem::create_directory(shared.path + "/uploads");
        }
        shared.lock();
        BOOST_TEST(shared.mode_of("") == mode);
        BOOST_TEST(shared.mode_of("notes") == 0644U);
        BOOST_TEST(shared.mode_of("segment-1") == 0600U);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
