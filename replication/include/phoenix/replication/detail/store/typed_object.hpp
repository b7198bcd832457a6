// The implementation of unpacked_object for one C++ type.
#pragma once

#include <phoenix/crdt/convert.hpp>
#include <phoenix/crdt/detail/assign_in_place.hpp>
#include <phoenix/crdt/detail/owner.hpp>
#include <phoenix/crdt/detail/plain_form.hpp>
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/net/detail/frame_pool.hpp>
#include <phoenix/replication/detail/store/plain_codec.hpp>
#include <phoenix/replication/detail/store/stored_object.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <functional>
#include <limits>
#include <memory>
#include <span>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::crdt {
class enable_wins_flag;
}

namespace phoenix::replication {

/// A type that crdt::edit() accepts.
template <class T>
concept has_editor = requires { typename T::editor; } || requires(T& state, const crdt::replica_id& here) {
    state.edit(here, state, std::identity());
};

template <crdt::delta_crdt T>
struct typed_delta final : object_delta {
    T delta;
};

/// True if T has digests (crdt::decomposable). A digest that is just a copy of the state does not count.
template <class T>
inline constexpr bool has_digests = [] {
    if constexpr (crdt::decomposable<T>) {
        return !std::is_same_v<typename T::digest_type, T>;
    }
    return false;
}();

/// True for crdt::expiring.
template <class T>
concept expirable =
    crdt::removable<T> && requires(T& state, const crdt::replica_id& here, std::uint64_t time) {
        { state.expire_at(here, time) } -> std::same_as<T>;
    };

/// True for the state of a `value` (types.hpp), whose local changes a store records as a plain_change.
template <class T>
concept plain_register_state =
    crdt::detail::has_plain_form<T> && expiring_register_form<typename T::plain_form>;

/// True for crdt::bounded_counter.
template <class T>
concept gives_rights =
    crdt::keeps_rights<T> && requires(T& state, const crdt::replica_id& replica, std::int64_t amount) {
        { state.transfer(replica, replica, amount) } -> std::same_as<T>;
    };

template <class T>
struct stored_type_of : std::type_identity<T> {};

template <class T>
    requires(T::is_expiring)
struct stored_type_of<T> : std::type_identity<crdt::expiring<T>> {};

/// The state that a store keeps for an object that is opened as a T. It is a crdt::expiring<T> if T declares
/// `static constexpr bool is_expiring = true`, as the default types do, and otherwise a T.
template <class T>
using stored_type = typename stored_type_of<T>::type;

namespace detail {

/// Like crdt::edit(). If T has a `timed_editor`, passes that to `edit`, with the time of `clock.stamp()`.
template <class T, class Clock, class Edit>
void edit_with_clock(Clock& clock, T& state, const crdt::replica_id& here, T& delta, Edit&& edit) {
    if constexpr (requires { typename T::timed_editor; }) {
        state.edit(here, delta, [&](auto editor) { edit(typename T::timed_editor(editor, clock.stamp())); });
    } else {
        crdt::edit(state, here, delta, std::forward<Edit>(edit));
    }
}

/// A function that throws may have changed `state` without returning the delta, so the whole state takes its place. The
/// exception is a copy that a restart masks: sending it would remove the hidden content, and it is soon discarded.
template <class T>
void join_after_failure(const T& state, T& delta) {
    if (!crdt::detail::writer_facts::is_masked_now()) {
        delta.join(state);
    }
}

/// Joins the result of change() into `delta`.
template <class T, class Change>
void join_change(const T& state, T& delta, const Change& change) {
    try {
        delta.join(change());
    } catch (...) {
        join_after_failure(state, delta);
        throw;
    }
}

} // namespace detail

/// Pooled, since a busy store frees one of these by packing for each one that it creates.
template <crdt::delta_crdt T>
class typed_object final : public unpacked_object, public net::detail::pooled {
public:
    using unpacked_object::unpacked_object;

    ~typed_object() override { clear_pending(); }

