// Tests the password, without sockets. access_server_test.cpp tests who may connect.
#include "command_bench.hpp"

#include <boost/test/unit_test.hpp>

#include <cstdlib>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

BOOST_AUTO_TEST_SUITE(passwords)

namespace {

constexpr const char* ok = "+OK\r\n";
constexpr const char* no_login = "-NOAUTH Authentication required.\r\n";

/// A peer with two passwords, and a client that has not logged in.
struct guarded_bench : bench {
    guarded_bench() {
        run.access().configure({.passwords = {"sesame", "second"}});
        run.access().greet(client.login);
    }
};

} // namespace

BOOST_AUTO_TEST_CASE(before_a_login_only_four_commands_work) {
    guarded_bench ask;
    std::string served;
    for (const command& each : all_commands()) {
        std::vector<std::string_view> request(static_cast<std::size_t>(std::abs(each.arity)), "1");
        request[0] = each.name;
        if (!ask(request).ends_with(no_login + 1)) {
            served += std::string(each.name) + " ";
        }
    }
    BOOST_TEST(served == "auth hello quit reset ");
    BOOST_TEST(ask({"HELLO", "3", "SETNAME", "eve"}).starts_with("-NOAUTH HELLO must be called"));
    BOOST_TEST(ask({"HELLO", "3", "AUTH", "default", "wrong"}).starts_with("-WRONGPASS"));
    BOOST_TEST(ask({"HELLO", "3", "AUTH", "default", "sesame", "NOSUCH"}).starts_with("-ERR Syntax error"));
    BOOST_TEST((ask.client.name.empty() && ask.client.protocol == 2));
    BOOST_TEST(ask({"PING"}) == no_login);
    BOOST_TEST(ask({"AUTH", "sesame"}) == ok);
    BOOST_TEST(ask({"AUTH", "wrong"}).starts_with("-WRONGPASS"));
    BOOST_TEST(ask({"PING"}) == "+PONG\r\n");
    BOOST_TEST(ask({"RESET"}) == "+RESET\r\n");
    BOOST_TEST(ask({"PING"}) == no_login);
}

BOOST_AUTO_TEST_CASE(a_login_needs_one_of_the_passwords_and_no_other_name_than_default) {
    guarded_bench ask;
    for (const char* const each : {"", "sesam", "sesame2", "SESAME"}) {
        BOOST_TEST(ask({"AUTH", each}).starts_with("-WRONGPASS"), each);
    }
    BOOST_TEST(ask({"AUTH", "ann", "sesame"}).starts_with("-WRONGPASS"));
    BOOST_TEST(ask({"HELLO", "2", "AUTH", "", "sesame"}).starts_with("-WRONGPASS"));
    BOOST_TEST(ask({"PING"}) == no_login);
    BOOST_TEST(ask({"AUTH", "second"}) == ok);
    BOOST_TEST(ask({"AUTH", "default", "sesame"}) == ok);
    BOOST_TEST(ask({"INFO", "stats"}).contains("phoenix_failed_logins:6\r\n"));
}

BOOST_AUTO_TEST_CASE(a_client_that_expects_a_password_or_a_user_learns_that_there_is_none) {
    bench ask;
    BOOST_TEST(ask({"AUTH", "sesame"}).starts_with("-ERR AUTH <password> called without any password"));
    BOOST_TEST(ask({"AUTH", "ann", "sesame"}).starts_with("-WRONGPASS"));
}

BOOST_AUTO_TEST_CASE(no_diagnostic_shows_a_password) {
    guarded_bench ask;
    const std::vector<std::vector<std::string_view>> requests{
        {"AUTH", "sesame2"},
        {"HELLO", "3", "AUTH", "default", "open", "sesame"},
        {"AUTH", "sesame"},
        {"CONFIG", "GET", "*"},
        {"CONFIG", "SET", "requirepass", "sesame"},
        {"CLIENT", "LIST"},
        {"INFO"}};
    for (const std::vector<std::string_view>& each : requests) {
        const std::string reply = ask(each);
        BOOST_TEST(!reply.contains("sesame"), reply);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace resp
