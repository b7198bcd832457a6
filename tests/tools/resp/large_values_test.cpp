// Large arguments are collected in buffers of their own, and replies share large values instead of copying them.
#include <phoenix/crdt/detail/buffer_builder.hpp>

#include "command_bench.hpp"
#include <resp/protocol/protocol.hpp>
#include <resp/server/reply_backlog.hpp>

#include <boost/test/unit_test.hpp>

#include <cstddef>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

BOOST_AUTO_TEST_SUITE(large_values_test)

namespace {

using words = std::vector<std::string>;

std::string large_text(std::size_t seed) {
    std::string text;
    while (text.size() < 2 * crdt::large_value_bytes) {
        text += std::to_string(seed++) + std::string(100, '.');
    }
    return text;
}

std::string encoded(const words& request) {
    reply_writer out;
    out.array(request.size());
    for (const std::string& each : request) {
        out.bulk(each);
    }
    return out.bytes();
}

crdt::shared_bytes shared(std::string_view text) {
    const auto bytes = std::as_bytes(std::span(text));
    return crdt::shared_bytes(std::vector(bytes.begin(), bytes.end()));
}

/// A parser that is fed in parts, and the requests that it has returned.
struct receiver {
    explicit receiver(const request_limits& limits = {}) : parser(limits, &buffers) {}

    void feed(std::string_view input, std::size_t step) {
        for (std::size_t at = 0; at < input.size() && parser.error().empty(); at += step) {
            const std::string lent(input.substr(at, step));
            parser.feed(lent);
            while (parser.next() == request_parser::outcome::request) {
                requests.emplace_back(parser.arguments().begin(), parser.arguments().end());
                for (const std::string_view each : parser.arguments()) {
                    shared_arguments += parser.large().find(each) != nullptr ? 1 : 0;
                }
            }
        }
    }

    crdt::buffer_allocator buffers;
    request_parser parser;
    std::vector<words> requests;
    int shared_arguments = 0;
};

/// Runs APPEND on the key "a". In each pause, another client runs `meanwhile`. Returns the reply.
std::string append_while(bench& run, std::string_view suffix,
                         const std::vector<std::string_view>& meanwhile) {
    const std::vector<std::string_view> request{"APPEND", "a", suffix};
    client_state appending;
    run.run.access().greet(appending.login);
    reply_writer reply;
    outcome last = run.run.execute(appending, request, reply);
    BOOST_TEST((last.what == outcome::kind::pause));
    for (int pauses = 0; last.what == outcome::kind::pause; ++pauses) {
        BOOST_TEST_REQUIRE(pauses < 10);
        run(meanwhile);
        last = run.run.resume(appending, reply);
    }
    return reply.bytes();
}

bool has_text(bench& run, const std::string& text) {
    return run({"GET", "a"}) == "$" + std::to_string(text.size()) + "\r\n" + text + "\r\n";
}

} // namespace

BOOST_AUTO_TEST_CASE(large_arguments_arrive_in_their_own_buffers_wherever_the_input_is_split) {
    const std::vector<words> sent{{"PING"}, {"MSET", "a", large_text(0), "b", large_text(1)}, {"GET", "a"}};
    const std::string input = encoded(sent[0]) + encoded(sent[1]) + encoded(sent[2]);
    const std::size_t first_end = input.find("\r\n$1\r\nb");
    for (const std::size_t step : {1000UL, 32768UL, first_end - 1, first_end, first_end + 1}) {
        receiver from;
        from.feed(input, step);
        BOOST_TEST((from.requests == sent));
        // An argument that arrives in one piece needs no buffer.
        BOOST_TEST(from.shared_arguments == (step < crdt::large_value_bytes ? 2 : 1));
        BOOST_TEST(!from.buffers.release_some(input.size()));
        BOOST_TEST(from.buffers.bytes() == 0U);
    }
}