    [[nodiscard]] static unpacked_object* create(const object_type& type, std::string_view key) {
        return new typed_object(type, key);
    }

    /// Precondition: the object's state is a T.
    [[nodiscard]] static const typed_object& from(const stored_object& object) noexcept {
        PHOENIX_ASSERT(!object.is_packed(), "an object is unpacked before its state is read");
        return static_cast<const typed_object&>(object);
    }

    [[nodiscard]] std::size_t block_bytes() const noexcept override { return sizeof(*this); }

    [[nodiscard]] bool has_pending_delta() const noexcept override { return pending_ != nullptr; }

    void read_packed(std::span<const std::byte> state) override {
        crdt::detail::assign_in_place(state_, [&] { return crdt::decode<T>(state); });
    }

    [[nodiscard]] const T& state() const noexcept { return state_; }

    /// Only for changes that the store records itself.
    [[nodiscard]] T& unrecorded_state() noexcept { return state_; }

    /// True if the pending delta is not bottom.
    [[nodiscard]] bool has_delta() const { return pending_ != nullptr && !crdt::is_bottom(pending_->state); }

    /// The same for an object in either form.
    [[nodiscard]] static bool has_delta(const stored_object& object) {
        return object.is_packed() ? object.is_pending()
                                  : object.has_plain_change() || from(object).has_delta();
    }

    /// Calls `change(state, pending)`, which changes the state and joins the effect into `pending`. If `change` throws,
    /// other nodes get whatever `pending` contains by then. If `effect` is not null, also adds the change to `effect`.
    template <class Change>
    void change(Change&& change, object_delta* effect) {
        pending_state* earlier = nullptr;
        if (effect != nullptr) [[unlikely]] {
            // Starts with an empty pending delta, to collect the effect of this change alone.
            earlier = std::exchange(pending_, nullptr);
        }
        try {
            std::forward<Change>(change)(state_, pending());
        } catch (...) {
            if (effect != nullptr) {
                erased().add_effect(earlier, *effect);
            }
            throw;
        }
        if (effect != nullptr) [[unlikely]] {
            erased().add_effect(earlier, *effect);
        }
    }

    bool join_plain([[maybe_unused]] std::span<const std::byte> delta) override {
        if constexpr (crdt::detail::has_plain_form<T>) {
            typename T::plain_form plain;
            return crdt::detail::read_plain(delta, plain) && state_.join_plain(plain);
        }
        return false;
    }

    void join(std::span<const std::byte> delta, object_delta* effect) override {
        if (effect == nullptr && changed() == 0) {
            // The object is new, so the delta is its state.
            read_packed(delta);
        } else {
            join_state(crdt::decode<T>(delta), effect);
        }
    }

    bool join_if_new(const crdt::byte_source& state, object_delta* effect) override {
        T theirs = crdt::decode<T>(state);
        if (theirs.leq(state_)) {
            return false;
        }
        join_state(std::move(theirs), effect);
        return true;
    }

    [[nodiscard, gnu::cold]] bool contains(const stored_object& other) const override {
        return from(other).state_.leq(state_);
    }

    [[gnu::cold]] void absorb(unpacked_object& other, object_delta* effect) override {
        T& theirs = static_cast<typed_object&>(other).state_;
        constexpr crdt::slice_purpose purpose = crdt::slice_purpose::transfer;
        if (effect != nullptr) {
            join_state(std::move(theirs), effect);
        } else if (crdt::sliceable<T> && other.is_large(purpose) && !is_large(purpose)) {
            theirs.join(state_);
            state_ = std::move(theirs);
        } else {
            state_.join(theirs);
        }
    }

    [[gnu::cold]] void restore(unpacked_object& copy) override {
        T& restored = static_cast<typed_object&>(copy).state_;
        if (pending_ != nullptr) {
            restored.join(pending_->state);
        }
        state_ = std::move(restored);
    }

