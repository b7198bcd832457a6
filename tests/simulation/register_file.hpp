// The state machine of the `raft` scenario: a few registers, a lock, and a map that makes snapshots large.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/sim/random.hpp>
#include <phoenix/replication/raft/kv_store.hpp>
#include <phoenix/replication/raft/state_machine.hpp>

#include <array>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace phoenix::simulation {

struct register_command {
    enum class kind : std::uint8_t { write, swap, lock };

    kind what = kind::write;
    std::uint64_t index = 0;
    std::uint64_t value = 0;
    /// A swap writes only if the register has this value.
    std::uint64_t expected = 0;

    [[nodiscard]] std::vector<std::byte> encode() const {
        return crdt::encode(std::tuple(what, index, value, expected));
    }

    [[nodiscard]] static register_command decode(std::span<const std::byte> from) {
        using fields = std::tuple<kind, std::uint64_t, std::uint64_t, std::uint64_t>;
        return std::make_from_tuple<register_command>(crdt::decode<fields>(from));
    }
};

/// A write or swap returns the register's previous value. A lock command returns 1 if the lock was granted, else 0.
class register_file final : public replication::raft::state_machine {
public:
    static constexpr std::size_t registers = 4;
    static constexpr std::chrono::milliseconds lock_time{300};

    /// Called after each command. The arguments are the command's index and a hash of all commands so far.
    using observer = std::function<void(replication::raft::log_index, std::uint64_t)>;

    /// Each write also stores a text of about `filler_bytes` bytes in the map.
    register_file(std::size_t filler_bytes, observer applied)
        : filler_bytes_(filler_bytes), applied_(std::move(applied)) {}

    [[nodiscard]] std::vector<std::byte> apply(const replication::raft::command& next) override {
        const register_command wanted = register_command::decode(next.data);
        std::uint64_t result = values.at(wanted.index);
        if (wanted.what == register_command::kind::lock) {
            result = leases_.holder("lock") ? 0 : 1;
            if (result == 1) {
                leases_.acquire(next, leases_.grant(next, lock_time), "lock");
            }
        } else if (wanted.what == register_command::kind::write || result == wanted.expected) {
            values.at(wanted.index) = wanted.value;
            std::string& text = filler_.edit(wanted.value % 40);
            hash += crdt::bytes_hash(text);
            text = std::string(filler_bytes_, 'x') + std::to_string(wanted.value);
        }
        hash = net::sim::random_source::mix(hash + next.index.value + result);
        applied_(next.index, hash);
        return crdt::encode(result);
    }

    void pass_time(std::chrono::microseconds now) override { leases_.expire(now); }

    [[nodiscard]] std::optional<std::chrono::microseconds> next_deadline() const override {
        return leases_.next_deadline();
    }

    void snapshot(crdt::byte_writer& out) const override {
        crdt::write_value(out, std::pair(hash, values));
        leases_.snapshot(out);
    }

    void restore(crdt::byte_reader& in) override {
        std::tie(hash, values) = crdt::read_value<std::pair<decltype(hash), decltype(values)>>(in);
        leases_.restore(in);
        filler_.clear();
    }

    [[nodiscard]] std::unique_ptr<replication::raft::snapshot_parts> stream_parts() override {
        return filler_.stream_parts();
    }

    void restore_part(crdt::byte_reader& in) override { filler_.restore_part(in); }

    std::array<std::uint64_t, registers> values{};
    std::uint64_t hash = 0;

private:
    const std::size_t filler_bytes_;
    const observer applied_;
    replication::raft::lease_table leases_;
    replication::raft::snapshot_map<std::uint64_t, std::string> filler_;
};

} // namespace phoenix::simulation
