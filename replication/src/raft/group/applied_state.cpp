#include "raft/group/applied_state.hpp"

#include <phoenix/config.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/error.hpp>

#include "base/number_max.hpp"
#include "raft/consensus/term_opening.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace phoenix::replication::raft {

namespace {

/// Maximum number of sessions. Beyond it, the least recently used session is evicted.
constexpr std::size_t sessions_max = 1000;
/// Maximum number and total size of stored fence verdicts. Beyond these limits, the oldest verdicts are forgotten.
constexpr std::size_t settled_max = 65'536;
constexpr std::size_t settled_bytes_max = 16UL * 1024 * 1024;

/// Identifies the layout of the first part of a snapshot: "PHXRAFT4".
constexpr std::uint64_t applied_state_format = 0x3454'4641'5258'4850;

/// The first byte of a fence's result.
enum class verdict : std::uint8_t { applied, prevented, expired };

void write_result(crdt::byte_writer& out, log_index index, std::span<const std::byte> bytes) {
    out.write_varint(index.value);
    out.write_varint(bytes.size());
    out.write_raw(bytes);
}

[[nodiscard]] std::vector<std::byte> read_bytes(crdt::byte_reader& in) {
    const std::span<const std::byte> bytes = in.read_raw(in.read_count(1, "bytes"));
    return {bytes.begin(), bytes.end()};
}

void write_id(crdt::byte_writer& out, const operation_id& id) {
    out.write_fixed64(id.session);
    out.write_varint(id.number);
}

[[nodiscard]] operation_id read_id(crdt::byte_reader& in) {
    const std::uint64_t session = in.read_fixed64();
    return {session, in.read_varint()};
}

[[nodiscard]] std::vector<std::byte> encode_verdict(verdict kind, log_index index,
                                                    std::span<const std::byte> bytes) {
    crdt::byte_writer out;
    out.write_byte(static_cast<std::uint8_t>(kind));
    write_result(out, index, bytes);
    return out.take();
}

} // namespace

void operation::write_head(crdt::byte_writer& out) const {
    write_id(out, id);
    out.write_varint(settled_before);
    if (predecessor != 0) {
        out.write_varint(predecessor);
        out.write_varint(attempt);
    }
}

std::vector<std::byte> operation::encode() const {
    crdt::byte_writer out;
    out.reserve(32 + data.size());
    write_head(out);
    out.write_raw(data);
    return out.take();
}

operation operation::decode(entry_kind kind, std::span<const std::byte> from) {
    crdt::byte_reader in(from);
    operation made{read_id(in)};
    made.settled_before = in.read_varint();
    if (kind == chained_command_entry) {
        made.predecessor = in.read_varint();
        made.attempt = in.read_varint();
    }
    made.data = in.read_raw(in.remaining());
    return made;
}

result<receipt> operation_effect::to_result() const {
    receipt found{index, {reply.begin(), reply.end()}, id};
    if (what == kind::executed) {
        return result<receipt>::ok(std::move(found));
    }
    return {what == kind::expired
                ? result<>::unknown(errc::outcome_expired, "the session has ended")
                : result<>::rejected(errc::interrupted,
                                     "it was settled by another process before it was applied"),
            std::move(found)};
}

std::vector<std::byte> encode_fence(const operation_id& settled, bool is_kept) {
    crdt::byte_writer out;
    write_id(out, settled);
    out.write_byte(is_kept ? 1 : 0);
    return out.take();
}

std::pair<operation_id, bool> decode_fence(std::span<const std::byte> data) {
    crdt::byte_reader in(data);
    const operation_id settled = read_id(in);
    const bool is_kept = in.read_varint(1, "a flag") != 0;
    in.expect_end();
    return {settled, is_kept};
}

result<receipt> decode_verdict(const operation_id& settled, std::span<const std::byte> reply) {
    crdt::byte_reader in(reply);
    const auto kind = static_cast<verdict>(in.read_byte());
    receipt found{.id = settled};
    found.index = log_index(in.read_varint());
    found.reply = read_bytes(in);
    switch (kind) {
    case verdict::applied:
        break;
    case verdict::prevented:
        return result<receipt>(
            result<>::rejected(errc::interrupted, "it had not been applied when it was settled"),
            std::move(found));
    case verdict::expired:
        return result<receipt>(
            result<>::unknown(errc::outcome_expired, "the group no longer knows this operation"),
            std::move(found));
    }
    return result<receipt>::ok(std::move(found));
}

