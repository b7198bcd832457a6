#include <phoenix/replication/detail/store/object_store.hpp>

#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/config.hpp>
#include <phoenix/crdt/detail/compact_dot.hpp>
#include <phoenix/crdt/detail/sorted_keys.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "base/options_check.hpp"
#include "shard/store/packed_object.hpp"
#include "shard/store/working_set.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <limits>
#include <memory>
#include <new>
#include <string>
#include <utility>

namespace phoenix::replication {

namespace {

/// Maximum number of skipped types. The list is sent to other nodes, so it must not exceed the default of
/// codec::limits::types_max.
constexpr std::size_t skipped_types_max = 4096;

/// Converts data to the latest version of its type. While snapshots and transfers convert it back, it must also survive
/// that round trip. Throws crdt::decode_error or errc::schema_mismatch.
[[nodiscard]] std::vector<std::byte>
convert_to_latest(const object_type& type, const crdt::byte_source& previous, const wire_versions& versions) {
    const type_conversion& conversion = *type.conversion();
    std::string failure = "expected that down() reverses up(), found a value that the two change";
    try {
        std::vector<std::byte> latest = conversion.from_previous(previous);
        if (versions.id_of(type) == type.id() ||
            conversion.from_previous(conversion.to_previous(latest)) == latest) {
            return latest;
        }
    } catch (const crdt::decode_error&) {
        throw;
    } catch (const std::bad_alloc&) {
        throw;
    } catch (const std::exception& e) {
        failure = e.what();
    }
    throw_error(
        errc::schema_mismatch,
        fmt::format(
            "converting the type {} to version {}: {}. Run a release whose conversion accepts all old values",
            type.name(), type.version(), failure));
}

/// A delta or state in the latest version of its type, converted if it arrived in the previous version.
struct latest_version {
    latest_version(const object_type& type, std::uint64_t id, const crdt::byte_source& received,
                   const wire_versions& versions)
        : bytes(received) {
        if (id != type.id()) [[unlikely]] {
            bytes = converted = convert_to_latest(type, received, versions);
        }
    }

