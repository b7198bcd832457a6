// Example of a protocol that an application adds: nodes send texts to each other over their authenticated links.
#include "node/node_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <deque>
#include <set>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(echo_protocol)

namespace {

class echo final : public protocol {
public:
    /// Sends a text to every linked peer. Each peer sends the text back.
    void say(std::string text) {
        said_.push_back(std::move(text));
        request_tick();
    }

    std::vector<std::string> heard;

private:
    static constexpr codec::frame_kind question{200};
    static constexpr codec::frame_kind answer{201};

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override {
        static constexpr codec::frame_kind both[] = {question, answer};
        return both;
    }

    void link_up(net::monotonic_time, link_id link, const link_peer&) override { links_.insert(link); }

    void link_down(net::monotonic_time, link_id link) noexcept override { links_.erase(link); }

    void receive(net::monotonic_time, link_id from, const codec::received_frame& frame) override {
        if (frame.kind() == question) {
            answers_.emplace_back(from, codec::frame::of(answer, codec::lane::control, frame.payload()));
        } else {
            heard.emplace_back(reinterpret_cast<const char*>(frame.payload().data()), frame.payload().size());
        }
    }

    void tick(net::monotonic_time, protocol_output& out) override {
        for (const std::string& text : std::exchange(said_, {})) {
            for (const link_id link : links_) {
                out.send(link,
                         codec::frame::of(question, codec::lane::control, std::as_bytes(std::span(text))));
            }
        }
        for (auto& [link, frame] : std::exchange(answers_, {})) {
            out.send(link, std::move(frame));
        }
    }

    std::set<link_id> links_;
    std::vector<std::string> said_;
    std::deque<std::pair<link_id, codec::frame>> answers_;
};

net::task<> talk(node_lab& here, node_log& /*log*/) {
    echo one;
    echo two;
    loopback_node& a = here.start(options_of_node(1), node_types(), {&one});
    node_options options = options_of_node(2);
    options.peers = {a.address()};
    loopback_node& b = here.start(options, node_types(), {&two});
    // Founding or joining a cluster replaces the links, and a frame on the old one would be lost.
    here.expect("the nodes are linked in one cluster",
                [&] { return a.links() == 1 && b.links() == 1 && !a->is_loading() && !b->is_loading(); });
    co_await here.expected();
    one.say("good morning");
    here.expect("the text comes back", [&] { return one.heard == std::vector<std::string>{"good morning"}; });
    co_await here.expected();
    BOOST_TEST(two.heard.empty());
    co_await here.stop_all();
}

} // namespace

BOOST_AUTO_TEST_CASE(a_program_sends_its_own_messages_over_authenticated_links) {
    on_each_driver(talk);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