    [[gnu::cold]] void compact(std::span<const std::byte> stable) override {
        if constexpr (crdt::compactable<T>) {
            crdt::compact(state_, crdt::decode<T>(stable));
        }
    }

    void compact() override { crdt::compact(state_, state_); }

    bool write_content(crdt::byte_writer& out) const override {
        static const std::vector<std::byte> nothing =
            bytes_of([](crdt::byte_writer& bottom) { write_content_of(T(), bottom); });
        out.clear();
        write_content_of(state_, out);
        const std::size_t size = nothing.size();
        return out.size() != size || (size > 0 && std::memcmp(out.bytes().data(), nothing.data(), size) != 0);
    }

    void write_state(crdt::byte_writer& out) const override { crdt::encode(out, state_); }

    [[nodiscard]] bool is_large(crdt::slice_purpose purpose) const override {
        if constexpr (crdt::sliceable<T>) {
            return state_.is_large(purpose);
        }
        return false;
    }

    [[nodiscard, gnu::cold]] std::unique_ptr<unpacked_object>
    slice(crdt::slice_cursor& cursor) const override {
        if constexpr (crdt::sliceable<T>) {
            std::unique_ptr<unpacked_object> made = create_empty();
            static_cast<typed_object&>(*made).state_ = state_.slice(cursor);
            return made;
        }
        return unpacked_object::slice(cursor);
    }

    [[gnu::cold]] bool write_digest(std::uint64_t seed, crdt::byte_writer& out) const override {
        if constexpr (has_digests<T>) {
            crdt::encode_digest(out, state_, seed);
        }
        return has_digests<T>;
    }

    [[gnu::cold]] bool write_delta_since(std::span<const std::byte> digest,
                                         crdt::byte_writer& out) const override {
        if constexpr (has_digests<T>) {
            crdt::encode_delta_since(out, state_, digest);
        }
        return has_digests<T>;
    }

    void write_pending(crdt::byte_writer& out) const override {
        if (pending_ != nullptr) {
            crdt::encode(out, pending_->state);
        } else {
            write_bottom(out);
        }
    }

    void clear_pending() noexcept override { delete std::exchange(pending_, nullptr); }

    [[gnu::cold]] void publish(const stored_object& part) override { pending().join(from(part).state_); }

    [[gnu::cold]] void add_effect(pending_delta* earlier, object_delta& effect) override {
        const crdt::detail::owner<pending_state> latest(
            std::exchange(pending_, static_cast<pending_state*>(earlier)));
        if (latest != nullptr) {
            add_delta(latest->state, &effect);
        }
    }

    void restart([[maybe_unused]] const crdt::replica_id& here, [[maybe_unused]] std::uint64_t now) override {
        if constexpr (requires { state_.restart(here, now, state_); }) {
            state_.restart(here, now, pending_->state);
        }
    }

    [[gnu::cold]] bool settle_restarts([[maybe_unused]] const crdt::replica_id& here,
                                       [[maybe_unused]] std::uint64_t time,
                                       [[maybe_unused]] object_delta* effect) override {
        if constexpr (requires { state_.settle_restarts(here, time); }) {
            return add_pending(state_.settle_restarts(here, time), effect);
        }
        return false;
    }

    [[nodiscard]] bool has_restarts() const noexcept override {
        if constexpr (requires { state_.has_restarts(); }) {
            return state_.has_restarts();
        }
        return false;
    }

    [[nodiscard, gnu::cold]] std::unique_ptr<unpacked_object> without_restarts() const override {
        std::unique_ptr<unpacked_object> made = create_empty();
        T& visible = static_cast<typed_object&>(*made).state_;
        if constexpr (requires { state_.without_restarts(); }) {
            visible = state_.without_restarts();
        } else {
            visible.join(state_);
        }
        return made;
    }

