#include "cluster/closing_ledger.hpp"

#include <phoenix/config.hpp>
#include <phoenix/crdt/bytes.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::replication {

namespace {

/// True if the closing speaks of nothing that the copy has.
[[nodiscard]] bool is_new_to(const closing_standing& copy, const closing& other) {
    // Even a directory without objects has votes in Raft.
    const bool has_old_directory =
        copy.first_incarnation != 0 && copy.first_incarnation <= other.incarnation_of(copy.process.node);
    const auto is_old = [&](const crdt::replica_id& origin) {
        return other.ended.is_closed(origin) || other.has(origin);
    };
    return copy.is_excused || (!has_old_directory && std::ranges::none_of(copy.origins, is_old));
}

[[nodiscard]] bool has_missed(const closing_standing& copy, const closing& completed) {
    // All holders have promised the closing, even if a standing does not show it. A report may be older than the
    // promise, and a holder that has not heard of the completion replaces its promise by that for the next closing.
    const bool has_promised =
        copy.promised == completed.id || (completed.has(copy.process) && copy.broken != completed.id);
    // A higher id alone proves nothing: it may stem from nodes that had all lost their memory.
    const bool has_successor = copy.completed > completed.id && completed.ended.leq(copy.ended);
    return copy.completed != completed.id && !has_promised && !has_successor && !is_new_to(copy, completed);
}

void write_closing_id(crdt::byte_writer& out, const codec::closing_id& id) {
    for (const std::uint64_t each : {id.shared, id.number, id.closer.node, id.closer.incarnation}) {
        out.write_varint(each);
    }
}

[[nodiscard]] codec::closing_id read_closing_id(crdt::byte_reader& in) {
    return {in.read_varint(), in.read_varint(), {in.read_varint(), in.read_varint()}};
}

void write_ended(crdt::byte_writer& out, const crdt::dot_vector& ended) {
    std::vector<crdt::replica_id> last;
    for (const crdt::dot_vector::entry& each : ended) {
        last.push_back(each.replica);
    }
    crdt::write_value(out, last);
}

[[nodiscard]] crdt::dot_vector read_ended(crdt::byte_reader& in) {
    crdt::dot_vector ended;
    for (const crdt::replica_id& each : crdt::read_value<std::vector<crdt::replica_id>>(in)) {
        ended.advance(each, crdt::dot_vector::closed);
    }
    return ended;
}

void write_closing(crdt::byte_writer& out, const closing& written) {
    write_closing_id(out, written.id);
    out.write_varint(written.request);
    crdt::write_value(out, written.holders);
    out.write_varint(written.horizon.size());
    for (const auto& [origin, number] : written.horizon) {
        crdt::write_value(out, origin);
        out.write_varint(number);
    }
    write_ended(out, written.ended);
}

[[nodiscard]] closing read_closing(crdt::byte_reader& in) {
    closing read{read_closing_id(in), in.read_varint(), crdt::read_value<std::vector<crdt::replica_id>>(in)};
    std::ranges::sort(read.holders);
    for (std::size_t left = in.read_count(3, "origins"); left > 0; --left) {
        const auto origin = crdt::read_value<crdt::replica_id>(in);
        read.horizon.advance(origin, in.read_varint(batch_vector::retired - 1, "the number of a batch"));
    }
    read.ended = read_ended(in);
    return read.exists() ? read : closing();
}

} // namespace

std::uint64_t closing::incarnation_of(node_id node) const noexcept {
    const auto found = std::ranges::lower_bound(holders, crdt::replica_id{node, 0});
    return found != holders.end() && found->node == node ? found->incarnation : 0;
}

bool closing::has(const crdt::replica_id& process) const noexcept {
    return std::ranges::binary_search(holders, process);
}

bool closing::excludes(const crdt::replica_id& origin, std::uint64_t number) const noexcept {
    return ended.is_closed(origin) && number > horizon.at(origin) && !batch_vector::is_summary(number);
}

bool closing_state::is_blank() const noexcept {
    return !completed.exists() && !promised.exists() && standing.first_incarnation == 0 &&
           standing.origins.empty() && standing.ended.empty();
}

std::vector<std::byte> closing_state::encode() const {
    crdt::byte_writer out;
    crdt::write_value(out, standing.process);
    crdt::write_value(out, standing.origins);
    out.write_varint(standing.first_incarnation);
    write_closing_id(out, standing.broken);
    crdt::write_value(out, standing.is_excused);
    write_ended(out, standing.ended);
    write_closing(out, completed);
    write_closing(out, promised);
    return out.take();
}

closing_state closing_state::decode(std::span<const std::byte> bytes) {
    crdt::byte_reader in(bytes);
    closing_state read;
    read.standing.process = crdt::read_value<crdt::replica_id>(in);
    read.standing.origins = crdt::read_value<std::vector<crdt::replica_id>>(in);
    read.standing.first_incarnation = in.read_varint();
    read.standing.broken = read_closing_id(in);
    read.standing.is_excused = crdt::read_value<bool>(in);
    read.standing.ended = read_ended(in);
    read.completed = read_closing(in);
    read.promised = read_closing(in);
    in.expect_end();
    read.standing.completed = read.completed.id;
    read.standing.promised = read.promised.id;
    return read;
}

// --- Closings in which this process takes part.

void closing_ledger::note_ended(const crdt::replica_id& process, bool is_news) {
    crdt::dot_vector more;
    more.advance(process, crdt::dot_vector::closed);
    merge_ended(more, is_news);
}

void closing_ledger::merge_ended(const crdt::dot_vector& more, bool is_news) {
    if (!more.leq(ended_)) {
        ended_.merge(more);
        ++revision_;
        news_ += is_news ? 1 : 0;
    }
}

