#include "node/optional_parts.hpp"

#include <phoenix/net/loop.hpp>
#include <phoenix/replication/detail/builtin_protocol.hpp>
#include <phoenix/replication/error.hpp>

#include "base/options_check.hpp"
#include "transport/protocol_host.hpp"

#include <chrono>
#include <functional>
#include <utility>
#include <vector>

namespace phoenix::replication {

// Every node checks all of its options.

void pubsub_options::validate() const {
    constexpr options_check expect("node_options", "pubsub.");
    expect(backlog_bytes_max >= 64UL * 1024, "backlog_bytes_max", "at least 64 KiB");
    expect(wait_max >= net::nanoseconds(0) && wait_max <= std::chrono::seconds(10), "wait_max",
           "from 0 to 10 s");
}

void presence_options::validate() const {
    constexpr options_check expect("node_options", "presence.");
    expect(timeout >= std::chrono::milliseconds(100) && timeout <= std::chrono::hours(1), "timeout",
           "from 100 ms to 1 h");
    expect(own_bytes_max > 0, "own_bytes_max", "at least 1");
    expect(others_bytes_max > 0, "others_bytes_max", "at least 1");
}

void trace_options::validate() const {
    constexpr options_check expect("node_options", "tracing.");
    expect(writes_max <= 1'000'000, "writes_max", "at most 1000000");
    expect(timeout >= std::chrono::milliseconds(1) && timeout <= std::chrono::hours(24), "timeout",
           "1 ms to 24 h");
}

namespace detail {

namespace {

/// Receives the frames of a part that is not linked. Without it, the node would skip them in silence.
class part_stand_in final : public builtin_protocol {
public:
    part_stand_in(std::string_view name, std::vector<codec::frame_kind> kinds, std::function<void()> on_frame)
        : name_(name), kinds_(std::move(kinds)), on_frame_(std::move(on_frame)) {}

private:
    [[nodiscard]] std::string_view name() const noexcept override { return name_; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override { return kinds_; }

    [[nodiscard]] bool serves_admin_clients() const noexcept override { return true; }

    void link_up(net::monotonic_time /*now*/, link_id /*link*/, const link_peer& /*peer*/) override {}

    void link_down(net::monotonic_time /*now*/, link_id /*link*/) noexcept override {}

    void receive(net::monotonic_time /*now*/, link_id /*link*/,
                 const codec::received_frame& /*frame*/) override {
        on_frame_();
    }

    void tick(net::monotonic_time /*now*/, protocol_output& /*out*/) override {}

    const std::string_view name_;
    const std::vector<codec::frame_kind> kinds_;
    const std::function<void()> on_frame_;
};

} // namespace

std::unique_ptr<protocol> make_pubsub_stand_in(net::loop& owner, node_id self) {
    const auto warn = [&owner, self] {
        owner.log(
            net::log_level::warning, node_component, "messages_dropped",
            "published messages for another node were dropped, since this program does not use publish and "
            "subscribe: call node::channels() to relay them",
            {{"node", self}});
    };
    return std::make_unique<part_stand_in>("pubsub", std::vector{codec::frame_kind::publication}, warn);
}

std::unique_ptr<protocol> make_clients_stand_in() {
    using enum codec::frame_kind;
    return std::make_unique<part_stand_in>("clients", std::vector{client_subscribe, client_write}, [] {
        throw_error(errc::invalid_request, "this member serves no clients: call accept_client_reads() or "
                                           "accept_client_writes() in its program");
    });
}

} // namespace detail

} // namespace phoenix::replication