std::optional<operation_effect> applied_state::apply(log_index index, const entry& next) {
    PHOENIX_ASSERT(index == index_.next(), "entries are applied in order, each once", index.value,
                   index_.value);
    const bool is_known_kind = next.kind <= entry_kind::configuration ||
                               (next.kind >= first_group_kind && next.kind <= entry_kind_max);
    // Skipping the entry would let this state differ from those of the members that know its kind.
    if (!is_known_kind) {
        throw_error(
            errc::unsupported_format,
            fmt::format("applying entry {} of a Raft group: its kind {} is unknown: upgrade this node",
                        index.value, static_cast<unsigned>(next.kind)));
    }
    const std::chrono::microseconds time_before = time_;
    const numbering numbering_before = numbering_;
    move_to(index, next);
    try {
        return execute(next);
    } catch (...) {
        // The entry does not count as applied. The exception may be a local one, while other members apply the entry.
        index_ = index.previous();
        numbering_ = numbering_before;
        machine_.entry_index_ = number();
        time_ = time_before;
        throw;
    }
}

void applied_state::move_to(log_index index, const entry& next) {
    if (next.kind == entry_kind::no_op) [[unlikely]] {
        const term_opening opening = term_opening::decode(next.data.bytes());
        if (!has_begun() || opening.follows_recovery()) {
            const std::uint64_t least = numbering_.offset + 1 + index.value;
            numbering_ = {index, std::max(opening.cluster_time_us, least) - index.value};
        }
    }
    index_ = index;
    machine_.entry_index_ = number();
    time_ = next.time;
}

std::optional<operation_effect> applied_state::execute(const entry& next) {
    if (next.kind == version_entry) {
        set_version(std::max<std::uint64_t>(version_, crdt::byte_reader(next.data.bytes()).read_varint()));
    } else if (next.kind >= first_group_kind && version_ < versions_.oldest) [[unlikely]] {
        set_version(version_); // throws
    }
    if (is_from_backup_) [[unlikely]] {
        machine_.end_leases();
        is_from_backup_ = false;
    }
    machine_.pass_time(time_);
    if (next.kind == begin_session_entry || next.kind == end_session_entry) {
        crdt::byte_reader in(next.data.bytes());
        const std::uint64_t id = in.read_fixed64();
        if (next.kind == begin_session_entry) {
            begin_session(id);
        } else {
            sessions_.erase(id);
        }
        return std::nullopt;
    }
    const bool has_operation = is_command(next.kind) || next.kind == fence_entry;
    return has_operation ? apply(next, operation::decode(next.kind, next.data.bytes())) : std::nullopt;
}

void applied_state::set_version(std::uint64_t version) {
    if (version > versions_.latest) {
        throw_error(errc::unsupported_format, fmt::format("the group has snapshot version {}, but this "
                                                          "release has only version {}. Run a later release",
                                                          version, versions_.latest));
    }
    if (version < versions_.oldest) {
        throw_error(errc::unsupported_format,
                    fmt::format("the group has snapshot version {}, but this release needs version {}. Run a "
                                "release with both until node_admin::finalize_upgrade() has succeeded",
                                version, versions_.oldest));
    }
    machine_.snapshot_version_ = version_ = static_cast<std::uint32_t>(version);
}

void applied_state::begin_session(std::uint64_t id) {
    sessions_[id].used = index_;
    // All members must evict the same session, so its age is an index of the log, and not a local time.
    if (sessions_.size() > sessions_max) {
        sessions_.erase(
            std::ranges::min_element(sessions_, {}, [](const auto& each) { return each.second.used; }));
    }
}

bool applied_state::session::can_follow(std::uint64_t predecessor) const noexcept {
    if (predecessor < settled_before) {
        return true;
    }
    // A fence for the predecessor is not enough, since the commands before that one could still be applied.
    const stored_result* const found = results.find(predecessor);
    return found != nullptr && found->index != log_index();
}