BOOST_AUTO_TEST_CASE(large_arguments_count_towards_the_limits_of_requests) {
    const std::string input = encoded({"MSET", "a", large_text(0), "b", large_text(1)});
    request_limits limits;
    limits.request_bytes_max = input.size() * 3 / 4;
    receiver from(limits);
    from.feed(std::string_view(input).substr(0, 400'000), 10'000);
    BOOST_TEST(from.parser.held_bytes() == 400'000U);
    from.feed(std::string_view(input).substr(400'000, 200'000), 10'000);
    BOOST_TEST(from.parser.error() == "Protocol error: too big request");
    BOOST_TEST(from.parser.held_bytes() == 0U);
}

BOOST_AUTO_TEST_CASE(the_elements_of_an_aggregate_keep_sharing_their_values) {
    const crdt::shared_bytes value = shared(large_text(0));
    reply_writer out;
    out.share_large_values();
    reply_writer elements = out.for_elements();
    elements.bulk(value);
    out.array(1);
    out.append(elements);
    const std::string head = "*1\r\n$" + std::to_string(value.size()) + "\r\n";
    BOOST_TEST_REQUIRE(out.insertions().size() == 1U);
    BOOST_TEST(out.insertions().front().at == head.size());
    BOOST_TEST(out.size() == head.size() + value.size() + 2);
}

BOOST_AUTO_TEST_CASE(a_backlog_sends_shared_values_in_order_and_in_bounded_parts) {
    const crdt::shared_bytes value = shared(large_text(0));
    reply_writer copying;
    reply_writer sharing;
    sharing.share_large_values();
    for (reply_writer* const out : {&copying, &sharing}) {
        out->bulk(value);
        out->bulk(large_text(1));
        out->bulk(value);
        const std::size_t kept = out->size();
        out->bulk(value);
        out->cut_back(kept);
        out->ok();
    }
    BOOST_TEST(sharing.insertions().size() == 2U);
    backlog_pool pool(1UL << 30);
    reply_backlog waiting(pool, 1UL << 30);
    waiting.push(sharing.bytes(), sharing.insertions());
    waiting.push(sharing.bytes(), sharing.insertions());
    BOOST_TEST(pool.bytes() == 2 * copying.size());
    std::string sent;
    while (!waiting.empty()) {
        BOOST_TEST_REQUIRE(waiting.front().size() <= reply_backlog::block_bytes);
        const std::string_view part = waiting.front().substr(0, 100'000);
        sent += part;
        waiting.pop(part.size());
    }
    BOOST_TEST((sent == copying.bytes() + copying.bytes()));
}

BOOST_AUTO_TEST_CASE(shared_values_count_towards_the_limit_of_a_reply) {
    const crdt::shared_bytes value = shared(large_text(0));
    reply_writer out(2, value.size() * 3 / 2);
    out.share_large_values();
    out.bulk(value);
    BOOST_CHECK_THROW(out.bulk(value), std::length_error);
}

BOOST_AUTO_TEST_CASE(echo_and_ping_share_a_large_argument_with_the_reply) {
    const std::string text = large_text(0);
    for (const std::string_view name : {"ECHO", "PING"}) {
        large_arguments large(nullptr);
        large.begin(1, text.size());
        BOOST_TEST(large.take(text) == text.size());
        std::vector<std::string_view> request{name, ""};
        large.complete(request);
        bench run;
        run.client.large = &large;
        reply_writer reply;
        reply.share_large_values();
        static_cast<void>(run.run.execute(run.client, request, reply));
        BOOST_TEST_REQUIRE(reply.insertions().size() == 1U);
        BOOST_TEST((reply.insertions().front().bytes.text().data() == request[1].data()));
    }
}

BOOST_AUTO_TEST_CASE(append_copies_a_large_value_in_steps_and_keeps_its_deadline) {
    const std::string text = large_text(0);
    bench run;
    BOOST_TEST(run({"APPEND", "a", text}) == ":" + std::to_string(text.size()) + "\r\n");
    BOOST_TEST(run.pauses == 2);
    run({"EXPIRE", "a", "100"});
    BOOST_TEST(run({"APPEND", "a", text}) == ":" + std::to_string(2 * text.size()) + "\r\n");
    BOOST_TEST(run.pauses == 2 + 5);
    BOOST_TEST(has_text(run, text + text));
    BOOST_TEST(run({"TTL", "a"}) == ":100\r\n");
}

BOOST_AUTO_TEST_CASE(append_does_not_pause_while_too_many_other_copies_are_unfinished) {
    const std::string text = large_text(0);
    bench run;
    std::vector<net::semaphore::permit> others;
    while (auto permit = run.run.paused_copies().try_acquire()) {
        others.push_back(std::move(*permit));
    }
    run({"APPEND", "a", text});
    BOOST_TEST(run.pauses == 0);
    BOOST_TEST(has_text(run, text));
}

BOOST_AUTO_TEST_CASE(append_loses_no_write_that_is_made_in_its_pauses) {
    const std::string text = large_text(0);
    std::string other = text;
    other.front() = '?';
    bench run;
    run({"SET", "a", text});
    append_while(run, "!", {"APPEND", "a", "+"});
    BOOST_TEST(has_text(run, text + "+!"));
    run({"SET", "a", text});
    append_while(run, "!", {"SET", "a", other});
    BOOST_TEST(has_text(run, other + "!"));
    BOOST_TEST(append_while(run, "", {"DEL", "a"}) == ":0\r\n");
    BOOST_TEST(has_text(run, ""));
    append_while(run, text, {"SET", "a", "tea"});
    BOOST_TEST(has_text(run, "tea" + text));
    run({"DEL", "a"});
    BOOST_TEST(append_while(run, text, {"SADD", "a", "tea"}).starts_with("-WRONGTYPE"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace resp
