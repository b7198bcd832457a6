// Copies bytes between two members that cannot reach each other.
//
//   const relay::offer made = splices.open(first, second);       // send each of the two its ticket
//   children.spawn(std::move(made.work));
//   splices.redeem(ticket, socket);                              // when an end has connected
//
// A *splice* joins two accepted connections. The relay does not read what they carry: the two ends run the handshake,
// and TLS or the MAC, with each other. It reads from one end only as fast as the other takes the data, and all splices
// together copy a limited amount in each turn of the loop. Use only on the loop's thread.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/turn_budget.hpp>

#include "transport/mac.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

namespace phoenix::replication {

struct mesh_state;

/// The first bytes of a connection that is to be spliced. The ticket follows them.
inline constexpr std::string_view relay_opening = "PHXRLY";

class relay {
public:
    /// Two nodes use one splice, but their earlier ones may not have ended yet.
    static constexpr std::size_t splices_of_pair_max = 4;

    struct offer {
        /// For the first node and for the second. Each is valid once.
        std::array<digest256, 2> tickets;
        /// Runs the splice until it ends. Throws only errc::canceled.
        net::task<> work;
    };

    /// `state` must outlive the relay.
    explicit relay(mesh_state& state) noexcept;

    relay(const relay&) = delete;
    relay& operator=(const relay&) = delete;

    /// Pairs of guests, which are numerous, leave half of the splices to the members.
    [[nodiscard]] bool has_room_for(node_id first, node_id second) const noexcept;

    /// Begins a splice. It ends unless both nodes connect within session_options::connect_deadline. Precondition:
    /// has_room_for().
    [[nodiscard]] offer open(node_id first, node_id second);

    [[nodiscard]] bool expects_tickets() const noexcept;

    /// Takes over `socket` if the ticket is valid; otherwise, returns false.
    [[nodiscard]] bool redeem(const digest256& ticket, net::stream& socket) noexcept;

    /// Ends all splices of a node.
    void close(node_id end) noexcept;

    /// Returns the two nodes of each splice that both have connected to, the lower one first.
    [[nodiscard]] std::vector<std::array<node_id, 2>> joined_ends() const;

private:
    struct splice {
        std::array<node_id, 2> ends;
        std::array<digest256, 2> tickets{};
        std::array<std::optional<net::stream>, 2> sockets{};
        std::uint64_t copied_bytes = 0;
        net::event is_joined;
        net::event is_closed;
    };

    [[nodiscard]] net::task<> run(std::shared_ptr<splice> which);
    [[nodiscard]] net::task<> serve(splice* which);
    [[nodiscard]] net::task<> copy(splice* which, std::size_t from);
    [[nodiscard]] net::task<> until_idle(const splice* which);

    mesh_state& state_;
    /// Oldest first; at most session_options::splices_max.
    std::list<std::shared_ptr<splice>> splices_;
    net::turn_budget budget_;
};

} // namespace phoenix::replication
