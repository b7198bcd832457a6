// A relay that all links of a simulated cluster pass through, and that tampers with their bytes until the world is calm.
//
//   hostile_relay attacker(seed, 3, {"count:"}, true);
//   world.add_node([&](net::sim::node& self) { return attacker.run(self, world); });
//
// Port 7000 + n of its machine leads to port 7000 of machine n. It knows the wire format, but no secret and no key.
#pragma once

#include <phoenix/net/listener.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/sim/random.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::simulation {

class hostile_relay {
public:
    /// The relay watches for `words` in the traffic. It only forwards if `is_hostile` is false.
    hostile_relay(std::uint64_t seed, std::size_t nodes, std::vector<std::string> words, bool is_hostile);

    /// The program of the relay's machine. The relay must outlive `world`.
    [[nodiscard]] net::task<> run(net::sim::node& self, const net::sim::world& world);

    [[nodiscard]] std::uint64_t attacks() const noexcept { return attacks_; }

    [[nodiscard]] bool has_seen(std::size_t word) const { return seen_.at(word); }

private:
    using bytes = std::vector<std::byte>;

    /// One direction of a connection.
    struct flow {
        /// The opposite direction.
        const flow* back = nullptr;
        /// The number of reads that are forwarded unchanged before the next attack.
        std::uint64_t patience = 0;
        /// The last read, and a read that waits to be overtaken by the next one.
        bytes last = {};
        bytes held = {};
        /// The end of the traffic so far, which may be the beginning of a word.
        std::string tail = {};
    };

    [[nodiscard]] static net::task<> serve_all(net::scope& children, hostile_relay* self);
    [[nodiscard]] net::task<> serve(std::size_t target);
    [[nodiscard]] net::task<> connect(net::stream dialer, std::size_t target);
    [[nodiscard]] net::task<> forward(net::stream* from, net::stream* to, flow* state);

    [[nodiscard]] std::uint64_t draw_patience();
    void eavesdrop(flow& state, std::span<const std::byte> data);
    /// Changes `data`, and returns the name of the attack.
    std::string_view attack(flow& state, bytes& data);
    /// Changes a frame in `data`, and repairs its checksum. Returns false if `data` contains no whole frame.
    [[nodiscard]] bool forge_frame(bytes& data);

    net::sim::random_source random_;
    const std::size_t nodes_;
    const std::vector<std::string> words_;
    const bool is_hostile_;
    std::vector<bool> seen_;
    /// A sample of the reads of all connections.
    std::vector<bytes> recorded_;
    net::sim::node* machine_ = nullptr;
    const net::sim::world* world_ = nullptr;
    std::uint64_t attacks_ = 0;
};

} // namespace phoenix::simulation
