#include <phoenix/crdt/detail/rights_matrix.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <map>

namespace phoenix::crdt::detail {

namespace {

[[nodiscard]] std::uint64_t clamped_rights(wide_sum held) noexcept {
    return static_cast<std::uint64_t>(
        std::clamp<wide_sum>(held, 0, std::numeric_limits<std::uint64_t>::max()));
}

} // namespace

rights_matrix rights_matrix::mint(const char* call, const replica_id& here, std::uint64_t amount) {
    const std::uint64_t total = raised_total(call, totals_.find(here)[minted], amount);
    rights_matrix delta;
    delta.totals_.raise(here, minted, amount == 0 ? 0 : total);
    totals_.join(delta.totals_);
    return delta;
}

rights_matrix rights_matrix::spend(const char* call, const replica_id& here, std::uint64_t amount) {
    require(call, here, amount);
    const std::uint64_t total = raised_total(call, totals_.find(here)[spent], amount);
    rights_matrix delta;
    delta.totals_.raise(here, spent, amount == 0 ? 0 : total);
    totals_.join(delta.totals_);
    return with_sources(here, std::move(delta));
}

rights_matrix rights_matrix::give(const char* call, const replica_id& here, const replica_id& to,
                                  std::uint64_t amount) {
    require(call, here, amount);
    rights_matrix delta;
    if (here != to) {
        const way between(here, to);
        const std::uint64_t total = raised_total(call, given_.find(between)[0], amount);
        delta.given_.raise(between, 0, amount == 0 ? 0 : total);
        given_.join(delta.given_);
    }
    return with_sources(here, std::move(delta));
}

rights_matrix rights_matrix::with_sources(const replica_id& here, rights_matrix change) const {
    // A sale can outlive the transfer that it has used, if all nodes with that transfer crash. The giver's heir would
    // then spend the same rights again. A replica's own earlier writes are never lost without the later ones.
    const auto total = totals_.find(here);
    const bool has_minted_all = total[minted] >= total[spent] + flow_of(here).given;
    return has_minted_all || change.is_bottom() ? change : *this;
}

rights_matrix rights_matrix::take_over(const replica_id& here, const replica_id& ended) {
    const std::uint64_t held = rights(ended);
    if (ended.node != here.node) {
        return give("take_over", ended, here, held);
    }
    rights_matrix delta;
    if (held > 0 && ended < here) {
        delta.heirs_.raise(here.node, 0, here.incarnation);
        heirs_.join(delta.heirs_);
    }
    return delta;
}

void rights_matrix::find_rights(std::vector<held_rights>& found) const {
    std::map<replica_id, wide_sum> held;
    for (const auto& each : totals_) {
        held[holder_of(each.key)] += wide_sum(each.total[minted]) - each.total[spent];
    }
    for (const auto& each : given_) {
        held[holder_of(each.key.first)] -= each.total[0];
        held[holder_of(each.key.second)] += each.total[0];
    }
    for (const auto& [holder, amount] : held) {
        if (amount > 0) {
            found.push_back({holder, clamped_rights(amount)});
        }
    }
}

replica_id rights_matrix::holder_of(const replica_id& replica) const noexcept {
    return {replica.node, std::max(replica.incarnation, heirs_.find(replica.node)[0])};
}

std::uint64_t rights_matrix::rights(const replica_id& replica) const noexcept {
    const auto is_own = [&](const replica_id& other) {
        return other.node == replica.node && holder_of(other) == replica;
    };
    wide_sum held = 0;
    for (const auto& each : totals_) {
        held += is_own(each.key) ? wide_sum(each.total[minted]) - each.total[spent] : 0;
    }
    for (const auto& each : given_) {
        held += is_own(each.key.second) ? each.total[0] : 0;
        held -= is_own(each.key.first) ? each.total[0] : 0;
    }
    return clamped_rights(held);
}

void rights_matrix::join(const rights_matrix& theirs) {
    totals_.join(theirs.totals_);
    given_.join(theirs.given_);
    heirs_.join(theirs.heirs_);
}

rights_matrix rights_matrix::delta_and_merge(const rights_matrix& theirs) {
    rights_matrix fresh = theirs.newer_than(*this);
    join(fresh);
    return fresh;
}

bool rights_matrix::leq(const rights_matrix& theirs) const noexcept {
    return totals_.leq(theirs.totals_) && given_.leq(theirs.given_) && heirs_.leq(theirs.heirs_);
}

rights_matrix rights_matrix::newer_than(const rights_matrix& theirs) const {
    rights_matrix newer;
    newer.totals_ = totals_.newer_than(theirs.totals_);
    newer.given_ = given_.newer_than(theirs.given_);
    newer.heirs_ = heirs_.newer_than(theirs.heirs_);
    return newer;
}

std::vector<rights_matrix> rights_matrix::decompose() const {
    std::vector<rights_matrix> parts;
    for (auto& each : totals_.decompose()) {
        parts.emplace_back().totals_ = std::move(each);
    }
    for (auto& each : given_.decompose()) {
        parts.emplace_back().given_ = std::move(each);
    }
    for (auto& each : heirs_.decompose()) {
        parts.emplace_back().heirs_ = std::move(each);
    }
    return parts;
}

// Format: all replicas with their minted and spent totals, then the transfers, which name replicas by position,
// then the heirs.
void rights_matrix::write(byte_writer& out) const {
    const std::vector<replica_id> all = replicas();
    out.write_varint(all.size());
    const replica_id* previous = nullptr;
    for (const replica_id& each : all) {
        write_replica(out, each, previous);
        const auto total = totals_.find(each);
        out.write_varint(total[minted]);
        out.write_varint(total[spent]);
        previous = &each;
    }
    const auto index = [&](const replica_id& replica) {
        return static_cast<std::uint64_t>(std::ranges::lower_bound(all, replica) - all.begin());
    };
    out.write_varint(given_.size());
    for (const auto& each : given_) {
        out.write_varint(index(each.key.first));
        out.write_varint(index(each.key.second));
        out.write_varint(each.total[0]);
    }
    out.write_varint(heirs_.size());
    for (const auto& each : heirs_) {
        write_value(out, replica_id{node_id(each.key), each.total[0]});
    }
}

rights_matrix rights_matrix::read(byte_reader& in) {
    rights_matrix made;
    const std::size_t start = in.position();
    std::vector<replica_id> all;
    for (std::size_t left = in.read_count(4, "replicas with rights"); left > 0; --left) {
        const replica_id replica = read_replica(in, all.empty() ? nullptr : &all.back());
        all.push_back(replica);
        const std::uint64_t first = in.read_varint();
        const std::uint64_t second = in.read_varint();
        if (first > 0 || second > 0) {
            made.totals_.append(replica, {first, second});
        }
    }
    way last;
    for (std::size_t left = in.read_count(3, "transfers of rights"); left > 0; --left) {
        const std::size_t at = in.position();
        const std::uint64_t from = in.read_varint();
        const std::uint64_t to = in.read_varint();
        const std::uint64_t total = in.read_varint();
        if (from >= all.size() || to >= all.size() || from == to || total == 0) {
            byte_reader::fail_at(at, "a transfer above zero between two of the replicas");
        }
        const way between(all[from], all[to]);
        if (!made.given_.empty() && between <= last) {
            byte_reader::fail_at(at, "transfers in ascending order, each once");
        }
        made.given_.append(between, {total});
        last = between;
    }
    if (made.replicas().size() != all.size()) {
        byte_reader::fail_at(start, "only replicas that minted, spent, gave or received rights");
    }
    std::uint64_t last_node = 0;
    for (std::size_t left = in.read_count(2, "heirs of rights"); left > 0; --left) {
        const std::size_t at = in.position();
        const std::uint64_t node = in.read_varint();
        const std::uint64_t incarnation = in.read_varint();
        if (incarnation == 0 || (!made.heirs_.empty() && node <= last_node)) {
            byte_reader::fail_at(at, "heirs with incarnations above zero, in ascending order of their nodes");
        }
        made.heirs_.append(node, {incarnation});
        last_node = node;
    }
    return made;
}

void rights_matrix::explain(explanation& facts) const {
    for (const replica_id& each : replicas()) {
        const auto total = totals_.find(each);
        const auto [received, given] = flow_of(each);
        facts.path.push_back(replica_text(each));
        facts.add(explanation::verdict::stands, std::to_string(rights(each)),
                  fmt::format("rights: minted {}, received {}, gave {}, spent {}", total[minted], received,
                              given, total[spent]));
        facts.path.pop_back();
    }
    for (const auto& each : heirs_) {
        const replica_id heir{node_id(each.key), each.total[0]};
        facts.path.push_back(replica_text(heir));
        facts.add(explanation::verdict::stands, std::to_string(rights(heir)),
                  "rights, including those of the node's former incarnations");
        facts.path.pop_back();
    }
}

rights_matrix::flow rights_matrix::flow_of(const replica_id& replica) const noexcept {
    flow found;
    for (const auto& each : given_) {
        if (each.key.first == replica) {
            found.given += each.total[0];
        } else if (each.key.second == replica) {
            found.received += each.total[0];
        }
    }
    return found;
}

std::vector<replica_id> rights_matrix::replicas() const {
    std::vector<replica_id> all;
    for (const auto& each : totals_) {
        all.push_back(each.key);
    }
    for (const auto& each : given_) {
        all.push_back(each.key.first);
        all.push_back(each.key.second);
    }
    std::ranges::sort(all);
    const auto repeated = std::ranges::unique(all);
    all.erase(repeated.begin(), repeated.end());
    return all;
}

void rights_matrix::require(const char* call, const replica_id& here, std::uint64_t amount) const {
    if (const std::uint64_t held = rights(here); amount > held) {
        throw_error(errc::insufficient_rights,
                    fmt::format("{}: expected an amount of at most {} (the rights of replica {}), found {}",
                                call, held, replica_text(here), amount));
    }
}

} // namespace phoenix::crdt::detail