    std::vector<std::byte> converted;
    crdt::byte_source bytes;
};

/// True if a node with this watermark, which does not have the object, has removed all of it.
[[nodiscard]] bool is_forgotten(const unpacked_object& received, const crdt::dot_vector& watermark) {
    const std::unique_ptr<unpacked_object> gone =
        received.type().create(received.key())->forgotten(watermark, &received);
    return gone != nullptr && gone->contains(received);
}

/// Calls write(writer), which writes the latest version of the type, and converts the result if necessary.
template <class Write>
void write_in_version(const object_type& type, std::uint64_t version, crdt::byte_writer& out,
                      const Write& write) {
    if (version == type.id()) [[likely]] {
        return write(out);
    }
    crdt::byte_writer latest;
    write(latest);
    out.write_raw(type.conversion()->to_previous(latest.bytes()));
}

} // namespace

void store_options::validate() const {
    constexpr options_check expect("node_options", "tuning.store.");
    expect(unpacked_objects_min <= unpacked_objects_max, "unpacked_objects_min",
           "at most unpacked_objects_max");
}

object_store::object_store(const type_registry& types, const crdt::replica_id& self,
                           const store_options& options)
    : types_(types), self_(self), options_(options),
      working_set_(std::make_unique<working_set>(objects_, erasure_observers_, options.unpacked_objects_min,
                                                 options.unpacked_objects_max)),
      clock_(options.clock), versions_(types) {
    set_wall_time(0);
}

object_store::~object_store() = default;

unpacked_object& object_store::find_or_create(const object_type& type, std::string_view key) {
    return use_or_create(objects_.find(type, key), type, key);
}

[[gnu::noinline]] unpacked_object& object_store::create(const object_type& type, std::string_view key) {
    unpacked_object& object = objects_.create(type, key);
    object.is_watched_ = watcher_ != nullptr && watcher_->watches(object);
    return begin_use(object);
}

[[gnu::noinline]] unpacked_object& object_store::begin_use(stored_object& object) const {
    return working_set_->use(object);
}

unpacked_object& object_store::begin_change(const object_type& type, std::string_view key,
                                            std::size_t* hint) {
    stored_object* const found = hint != nullptr ? objects_.find(type, key, *hint) : objects_.find(type, key);
    unpacked_object& object = end_plain_change(use_or_create(found, type, key));
    object.is_rewritten_ = found != nullptr;
    note_pending(object);
    note_change(object);
    return object;
}

void object_store::expire_at(const object_type& type, std::string_view key, std::uint64_t time) {
    if (renew_plainly(type, key, time)) {
        return;
    }
    std::unique_ptr<tentative_change> trial;
    if (is_restricted_ || key.size() > options_.key_bytes_max) [[unlikely]] {
        // An undo would replace the state under the editor.
        if (versions_.id_of(type) != type.id()) {
            expect_closed(type, key);
        }
        trial = begin_restricted_change(type, key);
    }
    unpacked_object& object = begin_change(type, key, nullptr);
    const crdt::reclaimer::scope deferring(reclaimer_);
    const notification<unpacked_object> at_end{*this, object};
    const crdt::dot_clock::scope writing(dots_);
    const bool is_recording = deadlines_.is_recording();
    const std::uint64_t before = is_recording ? object.deadline() : 0;
    object.expire_at(self_, time, delta_of(object));
    if (is_recording) {
        record_deadline(object, before);
    }
    if (trial != nullptr) {
        trial->commit();
    }
}

void object_store::record_deadline(const stored_object& object, std::uint64_t before) {
    if (const std::uint64_t deadline = object.deadline(); deadline != before) {
        const auto write = [](object_store& objects, const object_type& type, std::string_view key,
                              std::uint64_t time) {
            objects.expire_at(type, key, time);
        };
        deadlines_.record(object, deadline, {deadline_of, write});
    }
}

bool object_store::rewrite_locally(stored_object& object) {
    if (rewritten_.size() > stored_object::packed_bytes_max) {
        return false;
    }
    reserve_pending();
    stored_object& changed = objects_.rewrite(object, rewritten_.bytes(), {});
    note_pending(changed);
    note_change(changed);
    notify_local(changed);
    return true;
}

[[gnu::noinline]] stored_object* object_store::join_packed(stored_object* found, const object_type& type,
                                                           std::string_view key,
                                                           std::span<const std::byte> delta) {
    const plain_codec* const plain = type.plain();
    if (plain == nullptr || delta.size() > stored_object::packed_bytes_max) {
        return nullptr;
    }
    crdt::detail::plain_facts facts;
    if (found == nullptr) {
        // Only an unpacked object can tell whether it is watched, and only the general join counts late renewals.
        if (!working_set_->is_full() || !working_set_->has_packed() || watcher_ != nullptr ||
            key.size() > stored_object::packed_key_bytes_max || !plain->examine(delta, facts) ||
            facts.is_removed || facts.has_renewal) {
            return nullptr;
        }
        stored_object& created = objects_.create(packed_contents::of(type, key, delta, facts));
        note_change(created);
        return &created;
    }
    stored_object::state_buffer room;
    rewritten_.clear();
    if (!can_rewrite(*found) || !plain->join(found->encoded_state(room), delta, rewritten_, facts) ||
        rewritten_.size() > stored_object::packed_bytes_max) {
        return nullptr;
    }
    object_delta* const effect = delta_of(*found);
    stored_object& changed = objects_.rewrite(*found, rewritten_.bytes(), facts);
    note_change(changed);
    note_removal(changed, false);
    if (effect != nullptr) [[unlikely]] {
        add_effect(changed, delta, *effect);
    }
    return &changed;
}

const stored_object& object_store::unpack(std::size_t index) const {
    return working_set_->admit(objects_.at(index));
}

void object_store::erase(stored_object& object) noexcept {
    working_set_->erase(object);
    objects_.erase(object);
}

net::monotonic_time object_store::pack(net::monotonic_time now, bool has_room) noexcept {
    return working_set_->pack(now, has_room, budget_);
}

void object_store::set_packing_alert(std::function<void()> alert) noexcept {
    working_set_->set_alert(std::move(alert));
}

void object_store::alert() noexcept {
    working_set_->alert();
}

const object_type* object_store::find_or_skip(std::uint64_t id) {
    if (recent_type_ == nullptr || recent_type_->id() != id) [[unlikely]] {
        recent_type_ = types_.find(id);
        if (recent_type_ == nullptr) {
            skip_type(id);
        }
    }
    return recent_type_;
}

void object_store::skip_type(std::uint64_t id) {
    const auto index = std::ranges::lower_bound(skipped_types_, id);
    if (index != skipped_types_.end() && *index == id) {
        return;
    }
    if (skipped_types_.size() >= skipped_types_max) {
        throw_error(errc::limit_exceeded, fmt::format("skipping type {}: expected at most {} skipped types",
                                                      type_to_string(id), skipped_types_max));
    }
    skipped_types_.insert(index, id);
}

template <class Change>
[[gnu::noinline]] stored_object* object_store::change_from_bytes(stored_object* found,
                                                                 const object_type& type,
                                                                 std::string_view key, Change&& change) {
    const bool is_new = found == nullptr;
    unpacked_object& object = end_plain_change(use_or_create(found, type, key));
    const crdt::reclaimer::scope deferring(reclaimer_);
    const auto discard = [&] {
        if (is_watched(object)) {
            watcher_->discarding(object);
        }
        erase(object);
    };
    bool changed = false;
    try {
        changed = change(object);
    } catch (...) {
        if (is_new) {
            discard();
        } else {
            // The object may have changed before the exception.
            note_replacement(object);
            note_change(object);
            note_removal(object, object.shows_nothing());
        }
        throw;
    }
    if (!changed) {
        if (is_new) {
            discard();
        }
        return nullptr;
    }
    note_change(object);
    note_removal(object, object.shows_nothing());
    return &object;
}

template <class Join>
bool object_store::join_counting_renewal(const unpacked_object& object, bool is_delta, Join&& join) {
    const crdt::detail::deadlines* const deadlines = joined_dots_ != nullptr ? object.deadlines() : nullptr;
    // The object is new or was removed, although a late write may have brought it back.
    const bool had_no_deadline = deadlines != nullptr && deadlines->has_only_spares();
    const bool has_changed = join();
    // A whole state with data may be new to this node, and have been renewed in time.
    if (had_no_deadline && (is_delta || object.shows_nothing()) &&
        deadlines->has_renewal_after(*joined_dots_)) {
        note_late_renewal();
    }
    return has_changed;
}

std::optional<std::size_t> object_store::notify_elsewhere(const stored_object* changed) noexcept {
    if (changed == nullptr) {
        return std::nullopt;
    }
    if (deadlines_.is_recording()) [[unlikely]] {
        deadlines_.changed_remotely(*changed);
    }
    for (change_observer* const each : observers_) {
        each->changed_remotely(*changed);
    }
    return changed->index();
}

[[gnu::always_inline]] inline stored_object& object_store::join_latest(stored_object* found,
                                                                       const object_type& type,
                                                                       std::string_view key,
                                                                       std::span<const std::byte> delta) {
    if (found == nullptr || found->is_packed()) {
        if (stored_object* const changed = join_packed(found, type, key, delta)) {
            return *changed;
        }
    } else if (type.plain() != nullptr && delta_of(*found) == nullptr) {
        unpacked_object& object = end_plain_change(use_or_create(found, type, key));
        bool is_joined = false;
        try {
            is_joined = object.join_plain(delta);
        } catch (const std::bad_alloc&) { // NOLINT(bugprone-empty-catch)
            // The general join repeats it, and records a partial change if it fails, too.
        }
        if (is_joined) {
            note_change(object);
            note_removal(object, object.shows_nothing());
            return object;
        }
    }
    return *change_from_bytes(found, type, key, [&](unpacked_object& object) {
        object.is_rewritten_ = found != nullptr;
        return join_counting_renewal(object, true, [&] {
            object.join(delta, delta_of(object));
            return true;
        });
    });
}

[[gnu::noinline]] std::optional<std::size_t>
object_store::join_previous(const object_type& type, std::string_view key, std::span<const std::byte> delta) {
    const std::vector<std::byte> latest = convert_to_latest(type, delta, versions_);
    note_version(type, type.previous_id());
    stored_object* const found = objects_.search(type, key);
    const std::uint64_t before = found != nullptr ? found->changed() : 0;
    const stored_object& changed = join_latest(found, type, key, latest);
    undo_.add(changed, before, latest);
    return notify_joined(changed, latest);
}

std::optional<std::size_t> object_store::notify_joined(const stored_object& changed,
                                                       std::span<const std::byte> delta) noexcept {
    if (delta_observer_ != nullptr) [[unlikely]] {
        delta_observer_->joined(changed, delta);
    }
    return notify_elsewhere(&changed);
}

std::optional<std::size_t> object_store::join(std::uint64_t id, std::string_view key,
                                              std::span<const std::byte> delta) {
    const object_type* const type = find_or_skip(id);
    if (type == nullptr) [[unlikely]] {
        return std::nullopt;
    }
    if (id != type->id()) [[unlikely]] {
        return join_previous(*type, key, delta);
    }
    return notify_joined(join_latest(objects_.search(*type, key), *type, key, delta), delta);
}

std::optional<std::size_t> object_store::join(std::uint64_t id, std::string_view key,
                                              const crdt::byte_rope& delta) {
    return join(id, key, delta, {});
}

std::optional<std::size_t> object_store::join(std::uint64_t id, std::string_view key,
                                              const crdt::byte_source& delta, const join_marks& marks) {
    const std::optional<std::size_t> index = join_state(id, key, delta, marks);
    const object_type* const type = types_.find(id);
    if (index || type == nullptr) {
        return index;
    }
    // Unlike a state, a delta counts as a change even if it contains nothing new.
    return notify_elsewhere(
        change_from_bytes(objects_.find(*type, key), *type, key, [](unpacked_object&) { return true; }));
}

std::optional<std::size_t> object_store::join_state(std::uint64_t id, std::string_view key,
                                                    const crdt::byte_source& state, const join_marks& marks) {
    const object_type* const type = find_or_skip(id);
    if (type == nullptr) [[unlikely]] {
        return std::nullopt;
    }
    const latest_version latest(*type, id, state, versions_);
    note_version(*type, id);
    stored_object* const found = objects_.search(*type, key);
    // The sender's watermark can remove nothing from a new object.
    if (!marks.own.empty() || (marks.theirs != nullptr && found != nullptr)) {
        std::vector<std::unique_ptr<unpacked_object>> parts;
        parts.push_back(type->create(key));
        parts.front()->join_if_new(latest.bytes, nullptr);
        // A returning node may offer a million objects that were forgotten here. They must not take room again.
        if (found == nullptr && is_forgotten(*parts.front(), *marks.own.front())) {
            return std::nullopt;
        }
        return join_staged(id, std::move(parts), marks);
    }
    if (found == nullptr && latest.bytes.rope == nullptr) {
        if (const stored_object* const created = join_packed(nullptr, *type, key, latest.bytes.base)) {
            return notify_elsewhere(created);
        }
    }
    return notify_elsewhere(change_from_bytes(found, *type, key, [&](unpacked_object& object) {
        return join_counting_renewal(object, false,
                                     [&] { return object.join_if_new(latest.bytes, delta_of(object)); });
    }));
}

bool object_store::sweep(std::size_t index, const crdt::dot_vector& theirs) {
    const stored_object& object = objects_.at(index);
    std::vector<std::unique_ptr<unpacked_object>> parts;
    parts.push_back(object.type().create(object.key()));
    // An object that loses nothing stays packed.
    if (object.is_packed() && parts.front()->forgotten(theirs, object.clone().get()) == nullptr) {
        return false;
    }
    return join_staged(object.type().id(), std::move(parts), {.theirs = &theirs}).has_value();
}

std::size_t object_store::restore(std::uint64_t id, std::string_view key, std::span<const std::byte> state) {
    const object_type* const type = types_.find(id);
    if (type == nullptr) {
        throw_error(errc::unknown_type,
                    "restoring an object: no type with id " + type_to_string(id) + " is registered here");
    }
    const latest_version latest(*type, id, state, versions_);
    std::unique_ptr<unpacked_object> copy = type->create(key);
    copy->join(latest.bytes.base, nullptr);
    return restore(std::move(copy));
}

bool object_store::stage(unpacked_object& copy, std::uint64_t id, const crdt::byte_source& slice,
                         const stored_object* known) const {
    const latest_version latest(copy.type(), id, slice, versions_);
    const std::unique_ptr<unpacked_object> part = copy.type().create(copy.key());
    if (!part->join_if_new(latest.bytes, nullptr) ||
        (known != nullptr && known->unpacked().contains(*part)) || copy.contains(*part)) {
        return false;
    }
    copy.absorb(*part, nullptr);
    return true;
}

std::unique_ptr<unpacked_object>
object_store::find_forgotten(const unpacked_object& object,
                             std::span<const std::unique_ptr<unpacked_object>> parts,
                             const join_marks& marks) {
    std::unique_ptr<unpacked_object> gone;
    if (marks.theirs != nullptr) {
        // Each part narrows the result, since only the dots that no part has seen were removed.
        const unpacked_object* rest = &object;
        for (std::size_t next = 0; next < parts.size() && rest != nullptr; ++next) {
            gone = parts[next]->forgotten(*marks.theirs, rest);
            rest = gone.get();
        }
    }
    for (const crdt::dot_vector* const own : marks.own) {
        for (const std::unique_ptr<unpacked_object>& part : parts) {
            if (std::unique_ptr<unpacked_object> more = object.forgotten(*own, part.get()); gone == nullptr) {
                gone = std::move(more);
            } else if (more != nullptr) {
                gone->absorb(*more, nullptr);
            }
        }
    }
    return gone;
}

std::optional<std::size_t> object_store::join_staged(std::uint64_t id,
                                                     std::vector<std::unique_ptr<unpacked_object>> parts,
                                                     const join_marks& marks) {
    const crdt::reclaimer::scope deferring(reclaimer_);
    // The parameter would outlive that scope.
    std::vector<std::unique_ptr<unpacked_object>> staged = std::move(parts);
    const object_type& type = staged.front()->type();
    const std::string key(staged.front()->key());
    note_version(type, id);
    return notify_elsewhere(
        change_from_bytes(objects_.find(type, key), type, key, [&](unpacked_object& object) {
            bool has_changed = false;
            const bool is_gone_there =
                marks.theirs != nullptr && !object.shows_nothing() &&
                std::ranges::all_of(staged, [](const auto& part) { return part->shows_nothing(); });
            // The tombstones come first, so that no forgotten dot is ever live, even if a later part throws. Those of
            // the sender's watermark are dots that the object has seen, so they change it only by removing data.
            if (std::unique_ptr<unpacked_object> gone = find_forgotten(object, staged, marks)) {
                staged.insert(staged.begin(), std::move(gone));
            }
            join_counting_renewal(object, false, [&] {
                object_delta* effect = nullptr;
                for (std::unique_ptr<unpacked_object>& each : staged) {
                    if (const std::unique_ptr<unpacked_object> part = std::move(each);
                        !object.contains(*part)) {
                        effect = std::exchange(has_changed, true) ? effect : delta_of(object);
                        object.absorb(*part, effect);
                    }
                }
                return has_changed;
            });
            // The others may never get this node's renewal, since it is tidied away if no data is left.
            const crdt::detail::deadlines* const deadlines = object.deadlines();
            if (is_gone_there && has_changed && deadlines != nullptr &&
                deadlines->has_renewal_of(self_.node)) {
                note_late_renewal();
            }
            return has_changed;
        }));
}

std::size_t object_store::restore(std::unique_ptr<unpacked_object> copy) {
    unpacked_object* found = nullptr;
    if (stored_object* const old = objects_.find(copy->type(), copy->key())) {
        try {
            found = &working_set_->admit(*old);
        } catch (const crdt::decode_error&) {
            // The packed bytes are damaged.
            found = &working_set_->admit_for_overwrite(*old);
        }
    }
    return *notify_elsewhere(
        change_from_bytes(found, copy->type(), copy->key(), [&](unpacked_object& object) {
            // The replaced state may have had higher dots, which other nodes take for removed.
            dots_.close();
            static_cast<void>(delta_of(object));
            object.restore(*copy);
            note_replacement(object);
            return true;
        }));
}

void object_store::note_replacement(const stored_object& object) const noexcept {
    if (is_watched(object)) {
        watcher_->replaced(object);
    }
}

void object_store::compact(std::size_t index, std::span<const std::byte> stable) {
    unpacked_object& object = working_set_->admit_for_cleanup(objects_.at(index));
    if (stable.empty()) {
        object.compact();
    } else {
        object.compact(stable);
    }
    if (is_watched(object)) {
        watcher_->cleaned(object, cleanup_kind::compact, stable);
    }
}

void object_store::publish(std::size_t index, const stored_object& part) {
    unpacked_object& object = end_plain_change(working_set_->admit(objects_.at(index)));
    note_pending(object);
    note_change(object);
    note_removal(object, object.is_removed());
    has_pending_states_ = true;
    if (part.is_packed()) {
        object.publish(*part.clone());
    } else {
        object.publish(part);
    }
}

void object_store::set_wall_time(std::uint64_t wall_us) {
    set_wall_clock([wall_us] { return wall_us; });
}

void object_store::set_self(const crdt::replica_id& self) noexcept {
    PHOENIX_ASSERT(self.node == self_.node && self.incarnation > self_.incarnation,
                   "a node continues in a later incarnation", self.node, self_.node, self.incarnation,
                   self_.incarnation);
    PHOENIX_ASSERT(pending_.empty(), "pending changes are sent in the incarnation that made them",
                   pending_.size());
    self_ = self;
    dots_ = {.writer = self, .facts = &facts_};
    loans_ = {};
}

net::monotonic_time object_store::expire_loans(net::monotonic_time now) {
    const net::monotonic_time due = loans_.expire(now);
    if (pending_.empty() && loans_.is_announcement_due(dots_) && can_change(*lent_type_, {})) {
        // A batch needs an entry, so this one gets an empty delta. No cell of a field has the empty key.
        unpacked_object& object = begin_change(*lent_type_, {}, nullptr);
        note_removal(object, object.shows_nothing());
    }
    return due;
}

void object_store::freeze(errc why) noexcept {
    frozen_by_ = why;
    update_restriction();
}

void object_store::thaw() noexcept {
    frozen_by_.reset();
    update_restriction();
}

void object_store::set_unread(bool is_unread) noexcept {
    PHOENIX_ASSERT(pending_.empty(), "no local change precedes the data on the disk", pending_.size());
    is_unread_ = is_unread;
    update_restriction();
}

void object_store::set_disk_full(bool is_full) noexcept {
    is_disk_full_ = is_full;
    update_restriction();
}

bool object_store::can_change(const object_type& type, std::string_view key) const noexcept {
    return accepts_changes() && !(is_disk_full_ && type.kept() != durability::memory) &&
           versions_.unknown_to(type) == 0 && key.size() <= options_.key_bytes_max;
}

void object_store::update_restriction() noexcept {
    is_restricted_ = !accepts_changes() || is_disk_full_ || versions_.is_any_limited();
}

std::string object_store::describe_full_memory() const {
    const std::string obstacle = memory_obstacle();
    return fmt::format(
        "the objects of node {} exceed {} bytes, their share of node_options::memory_max: free memory "
        "with remove() or shrink(), or raise the limit{}{}",
        self_.node, exceeded_share_, obstacle.empty() ? "" : ". ", obstacle);
}

void object_store::refuse_growth() const {
    throw_error(errc::memory_full, "changing an object: " + describe_full_memory());
}

[[gnu::cold]] void object_store::refuse_early_call() const {
    // A node that has ended will never read the rest, so the caller must not try again.
    if (frozen_by_ == errc::stopping) {
        throw_error(errc::stopping,
                    fmt::format("node {} stops before it has read its directory", self_.node));
    }
    throw_error(errc::not_ready,
                fmt::format("using an object: node {} has not read its directory yet: start node::run(), and "
                            "await node::until_directory_read() or node::caught_up()",
                            self_.node));
}

[[gnu::cold]] void object_store::refuse_inside_change(std::string_view call) {
    throw_error(errc::invalid_request,
                fmt::format("{} is not allowed inside update() or batch(), since it would send a "
                            "part of their changes: make the call before or afterwards",
                            call));
}

bool object_store::is_being_cleared(const object_type& type, std::string_view key) const noexcept {
    for (const open_change* each = open_change_; each != nullptr; each = each->outer_) {
        if (&each->type_ == &type && each->key_ == key) {
            return each->place != nullptr && each->place->is_cleared;
        }
    }
    return false;
}

void object_store::expect_closed(const object_type& type, std::string_view key) const {
    for (const open_change* each = open_change_; each != nullptr; each = each->outer_) {
        if (&each->type_ == &type && each->key_ == key) {
            throw_error(errc::invalid_request,
                        "changing an object inside its own update(): use the editor of that call");
        }
    }
}

void object_store::check_unfrozen(std::string_view prefix) const {
    if (!frozen_by_) {
        return;
    }
    const auto refuse = [&](errc why, std::string_view before, std::string_view after) {
        throw_error(why, fmt::format("{}{}node {}{}", prefix, before, self_.node, after));
    };
    if (frozen_by_ == errc::stopping) {
        refuse(errc::stopping, "", " is stopping, send your changes to another node");
    }
    if (frozen_by_ == errc::not_ready) {
        refuse(errc::not_ready, "", " is a guest, and has not loaded yet: await node::caught_up() first");
    }
    if (codec::is_guest(self_.node)) {
        refuse(errc::banned, "", " is a guest that the members have removed: start the process again");
    }
    if (frozen_by_ == errc::stale) {
        refuse(errc::stale, "the members refuse ",
               ", whose data is outdated: restart it with an empty directory");
    }
    if (frozen_by_ == errc::banned) {
        refuse(errc::banned, "", " was removed for good: restart it with an empty directory");
    }
    refuse(errc::fenced, "another process with the id of ",
           " has started later, so this process accepts no more changes");
}

void object_store::check_change(const object_type& type, std::string_view key) const {
    check_read();
    check_unfrozen("changing an object: ");
    const std::string node = fmt::format("node {}", self_.node);
    if (is_disk_full_ && type.kept() != durability::memory) {
        throw_error(errc::storage_full,
                    "changing an object: the disk of " + node +
                        " is full or has failed, or is far behind, so the change could be lost");
    }
    if (const node_id unknown_to = versions_.unknown_to(type)) {
        throw_error(errc::unsupported_type,
                    fmt::format("changing an object of type \"{}\": node {} does not know this type yet: "
                                "upgrade that node, or remove it if it has left the cluster. A program that "
                                "does not open the type must declare it with type_registry::add",
                                type.name(), unknown_to));
    }
    if (key.size() > options_.key_bytes_max) {
        throw_error(errc::limit_exceeded, fmt::format("changing an object: expected a key of at most {} "
                                                      "bytes (tuning.store.key_bytes_max), found {}",
                                                      options_.key_bytes_max, key.size()));
    }
}

std::unique_ptr<tentative_change> object_store::begin_restricted_change(const object_type& type,
                                                                        std::string_view key) {
    if (!can_change(type, key)) {
        check_change(type, key);
    }
    return versions_.id_of(type) != type.id()
               ? std::make_unique<tentative_change>(*this, undo_, end_plain_change(find_or_create(type, key)))
               : nullptr;
}

void object_store::set_mixed_types(const wire_versions::type_filter& is_mixed) {
    mixed_types_.clear();
    for (const auto& type : types_.all()) {
        if (is_mixed(*type)) {
            mixed_types_.push_back(type.get());
        }
    }
}

bool object_store::is_comparable(const object_type& type) const noexcept {
    return versions_.unknown_to(type) == 0 && std::ranges::count(mixed_types_, &type) == 0;
}

bool object_store::is_current_everywhere(const object_type& type) const noexcept {
    return versions_.id_of(type) == type.id() && is_comparable(type);
}

void object_store::select_versions(const wire_versions::member_search& find_without,
                                   const wire_versions::type_filter& is_pending) {
    const bool has_upgraded = versions_.select(find_without, is_pending);
    update_restriction();
    if (has_upgraded) {
        undo_.clear();
        outdated_changes_ += changes_ > 0 ? 1 : 0;
    }
}

std::uint64_t object_store::write_pending(const stored_object& object, crdt::byte_writer& out) const {
    const std::uint64_t version =
        versions_.is_any_limited() ? versions_.id_of(object.type()) : object.type().id();
    write_in_version(object.type(), version, out,
                     [&](crdt::byte_writer& to) { write_latest_pending(object, to); });
    return version;
}

void object_store::write_latest_pending(const stored_object& object, crdt::byte_writer& out) const {
    if (object.has_plain_change()) {
        return write_plain_change(object, out);
    }
    object.is_packed() ? object.write_pending(out) : object.unpacked().write_pending(out);
}

std::uint64_t object_store::write_state(const stored_object& object, crdt::byte_writer& out) const {
    const std::uint64_t version = versions_.id_of(object.type());
    write_state(object, version, out);
    return version;
}

void object_store::write_state(const stored_object& object, std::uint64_t version, crdt::byte_writer& out) {
    write_in_version(object.type(), version, out, [&](crdt::byte_writer& to) { object.write_state(to); });
}

void object_store::reserve_pending() {
    if (pending_.size() == pending_.capacity()) {
        pending_.reserve(2 * pending_.size() + 1);
    }
}

void object_store::note_pending(stored_object& object) {
    ++pending_changes_;
    if (!object.is_pending_) {
        pending_.push_back(object.index_);
        object.is_pending_ = true;
    }
}

std::span<stored_object* const> object_store::sorted_pending() {
    PHOENIX_ASSERT(pending_.size() <= objects_.size(), "an object is pending at most once", pending_.size(),
                   objects_.size());
    sorted_.resize(pending_.size());
    std::ranges::transform(pending_, sorted_.begin(),
                           [this](std::uint32_t each) { return &objects_.at(each); });
    if (sorted_.size() <= 1) {
        return sorted_;
    }
    std::string_view common = sorted_.front()->key();
    for (std::size_t at = 0; at < sorted_.size(); ++at) {
        prefetch_ahead(sorted_, at);
        if (const std::string_view key = sorted_[at]->key(); !key.starts_with(common)) [[unlikely]] {
            common = {common.begin(), std::ranges::mismatch(common, key).in1};
        }
    }
    order_.resize(sorted_.size());
    std::ranges::transform(sorted_, order_.begin(), [&](stored_object* each) {
        return object_order{versions_.id_of(each->type()),
                            crdt::detail::rank_bytes(each->key(), common.size()), each};
    });
    std::sort(order_.begin(), order_.end());
    std::ranges::transform(order_, sorted_.begin(), &object_order::object);
    return sorted_;
}

void object_store::settle(stored_object& object) noexcept {
    if (delta_observer_ != nullptr) [[unlikely]] {
        delta_observer_->settling(object);
    }
    if (!object.is_packed() && !object.has_plain_change_) {
        static_cast<unpacked_object&>(object).clear_pending();
    }
    object.has_plain_change_ = false;
    settled_ += object.is_pending_;
    object.is_pending_ = false;
}

void object_store::sweep_pending() noexcept {
    if (std::exchange(settled_, 0) == pending_.size()) {
        pending_.clear();
    }
    std::erase_if(pending_, [this](std::uint32_t each) { return !objects_.at(each).is_pending(); });
    if (pending_.empty()) {
        plain_changes_.clear();
    }
    pending_changes_ = pending_.size();
    is_kept_together_ = is_kept_together_ && !pending_.empty();
    has_pending_states_ = has_pending_states_ && !pending_.empty();
}

template <class Write>
bool object_store::write_invisibly(std::size_t index, Write&& write) {
    unpacked_object& object = end_plain_change(working_set_->admit(objects_.at(index)));
    if (!can_change(object.type(), object.key())) {
        return false;
    }
    reserve_pending();
    const crdt::dot_clock::scope writing(dots_);
    if (!write(object)) {
        return false;
    }
    note_pending(object);
    note_change(object);
    note_removal(object, object.shows_nothing());
    return true;
}

bool object_store::fold(std::size_t index, const crdt::dot_vector& ended) {
    // The previous version of a type may be unable to represent folded counters.
    return write_invisibly(index, [&](unpacked_object& object) {
        return is_current_everywhere(object.type()) && object.fold(self_, ended, delta_of(object));
    });
}

bool object_store::take_over(std::size_t index, const crdt::replica_id& ended) {
    return write_invisibly(
        index, [&](unpacked_object& object) { return object.take_over(self_, ended, delta_of(object)); });
}

bool object_store::give_rights(std::size_t index, const crdt::held_rights& gift) {
    return write_invisibly(
        index, [&](unpacked_object& object) { return object.give_rights(self_, gift, delta_of(object)); });
}

std::vector<crdt::held_rights> object_store::find_rights(std::size_t index) const {
    std::vector<crdt::held_rights> found;
    if (at(index).type().keeps_rights()) {
        unpack(index).unpacked().find_rights(found);
    }
    return found;
}

bool object_store::tidy(std::size_t index) {
    return write_invisibly(index,
                           [&](unpacked_object& object) { return object.tidy(self_, delta_of(object)); });
}

bool object_store::settle_restarts(std::size_t index, std::uint64_t time) {
    const crdt::reclaimer::scope deferring(reclaimer_);
    return write_invisibly(index, [&](unpacked_object& object) {
        return object.settle_restarts(self_, time, delta_of(object));
    });
}

void object_store::remove(std::size_t index) {
    expect_closed(at(index).type(), at(index).key());
    remove_content(index);
}

void object_store::remove_hidden_value(const value_place& place) {
    if (const stored_object* const found = objects_.find(place.type, place.key, place.hint);
        found->has_restarts()) {
        remove_content(found->index());
    }
}

void object_store::remove_content(std::size_t index) {
    unpacked_object& object = end_plain_change(working_set_->admit(objects_.at(index)));
    check_change(object.type(), object.key());
    note_pending(object);
    note_change(object);
    const crdt::reclaimer::scope deferring(reclaimer_);
    const notification<unpacked_object> at_end{*this, object};
    const crdt::dot_clock::scope writing(dots_);
    object.remove_all(self_, delta_of(object));
}

bool object_store::collect(std::size_t index, const crdt::byte_source& stable) {
    unpacked_object& object = end_plain_change(working_set_->admit_for_cleanup(objects_.at(index)));
    // A collection may be a write. Without its delta, this node would differ from the others.
    if (object.type().needs_closings() && object.has_garbage() && !can_change(object.type(), object.key())) {
        return false;
    }
    const crdt::reclaimer::scope deferring(reclaimer_);
    const crdt::dot_clock::scope writing(dots_);
    reserve_pending();
    const bool is_bottom = object.collect(stable, self_, delta_of(object));
    if (object.has_pending_delta() && !object.is_pending_) {
        note_pending(object);
        note_change(object);
        note_removal(object, object.shows_nothing());
    }
    if (is_watched(object)) {
        watcher_->cleaned(object, cleanup_kind::collect, stable);
    }
    return finish_collection(object, is_bottom, stable);
}

bool object_store::forget(std::size_t index, const crdt::dot_vector& watermark,
                          const crdt::byte_source& earlier) {
    unpacked_object& object = working_set_->admit_for_cleanup(objects_.at(index));
    const crdt::reclaimer::scope deferring(reclaimer_);
    const bool is_bottom = object.forget(earlier, watermark);
    if (is_watched(object)) {
        watcher_->cleaned(object, cleanup_kind::forget, earlier, watermark);
    }
    return finish_collection(object, is_bottom, earlier);
}

bool object_store::finish_collection(unpacked_object& object, bool is_bottom,
                                     const crdt::byte_source& earlier) {
    undo_.erase(object);
    if (!earlier.empty()) {
        objects_.note_rebuild();
        if (is_bottom && !object.is_removed()) {
            // The object held only tombstones, and its type is not removable. Mark it, so that the collector erases it.
            note_change(object);
            note_removal(object, true);
        }
        return false;
    }
    if (!is_bottom || object.is_pending_) {
        return false;
    }
    for (erasure_observer* const each : erasure_observers_) {
        each->erasing(object);
    }
    erase(object);
    if (objects_.needs_tidying()) {
        working_set_->alert();
    }
    return true;
}

void object_store::add_observer(change_observer& added) {
    observers_.push_back(&added);
}

void object_store::remove_observer(change_observer& gone) noexcept {
    std::erase(observers_, &gone);
}

void object_store::add_erasure_observer(erasure_observer& added) {
    erasure_observers_.push_back(&added);
}

void object_store::remove_erasure_observer(erasure_observer& gone) noexcept {
    std::erase(erasure_observers_, &gone);
}

std::uint64_t object_store::first_change_in_use() const noexcept {
    std::uint64_t first = std::numeric_limits<std::uint64_t>::max();
    for (const erasure_observer* const each : erasure_observers_) {
        first = std::min(first, each->first_change_in_use());
    }
    return first;
}

void object_store::shrink() {
    objects_.shrink();
    if (pending_.empty()) {
        pending_.shrink_to_fit();
        sorted_ = std::vector<stored_object*>();
        order_ = std::vector<object_order>();
        plain_changes_ = {};
    }
}

std::unique_ptr<unpacked_object> object_store::relocate(std::size_t index) {
    stored_object& object = objects_.at(index);
    if (object.is_packed() || object.is_pending_ || object.changed() >= first_change_in_use()) {
        return nullptr;
    }
    std::unique_ptr<unpacked_object> copy = object.clone();
    if (copy == nullptr) {
        return nullptr;
    }
    working_set_->erase(object);
    working_set_->admit(*copy);
    return objects_.replace(static_cast<unpacked_object&>(object), std::move(copy));
}

bool object_store::dismantle_some(std::size_t& next) {
    if (reclaimer_.free_some()) {
        return true;
    }
    if (next >= objects_.indices() || !pending_.empty()) {
        return false;
    }
    objects_.drop_orders();
    const crdt::reclaimer::scope deferring(reclaimer_);
    for (net::background_slice slice = background(); next < objects_.indices();) {
        if (stored_object* const found = objects_.find_at(next++)) {
            erase(*found);
        }
        if (slice.spend(2)) {
            break;
        }
    }
    return true;
}

} // namespace phoenix::replication