std::optional<operation_effect> applied_state::apply(const entry& next, const operation& from) {
    using kind = operation_effect::kind;
    const auto owner = sessions_.find(from.id.session);
    // An unknown session is not begun here. It may have been evicted with the result of this very operation, which
    // would then be applied twice (Ongaro, section 6.3).
    if (owner == sessions_.end()) {
        return operation_effect{kind::expired, from.id};
    }
    session& in = owner->second;
    in.used = index_;
    in.settled_before = std::max(in.settled_before, from.settled_before);
    in.results.forget_before(in.settled_before);
    // A late copy of an operation whose result is forgotten. Without this check, it would look like a new one.
    if (from.id.number < in.settled_before) {
        return std::nullopt;
    }
    const stored_result* stored = in.results.find(from.id.number);
    if (stored == nullptr) {
        if (!in.can_follow(from.predecessor)) {
            return operation_effect{kind::early, from.id, from.attempt};
        }
        if (next.kind == fence_entry) {
            stored = &in.results.add(from.id.number, {number(), settle(from.data)});
        } else {
            stored = &in.results.record(from.id.number, number(),
                                        [&] { return machine_.apply({number(), time_, from.data}); });
        }
    }
    return operation_effect{stored->index != log_index() ? kind::executed : kind::prevented, from.id,
                            from.attempt, stored->index, stored->bytes};
}

std::vector<std::byte> applied_state::settle(std::span<const std::byte> fence) {
    const auto [which, is_kept] = decode_fence(fence);
    const auto before = settled_.find(which);
    const auto owner = sessions_.find(which.session);
    const stored_result* found = before != settled_.end() ? &before->second.result : nullptr;
    if (found == nullptr && owner != sessions_.end() && which.number >= owner->second.settled_before) {
        // If there is no result yet, a late copy of the operation now finds this empty one, and is not applied.
        found = &owner->second.results.add(which.number, {});
    }
    if (found == nullptr) {
        return encode_verdict(verdict::expired, {}, {});
    }
    const stored_result result = *found;
    if (is_kept && before == settled_.end()) {
        keep(which, {index_, result});
    }
    const bool is_applied = result.index != log_index();
    return encode_verdict(is_applied ? verdict::applied : verdict::prevented, result.index, result.bytes);
}

void applied_state::keep(const operation_id& which, kept_verdict verdict) {
    settled_bytes_ += verdict.result.bytes.size();
    settled_order_.emplace(verdict.settled, which);
    settled_.emplace(which, std::move(verdict));
    while (settled_.size() > settled_max || (settled_bytes_ > settled_bytes_max && settled_.size() > 1)) {
        const operation_id oldest = settled_order_.extract(settled_order_.begin()).mapped();
        settled_bytes_ -= settled_.extract(oldest).mapped().result.bytes.size();
    }
}

// --- Snapshots.

class applied_state::open_snapshot final : public snapshot_parts {
public:
    open_snapshot(applied_state& of, bool is_for_backup) : owner_(&of) {
        of.write(first_, is_for_backup);
        rest_ = of.machine_.stream_parts();
        of.snapshots_.push_back(this);
    }

    ~open_snapshot() override { close(); }

    /// Detaches this snapshot from the state machine.
    void close() noexcept {
        rest_.reset();
        if (owner_ != nullptr) {
            std::erase(std::exchange(owner_, nullptr)->snapshots_, this);
        }
    }

    void write_next(crdt::byte_writer& out) override {
        if (owner_ == nullptr) {
            throw_error(errc::unavailable, "writing a snapshot: the state has been replaced");
        }
        if (first_.size() > 0) {
            out = std::exchange(first_, {});
        } else if (rest_) {
            const crdt::byte_writer::marking_defaults scope(out);
            rest_->write_next(out);
        }
    }

    [[nodiscard]] std::string shape() const override { return rest_ ? rest_->shape() : std::string(); }

private:
    applied_state* owner_;
    crdt::byte_writer first_;
    std::unique_ptr<snapshot_parts> rest_;
};

applied_state::applied_state(state_machine& machine)
    : machine_(machine), versions_(machine.snapshot_versions()) {
    for (std::uint32_t version = versions_.latest; version >= versions_.oldest; --version) {
        set_version(version);
        initial_.clear();
        open_snapshot parts(*this, false);
        for (crdt::byte_writer next; parts.write_next(next), next.size() > 0;) {
            initial_.push_back(next.take());
        }
        encodings_.at(version - versions_.oldest) =
            crdt::hash_bytes(initial_.front()) ^ crdt::bytes_hash(parts.shape());
    }
    version_ = 1;
}

