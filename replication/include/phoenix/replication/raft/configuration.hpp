// The members of a group, and its quorums.
//
// While the voters change, the configuration is joint: a decision then needs a majority of the old voters and a
// majority of the new ones. Source: D. Ongaro, "Consensus: Bridging Theory and Practice", 2014, section 4.3.
#pragma once

#include <phoenix/crdt/byte_stream.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/detail/raft/entry.hpp>
#include <phoenix/replication/raft/ids.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <vector>

namespace phoenix::replication::raft {

struct member {
    member_id id;
    /// Among the voters with an up-to-date log, those with the highest priority are preferred as leaders.
    std::uint32_t priority = 0;
    /// True for a learner that becomes a voter as soon as it has caught up. It then replaces any voter that has the
    /// same node id.
    bool is_joining = false;

    friend bool operator==(const member&, const member&) = default;
};

/// Inserts a member into a list that is sorted by id, and removes any other member with the same node id.
void place_member(std::vector<member>& in, const member& added);

/// Removes all members on a node from a list.
void remove_node(std::vector<member>& from, node_id node);

/// Returns the first member on a node; null if there is none.
[[nodiscard]] const member* find_node(const std::vector<member>& in, node_id node) noexcept;

struct configuration {
    static constexpr std::size_t members_max = 32;

    /// A random id chosen when the group is bootstrapped or recovered. It distinguishes groups that have the same name.
    std::uint64_t cluster_id = 0;
    /// Each list is sorted by id.
    std::vector<member> voters;
    /// The voters of the previous configuration while this one is joint; empty otherwise.
    std::vector<member> old_voters;
    /// Members that receive the log, but do not vote. A demoted voter is also in `old_voters` during the change.
    std::vector<member> learners;

    friend bool operator==(const configuration&, const configuration&) = default;

    [[nodiscard]] bool is_joint() const noexcept { return !old_voters.empty(); }

    [[nodiscard]] bool is_voter(const member_id& id) const noexcept {
        return contains(voters, id) || contains(old_voters, id);
    }

    [[nodiscard]] bool has(const member_id& id) const noexcept {
        return is_voter(id) || contains(learners, id);
    }

    /// Returns all members, sorted by id and without duplicates.
    [[nodiscard]] std::vector<member> all() const;

    /// Returns the priority of a member of `voters`; 0 for any other id.
    [[nodiscard]] std::uint32_t priority_of(const member_id& id) const noexcept;

    /// Returns the highest number `n` such that `number_of(id) >= n` for a quorum of the voters.
    template <class NumberOf>
    [[nodiscard]] std::uint64_t reached(NumberOf&& number_of) const {
        const std::uint64_t now = reached_by(voters, number_of);
        return is_joint() ? std::min(now, reached_by(old_voters, number_of)) : now;
    }

    /// Returns true if the voters for which `agrees(id)` is true form a quorum.
    template <class Agrees>
    [[nodiscard]] bool has_quorum(Agrees&& agrees) const {
        return reached([&](const member_id& id) { return agrees(id) ? 1U : 0U; }) == 1;
    }

    /// Throws errc::invalid_options with the reason if the configuration is invalid.
    void validate() const;

    /// Returns the joint configuration in which a learner becomes a voter, in place of any other voter on its node.
    [[nodiscard]] configuration promoting(member learner) const;

    void write(crdt::byte_writer& out) const;

    /// Returns this configuration, encoded as the data of a log entry.
    [[nodiscard]] shared_bytes encoded() const;

    /// Reads the result of encoded(). Throws crdt::decode_error.
    [[nodiscard]] static configuration decode(const shared_bytes& from);

    /// Throws crdt::decode_error.
    [[nodiscard]] static configuration read(crdt::byte_reader& in);

private:
    [[nodiscard]] static bool contains(const std::vector<member>& among, const member_id& id) noexcept;

    template <class NumberOf>
    [[nodiscard]] static std::uint64_t reached_by(const std::vector<member>& among, NumberOf& number_of) {
        std::array<std::uint64_t, members_max> numbers;
        const auto end = std::ranges::transform(among, numbers.begin(), number_of, &member::id).out;
        if (end == numbers.begin()) {
            return 0;
        }
        const auto quorum = numbers.begin() + among.size() / 2;
        std::ranges::nth_element(numbers.begin(), quorum, end, std::greater<>());
        return *quorum;
    }
};

} // namespace phoenix::replication::raft