void closing_ledger::promise(const crdt::replica_id& self, closing offer) {
    PHOENIX_ASSERT(offer.id > completed_.id, "a promise is about a later closing", offer.id.number,
                   completed_.id.number);
    meet(self);
    merge_ended(offer.ended, false);
    promised_ = std::move(offer);
    is_excused_ = false;
    ++revision_;
}

bool closing_ledger::complete(const codec::closing_id& id) {
    if (promised_.exists() && promised_.id == id) {
        adopt(promised_);
    }
    return id <= completed_.id;
}

void closing_ledger::adopt(closing later) {
    settled_ = std::exchange(completed_, std::move(later));
    if (promised_.id <= completed_.id) {
        promised_ = {};
    }
    ++revision_;
}

// --- Links.

void closing_ledger::meet(const crdt::replica_id& self) noexcept {
    if (!is_restored_ && std::exchange(first_incarnation_, self.incarnation) != self.incarnation) {
        ++revision_;
    }
}

closing_standing closing_ledger::standing(copy_contents here) const {
    return {std::move(here), is_restored_ ? first_incarnation_ : 0,
            completed_.id,   promised_.id,
            broken_,         is_excused_ || is_cache_,
            ended_};
}

closing_state closing_ledger::report(copy_contents here) const {
    return {standing(std::move(here)), completed_, promised_};
}

bool closing_ledger::refuses(const closing_standing& peer) const {
    return has_missed(peer, completed_);
}

bool closing_ledger::is_promise_void(const closing_standing& peer) const {
    if (!promised_.exists() || peer.promised == promised_.id || peer.completed >= promised_.id) {
        return false;
    }
    // A holder that has not given the promise up may still give it.
    return peer.broken == promised_.id || (!promised_.has(peer.process) && !is_new_to(peer, promised_));
}

void closing_ledger::break_promise() noexcept {
    broken_ = std::exchange(promised_, {}).id;
    announce();
}

closing_verdict closing_ledger::judge(const closing_standing& own, const closing_state& theirs) const {
    const closing_standing& peer = theirs.standing;
    const bool is_own_outdated = has_missed(own, theirs.completed);
    const bool is_peer_outdated = refuses(peer);
    // If each has missed the closing of the other, only one of them must give way.
    if (is_own_outdated && (!is_peer_outdated || own.completed < peer.completed)) {
        return closing_verdict::self_is_outdated;
    }
    if (is_peer_outdated) {
        return closing_verdict::peer_is_outdated;
    }
    // A removed or replaced process that keeps dialling must not cost this copy a promise that is about to be needed.
    const std::uint64_t holder = promised_.incarnation_of(peer.process.node);
    const crdt::replica_id first{peer.process.node, peer.first_incarnation != 0 ? peer.first_incarnation
                                                                                : peer.process.incarnation};
    const bool has_ended = holder != 0 ? peer.process.incarnation < holder : promised_.ended.is_closed(first);
    return has_ended && is_promise_void(peer) ? closing_verdict::peer_has_ended : closing_verdict::accepted;
}

closing_verdict closing_ledger::receive(const copy_contents& here, const closing_state& theirs) {
    const closing_standing own = standing(here);
    if (const closing_verdict verdict = judge(own, theirs); verdict != closing_verdict::accepted) {
        return verdict;
    }
    merge_ended(theirs.completed.ended, false);
    merge_ended(theirs.promised.ended, false);
    merge_ended(theirs.standing.ended, true);
    if (theirs.completed.id > completed_.id) {
        adopt(theirs.completed);
    }
    // If the closing has completed all the same, the peer is from the past, and this copy is now refused with it.
    if (is_promise_void(theirs.standing)) {
        break_promise();
    }
    // Of two closings that have not completed, only the later one still can. A holder promises only by its answer.
    if (theirs.promised.id > std::max({completed_.id, promised_.id, broken_}) &&
        !theirs.promised.has(here.process) && is_new_to(own, theirs.promised)) {
        promised_ = theirs.promised;
        ++revision_;
    }
    return closing_verdict::accepted;
}

void closing_ledger::follow(const closing& completed) {
    if (completed.id > completed_.id) {
        adopt(completed);
    }
}

bool closing_ledger::withholds(const crdt::replica_id& peer, const crdt::replica_id& origin,
                               std::uint64_t number) const noexcept {
    const auto covers = [&](const closing& each) {
        return number <= each.horizon.at(origin) && !each.has(peer);
    };
    return covers(completed_) || covers(promised_);
}

// --- The disk.

std::vector<std::byte> closing_ledger::save(const crdt::replica_id& self) const {
    closing_state state = report({self});
    state.standing.first_incarnation = first_incarnation_;
    state.standing.is_excused = is_excused_;
    return state.encode();
}

void closing_ledger::restore(node_id self, std::span<const std::byte> saved) {
    closing_state state = closing_state::decode(saved);
    completed_ = std::move(state.completed);
    promised_ = std::move(state.promised);
    broken_ = state.standing.broken;
    is_excused_ = state.standing.is_excused;
    merge_ended(state.standing.ended, false);
    // A directory may be moved to another node.
    const bool is_own = state.standing.process.node == self;
    first_incarnation_ = is_own ? state.standing.first_incarnation : 0;
    is_restored_ = first_incarnation_ != 0;
    is_moved_ = !is_own && state.standing.first_incarnation != 0;
    if (is_own) {
        note_ended(state.standing.process, false);
    }
    ++revision_;
}

void closing_ledger::excuse() noexcept {
    is_excused_ = true;
    ++revision_;
}

} // namespace phoenix::replication