applied_state::~applied_state() {
    PHOENIX_ASSERT(snapshots_.empty(), "a state outlives its snapshots", snapshots_.size());
}

std::unique_ptr<snapshot_parts> applied_state::snapshot() {
    return std::make_unique<open_snapshot>(*this, is_from_backup_);
}

std::unique_ptr<snapshot_parts> applied_state::snapshot_for_backup() {
    return std::make_unique<open_snapshot>(*this, true);
}

void applied_state::restore(std::span<const std::byte> part, bool is_first) {
    // An open snapshot would go on with parts of the new state, and so describe a state that never existed.
    while (!snapshots_.empty()) {
        snapshots_.back()->close();
    }
    crdt::byte_reader in(part);
    is_first ? read(in) : machine_.restore_part(in);
    in.expect_end();
}

void applied_state::reset() {
    for (const std::vector<std::byte>& each : initial_) {
        restore(each, &each == &initial_.front());
    }
    version_ = 1;
}

void applied_state::write(crdt::byte_writer& out, bool is_for_backup) const {
    out.write_varint(index_.value);
    out.write_varint(static_cast<std::uint64_t>(time_.count()));
    out.write_fixed64(applied_state_format);
    out.write_varint(machine_.snapshot_version());
    out.write_varint(numbering_.first.value);
    out.write_varint(numbering_.offset);
    crdt::write_value(out, is_for_backup);
    if (!is_for_backup) {
        write_sessions(out);
    }
    const crdt::byte_writer::marking_defaults scope(out);
    machine_.snapshot(out);
}

void applied_state::write_sessions(crdt::byte_writer& out) const {
    out.write_varint(sessions_.size());
    for (const auto& [id, each] : sessions_) {
        out.write_fixed64(id);
        out.write_varint(each.settled_before);
        out.write_varint(each.used.value);
        out.write_varint(each.results.size());
        each.results.for_each([&out](std::uint64_t number, const stored_result& result) {
            out.write_varint(number);
            write_result(out, result.index, result.bytes);
        });
    }
    out.write_varint(settled_.size());
    for (const auto& [id, each] : settled_) {
        write_id(out, id);
        out.write_varint(each.settled.value);
        write_result(out, each.result.index, each.result.bytes);
    }
}

void applied_state::read(crdt::byte_reader& in) {
    index_ = log_index(in.read_varint());
    time_ = std::chrono::microseconds(in.read_varint());
    if (in.remaining() < sizeof(applied_state_format) || in.read_fixed64() != applied_state_format) {
        throw_error(errc::unsupported_format,
                    "expected a Raft snapshot of this release of Phoenix, found one of another release");
    }
    set_version(in.read_varint());
    numbering_.first = log_index(in.read_varint(index_.value, "the first entry of a group"));
    numbering_.offset = in.read_varint(number_max, "an offset of the entries' numbers");
    sessions_.clear();
    settled_.clear();
    settled_order_.clear();
    settled_bytes_ = 0;
    is_from_backup_ = crdt::read_value<bool>(in);
    if (!is_from_backup_) {
        read_sessions(in);
    }
    machine_.entry_index_ = number();
    machine_.restore(in);
}

void applied_state::read_sessions(crdt::byte_reader& in) {
    constexpr std::size_t session_bytes_min = 11;
    constexpr std::size_t result_bytes_min = 3;
    for (std::size_t left = in.read_count(session_bytes_min, "sessions"); left > 0; --left) {
        session& made = sessions_[in.read_fixed64()];
        made.settled_before = in.read_varint();
        made.used = log_index(in.read_varint());
        for (std::size_t results = in.read_count(result_bytes_min, "results"); results > 0; --results) {
            const std::uint64_t number = in.read_varint();
            const log_index index(in.read_varint());
            made.results.add(number, {index, read_bytes(in)});
        }
    }
    for (std::size_t left = in.read_count(session_bytes_min, "verdicts"); left > 0; --left) {
        const operation_id which = read_id(in);
        kept_verdict made;
        made.settled = log_index(in.read_varint());
        made.result.index = log_index(in.read_varint());
        made.result.bytes = read_bytes(in);
        if (settled_.contains(which) || settled_order_.contains(made.settled) || made.settled > index_) {
            in.fail("one verdict for each fence that was applied");
        }
        keep(which, std::move(made));
    }
}

} // namespace phoenix::replication::raft
