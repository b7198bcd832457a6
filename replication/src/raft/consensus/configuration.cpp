#include <phoenix/replication/error.hpp>
#include <phoenix/replication/raft/group.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <string>

namespace phoenix::replication::raft {

namespace {

void write_members(crdt::byte_writer& out, const std::vector<member>& members) {
    out.write_varint(members.size());
    for (const member& each : members) {
        out.write_varint(each.id.node);
        out.write_fixed64(each.id.disk);
        out.write_varint(each.priority);
        out.write_byte(each.is_joining ? 1 : 0);
    }
}

[[nodiscard]] std::vector<member> read_members(crdt::byte_reader& in) {
    constexpr std::size_t member_bytes_min = 11;
    std::vector<member> members(in.read_count(member_bytes_min, "members"));
    for (member& each : members) {
        each.id.node = node_id(in.read_varint());
        each.id.disk = in.read_fixed64();
        each.priority = static_cast<std::uint32_t>(in.read_varint(~std::uint32_t{0}, "a priority"));
        each.is_joining = in.read_varint(1, "a flag") != 0;
    }
    return members;
}

void expect(bool is_met, const std::string& expected) {
    if (!is_met) {
        throw_error(errc::invalid_options, "the members of a group: expected " + expected);
    }
}

/// Checks a list of voters or of learners.
void check_list(const std::vector<member>& members, const std::string& name, std::size_t size_max) {
    expect(members.size() <= size_max,
           fmt::format("at most {} {}, found {}", size_max, name, members.size()));
    for (std::size_t at = 0; at < members.size(); ++at) {
        expect(static_cast<bool>(members[at].id), "the ids of all " + name + " to be set");
        expect(at == 0 || members[at - 1].id < members[at].id,
               fmt::format("the {} to be sorted by id, each once; found node {} out of order", name,
                           members[at].id.node));
    }
}

} // namespace

void place_member(std::vector<member>& in, const member& added) {
    remove_node(in, added.id.node);
    in.insert(std::ranges::upper_bound(in, added.id, {}, &member::id), added);
}

void remove_node(std::vector<member>& from, node_id node) {
    std::erase_if(from, [node](const member& each) { return each.id.node == node; });
}

const member* find_node(const std::vector<member>& in, node_id node) noexcept {
    const auto found = std::ranges::find(in, node, [](const member& each) { return each.id.node; });
    return found != in.end() ? &*found : nullptr;
}

configuration configuration::promoting(member learner) const {
    configuration next = *this;
    next.old_voters = voters;
    learner.is_joining = false;
    remove_node(next.learners, learner.id.node);
    place_member(next.voters, learner);
    return next;
}

std::vector<member> configuration::all() const {
    std::vector<member> found = voters;
    std::ranges::copy_if(old_voters, std::back_inserter(found),
                         [this](const member& each) { return !contains(voters, each.id); });
    std::ranges::copy_if(learners, std::back_inserter(found),
                         [this](const member& each) { return !is_voter(each.id); });
    std::ranges::sort(found, {}, &member::id);
    return found;
}

std::uint32_t configuration::priority_of(const member_id& id) const noexcept {
    const auto found = std::ranges::find(voters, id, &member::id);
    return found != voters.end() ? found->priority : 0;
}

void configuration::validate() const {
    expect(!voters.empty(), "at least one voter");
    check_list(voters, "voters", voters_max);
    check_list(old_voters, "old voters", voters_max);
    check_list(learners, "learners", learners_max);
    // The leader promotes joining learners without a further check. If that could exceed the limit, the followers would
    // refuse its entry. A learner that replaces a voter of the same node adds no vote.
    const auto joining = std::ranges::count_if(learners, [&](const member& each) {
        return each.is_joining && find_node(voters, each.id.node) == nullptr;
    });
    expect(voters.size() + static_cast<std::size_t>(joining) <= voters_max,
           fmt::format("at most {} voters, including those that are joining", voters_max));
    for (const member& each : learners) {
        expect(!contains(voters, each.id),
               fmt::format("node {} to be a voter or a learner, not both", each.id.node));
    }
}

void configuration::write(crdt::byte_writer& out) const {
    out.write_fixed64(cluster_id);
    write_members(out, voters);
    write_members(out, old_voters);
    write_members(out, learners);
}

shared_bytes configuration::encoded() const {
    crdt::byte_writer out;
    write(out);
    return shared_bytes::copy_of(out.bytes());
}

configuration configuration::decode(const shared_bytes& from) {
    crdt::byte_reader in(from.bytes());
    configuration made = read(in);
    in.expect_end();
    return made;
}

configuration configuration::read(crdt::byte_reader& in) {
    configuration made;
    made.cluster_id = in.read_fixed64();
    made.voters = read_members(in);
    made.old_voters = read_members(in);
    made.learners = read_members(in);
    return made;
}

bool configuration::contains(const std::vector<member>& among, const member_id& id) noexcept {
    return std::ranges::contains(among, id, &member::id);
}

} // namespace phoenix::replication::raft