    void expire_at([[maybe_unused]] const crdt::replica_id& here, [[maybe_unused]] std::uint64_t time,
                   [[maybe_unused]] object_delta* effect) override {
        if constexpr (expirable<T>) {
            T& delta = pending(); // allocates before the state changes
            if constexpr (requires { state_.renew(here, time, delta); }) {
                if (effect == nullptr) {
                    return state_.renew(here, time, delta);
                }
            }
            add_delta(state_.expire_at(here, time), effect);
        }
    }

    void renew([[maybe_unused]] const crdt::replica_id& here, [[maybe_unused]] std::uint64_t time,
               [[maybe_unused]] crdt::detail::plain_deadlines& delta) override {
        if constexpr (plain_register_state<T>) {
            state_.renew(here, time, delta);
        }
    }

    void write_payload([[maybe_unused]] crdt::byte_writer& out) const override {
        if constexpr (plain_register_state<T>) {
            state_.value().store().write_payload(out);
        }
    }

    [[nodiscard]] bool shows_nothing() const noexcept override {
        if constexpr (crdt::removable<T>) {
            return state_.is_removed();
        } else if constexpr (requires { state_.is_bottom(); }) {
            return state_.is_bottom();
        }
        return false;
    }

    [[nodiscard]] bool has_garbage() const override {
        if constexpr (crdt::collectable<T>) {
            return state_.has_garbage();
        }
        return false;
    }

    [[gnu::cold]] bool collect(const crdt::byte_source& stable, const crdt::replica_id& here,
                               object_delta* effect) override {
        if constexpr (crdt::collectable<T>) {
            with_state(stable,
                       [&](const T& earlier) { add_pending(crdt::collect(state_, earlier, here), effect); });
        }
        return crdt::is_bottom(state_);
    }

    [[gnu::cold]] bool forget(const crdt::byte_source& earlier, const crdt::dot_vector& watermark) override {
        if constexpr (crdt::forgets_alone<T>) {
            with_state(earlier, [&](const T& state) { state_.forget(state, watermark); });
        }
        return crdt::is_bottom(state_);
    }

    [[nodiscard, gnu::cold]] std::unique_ptr<unpacked_object>
    forgotten(const crdt::dot_vector& watermark, const stored_object* other) const override {
        std::unique_ptr<unpacked_object> made;
        if constexpr (crdt::watermarked<T>) {
            T gone = other != nullptr ? state_.forgotten(watermark, from(*other).state_)
                                      : state_.forgotten(watermark);
            if (!crdt::is_bottom(gone)) {
                made = create_empty();
                static_cast<typed_object&>(*made).state_ = std::move(gone);
            }
        }
        return made;
    }

    [[gnu::cold]] bool tidy(const crdt::replica_id& here, object_delta* effect) override {
        if constexpr (crdt::tidyable<T>) {
            return add_pending(state_.tidy(here), effect);
        }
        return false;
    }

    [[gnu::cold]] bool fold(const crdt::replica_id& here, const crdt::dot_vector& ended,
                            object_delta* effect) override {
        if constexpr (crdt::foldable<T>) {
            return add_pending(state_.fold(here, ended), effect);
        }
        return false;
    }

    void find_rights([[maybe_unused]] std::vector<crdt::held_rights>& found) const override {
        if constexpr (crdt::keeps_rights<T>) {
            state_.find_rights(found);
        }
    }

    [[gnu::cold]] bool take_over(const crdt::replica_id& here, const crdt::replica_id& ended,
                                 object_delta* effect) override {
        if constexpr (crdt::keeps_rights<T>) {
            return add_pending(state_.take_over(here, ended), effect);
        }
        return false;
    }

    [[gnu::cold]] bool give_rights(const crdt::replica_id& here, const crdt::held_rights& gift,
                                   object_delta* effect) override {
        if constexpr (gives_rights<T>) {
            return add_pending(state_.transfer(here, gift.holder, static_cast<std::int64_t>(gift.amount)),
                               effect);
        }
        return false;
    }

    [[gnu::cold]] void remove_all(const crdt::replica_id& here, object_delta* effect) override {
        if constexpr (crdt::removable<T>) {
            (void)pending(); // allocates before the state changes
            add_delta(state_.remove_all(here), effect);
        }
    }

