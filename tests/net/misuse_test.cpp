// A mistake that would later cause a crash or a hang must abort the program immediately, with an explanation.
#include <phoenix/net/connect.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>

#include "death.hpp"
#include "on_each_driver.hpp"
#include "stream_pair.hpp"

#include <boost/test/unit_test.hpp>

#include <memory>
#include <string>

BOOST_AUTO_TEST_SUITE(misuse_test)

namespace {

using namespace phoenix::net;
using namespace phoenix::net::testing;

task<> nothing() {
    co_return;
}

task<> read(stream& from) {
    [[maybe_unused]] const auto data = co_await from.read_some();
}

task<> write(stream& to, std::string text) {
    co_await to.write(text);
}

task<> flush(stream& to) {
    co_await to.flush();
}

task<> accept(listener& door) {
    const stream dropped = co_await door.accept();
}

task<> ask_a_closed_file_for_its_path() {
    file opened = co_await file::open("/dev/null");
    opened.close();
    static_cast<void>(opened.path().size());
}

void expect_words(const std::string& words, const std::string& part) {
    BOOST_TEST(words.contains(part), "expected \"" << part << "\", found \"" << words << '"');
}

} // namespace

ON_EACH_DRIVER(using_an_object_of_another_loop_aborts) {
    constexpr auto* said = "belongs to another loop";
    const auto on_another = [=](task<> (*use)(stream&)) {
        return last_words([=] {
            loop owner(options_on(driver));
            loop other(options_on(driver));
            stream_pair ends(owner);
            other.run(use(ends.left));
        });
    };
    expect_words(on_another(read), said);
    expect_words(on_another(flush), said);
    expect_words(on_another([](stream& to) { return write(to, std::string(1 << 20, 'x')); }), said);
    expect_words(last_words([=] {
                     loop owner(options_on(driver));
                     loop other(options_on(driver));
                     listener door(owner, endpoint::loopback_v4(0));
                     other.run(accept(door));
                 }),
                 said);
}

ON_EACH_DRIVER(a_stream_or_listener_that_outlives_its_loop_aborts) {
    constexpr auto* said = "outlives its loop";
    expect_words(last_words([=] {
                     auto owner = std::make_unique<loop>(options_on(driver));
                     const stream_pair ends(*owner);
                     owner.reset();
                 }),
                 said);
    expect_words(last_words([=] {
                     auto owner = std::make_unique<loop>(options_on(driver));
                     const listener door(*owner, endpoint::loopback_v4(0));
                     owner.reset();
                 }),
                 said);
}

ON_EACH_DRIVER(asking_a_closed_file_for_its_path_aborts) {
    expect_words(last_words([=] {
                     loop here(options_on(driver));
                     here.run(ask_a_closed_file_for_its_path());
                 }),
                 "closed or moved from has no path");
}

ON_EACH_DRIVER(a_posted_call_that_destroys_its_loop_aborts) {
    expect_words(last_words([=] {
                     auto* const owner = new loop(options_on(driver));
                     owner->post([owner] { delete owner; });
                     owner->run(nothing());
                 }),
                 "destroyed by a task or call that runs on it");
}

BOOST_AUTO_TEST_SUITE_END()