    [[nodiscard]] std::unique_ptr<unpacked_object> clone() const override {
        std::unique_ptr<unpacked_object> made;
        if (pending_ == nullptr) {
            made = create_empty();
            static_cast<typed_object&>(*made).state_.join(state_);
        }
        return made;
    }

    [[nodiscard]] const crdt::detail::deadlines* deadlines() const noexcept override {
        if constexpr (requires {
                          { state_.deadlines() } -> std::same_as<const crdt::detail::deadlines&>;
                      }) {
            return &state_.deadlines();
        }
        return nullptr;
    }

    [[nodiscard]] std::uint64_t deadline() const override {
        if constexpr (expirable<T>) {
            return state_.deadline();
        }
        return std::numeric_limits<std::uint64_t>::max();
    }

    [[nodiscard, gnu::cold]] std::size_t heap_bytes(crdt::heap_meter meter) const override {
        return meter(state_);
    }

    [[nodiscard]] bool is_expired(std::uint64_t cluster_time) const override {
        if constexpr (requires { state_.is_expired(cluster_time); }) {
            return state_.is_expired(cluster_time);
        }
        return deadline() <= cluster_time;
    }

private:
    struct pending_state;

    /// A call through the base class does not instantiate the function that overrides it.
    [[nodiscard]] unpacked_object& erased() noexcept { return *this; }

    [[gnu::noinline]] static void write_content_of(const T& state, crdt::byte_writer& out) {
        crdt::write_content(out, state);
    }

    [[gnu::cold]] static void write_bottom(crdt::byte_writer& out) { crdt::encode(out, T()); }

    /// Calls `use` with the decoded state, or with the current state if `encoded` is empty.
    template <class Use>
    auto with_state(const crdt::byte_source& encoded, Use&& use) {
        return encoded.empty() ? use(state_) : use(crdt::decode<T>(encoded));
    }

    /// Returns false if the delta is bottom.
    bool add_pending(const T& delta, object_delta* effect) {
        if (crdt::is_bottom(delta)) {
            return false;
        }
        add_delta(delta, effect);
        return true;
    }

    [[gnu::noinline]] void add_delta(const T& delta, object_delta* effect) {
        // The pending delta comes first, so that other nodes get the change even if updating `effect` throws.
        pending().join(delta);
        if (effect != nullptr) {
            static_cast<typed_delta<T>*>(effect)->delta.join(delta);
        }
    }

    void join_state(T&& theirs, object_delta* effect) {
        if (effect == nullptr && changed() == 0) {
            state_ = std::move(theirs); // the object is new
        } else if (effect == nullptr) {
            state_.join(theirs);
        } else {
            static_cast<typed_delta<T>*>(effect)->delta.join(crdt::delta_and_merge(state_, theirs));
        }
    }

    [[nodiscard]] T& pending() {
        if (pending_ == nullptr) {
            pending_ = new pending_state();
        }
        return pending_->state;
    }

    struct pending_state : pending_delta {
        pending_state() : state() {}

        T state;
    };

    /// Owned; null if nothing is pending. Declared first to be near the base class's members, which every change also reads.
    pending_state* pending_ = nullptr;
    T state_;
};

/// The state of an object in either form, for work that visits many objects and should leave them packed. Valid until
/// the object changes or the turn of the loop ends.
template <crdt::delta_crdt T>
class state_view {
public:
    /// Precondition: the object's state is a T.
    explicit state_view(const stored_object& object)
        : decoded_(object.is_packed() ? object.clone() : nullptr),
          state_(&typed_object<T>::from(decoded_ != nullptr ? *decoded_ : object).state()) {}

    [[nodiscard]] const T& operator*() const noexcept { return *state_; }

    [[nodiscard]] const T* operator->() const noexcept { return state_; }

private:
    std::unique_ptr<const unpacked_object> decoded_;
    const T* state_;
};

} // namespace phoenix::replication
