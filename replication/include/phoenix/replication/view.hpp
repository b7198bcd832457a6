// Views let any thread read replicated state, without a lock or a system call.
//
//   const view<map<std::string, bool>> flags = thread.view_of<map<std::string, bool>>("flags");
//   const prefix_view<counter> hits = thread.view_of_prefix<counter>("hits:");
//   // on any thread:
//   if (flags->contains("dark") && hits->get("hits:ann").value() < 100) { ... }
//   const auto pinned = flags.read();                  // several reads of one state
//   for (const auto& [name, is_on] : *pinned) { ... }
//
// A view's -> returns only copies. Pointers, references and iterators come only from a pin that has a name.
//
// A view shows a state that its node has had, usually less than a millisecond ago, and never returns to an earlier one.
// Expired objects read as empty from their deadline on. Copies of a view are cheap, and share its data. A view may
// outlive its node, and keeps the last state after a stop. If the node has failed, a read throws errc::stopping with
// the cause. In a forked child, it throws net::errc::loop_after_fork.
//
// A view has two copies, which share their small objects. Readers use one, while a background thread updates the other.
// A reader that keeps its pin for long makes that thread build a further copy, but holds up neither the node, nor other
// readers, nor other views.
// Sources: P. Ramalhete, A. Correia, Left-Right (2015); M. Michael, Hazard Pointers (2004).
#pragma once

#include <phoenix/crdt/detail/hash_index.hpp>
#include <phoenix/crdt/detail/key_hash.hpp>
#include <phoenix/crdt/memory.hpp>
#include <phoenix/net/detail/fork_mark.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/replication/detail/store/object_patch.hpp>
#include <phoenix/replication/result.hpp>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <ranges>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::replication {

class node;

// A reader announces the copy that it uses in a hazard pointer. The publisher changes only copies that are neither
// current nor announced. Libraries for deferred reclamation do not fit here: the publisher needs a particular copy back
// within microseconds, and must not wait for the readers of other copies.
namespace detail {

/// Data that different threads write is this far apart. Processors fetch cache lines of 64 bytes in pairs.
inline constexpr std::size_t false_sharing_bytes = 128;

[[nodiscard]] std::uint64_t assign_thread_number() noexcept;

/// Returns a number above 0 that no other thread of the process has had. Consecutive threads get consecutive numbers.
[[nodiscard]] inline std::uint64_t thread_number() noexcept {
    constinit thread_local std::uint64_t number = 0;
    if (number == 0) [[unlikely]] {
        number = assign_thread_number();
    }
    return number;
}

/// One copy of the data of a view.
struct view_copy {
    view_copy() = default;
    view_copy(const view_copy&) = delete;
    view_copy& operator=(const view_copy&) = delete;
    virtual ~view_copy() = default;

    [[nodiscard]] virtual std::unique_ptr<view_copy> clone() const = 0;
    virtual void apply(const object_patch& patch) = 0;

    /// Like apply(), for a patch that the copy `newer` has already. The state is valid again only once this copy has
    /// repeated all patches of `newer`.
    virtual void repeat(const object_patch& patch, const view_copy& /*newer*/) { apply(patch); }

    /// Estimates the memory of this many equal copies.
    [[nodiscard]] virtual std::size_t bytes(std::size_t copies) const = 0;

    /// For a single object: its value, and the result of end_of().
    const void* value = nullptr;
    std::uint64_t end = 0;
};

/// Hazard pointers for any number of threads, which need not register. Thread-safe.
class hazard_table {
public:
    using slot = std::atomic<const view_copy*>;

    hazard_table() = default;
    hazard_table(const hazard_table&) = delete;
    hazard_table& operator=(const hazard_table&) = delete;

    ~hazard_table() { delete overflow_.load(); }

    /// Stores `copy` in a free slot. Storing null frees the slot again.
    [[nodiscard]] slot& claim(const view_copy* copy) {
        slot& first = lines_[thread_number() % lines_.size()].slots[0];
        const view_copy* expected = nullptr;
        return first.compare_exchange_strong(expected, copy) ? first : claim_any(copy);
    }

    /// Appends the copies in all slots.
    void collect(std::vector<const view_copy*>& announced) const;

private:
    struct alignas(false_sharing_bytes) line {
        std::array<slot, 4> slots{};
    };

    [[nodiscard]] slot& claim_any(const view_copy* copy);

    std::array<line, 64> lines_;
    std::atomic<hazard_table*> overflow_{nullptr};
};

/// The part that all views of a node have in common.
struct view_domain {
    hazard_table hazards;
    /// The cluster time minus the machine's steady time, in microseconds and modulo 2^64.
    alignas(false_sharing_bytes) std::atomic<std::uint64_t> clock_offset{0};
    net::detail::fork_mark mark;
    /// The exception of node::run(). Other threads may read it once `has_failed` is set.
    std::exception_ptr failure;
    std::atomic<bool> has_failed{false};

    /// Returns the answer to work that the node can no longer do.
    [[nodiscard]] result<> refusal() const;
};

struct view_state {
    /// Returns the cluster time.
    [[nodiscard]] std::uint64_t now() const noexcept;

    /// Returns the table for readers. Throws in a forked child and after a failure, since nothing updates the view
    /// then.
    [[nodiscard]] hazard_table& hazards() const {
        if (!domain->mark.is_set() || domain->has_failed) [[unlikely]] {
            domain->refusal().throw_if_failed();
        }
        return domain->hazards;
    }

    std::shared_ptr<view_domain> domain;
    /// Never null once readers have the view.
    std::atomic<const view_copy*> current{nullptr};
};

/// Protects the copy that was current at its construction.
class pin {
public:
    // Each side stores and then loads, in sequentially consistent order. So either the publisher sees the slot, or this
    // thread sees that the copy is no longer current.
    explicit pin(const view_state& state)
        : copy_(state.current.load(std::memory_order_relaxed)), slot_(&state.hazards().claim(copy_)) {
        for (const view_copy* latest = state.current.load(); latest != copy_; latest = state.current.load()) {
            copy_ = latest;
            slot_->store(copy_);
        }
    }

    pin(pin&& other) noexcept : copy_(other.copy_), slot_(std::exchange(other.slot_, nullptr)) {}

    pin& operator=(pin other) noexcept {
        std::swap(copy_, other.copy_);
        std::swap(slot_, other.slot_);
        return *this;
    }

    ~pin() {
        if (slot_ != nullptr) {
            slot_->store(nullptr, std::memory_order_release);
        }
    }

    [[nodiscard]] const view_copy& operator*() const noexcept { return *copy_; }

    [[nodiscard]] const view_copy* operator->() const noexcept { return copy_; }

private:
    const view_copy* copy_;
    hazard_table::slot* slot_;
};

/// Takes the data of one view on the node's thread: first a copy, then patches. Readers see nothing of it before
/// complete(), and from then on the state at the end of each round of the change_feed. So the patches that one callback
/// adds appear together. After a further begin(), readers keep their state until the next complete().
class view_sink {
public:
    virtual ~view_sink() = default;

    virtual void begin(std::unique_ptr<view_copy> first) = 0;
    virtual void add(shared_patch patch) = 0;
    virtual void complete() = 0;

    /// Discards this round's patches, ignores further ones, and logs `reason`. The source is called again soon.
    virtual void restart(const std::string& reason) = 0;
};

/// Feeds a sink until the subscription ends. Called on the node's thread, and again if the view must start anew.
using view_source = std::function<subscription(node&, change_feed&, view_sink&)>;

/// Feeds an empty copy with one of the node's objects, and completes it. A large object takes one round for each slice.
[[nodiscard]] subscription feed_object(node& owner, change_feed& changes, view_sink& sink,
                                       follow_request request);

// --- Plain values in place of states. Each patch replaces or erases one.

template <class Value>
struct plain_state {
    Value value = Value();
    bool exists = false;

    [[nodiscard]] std::size_t heap_bytes(crdt::heap_meter meter) const { return meter(value); }
};

template <class Value>
struct plain_delta final : object_delta {
    plain_state<Value> state;
};

template <class Value>
void apply_patch(plain_state<Value>& copy, const object_patch& patch) {
    copy = static_cast<const plain_delta<Value>&>(*patch.delta).state;
}

template <class Value>
[[nodiscard]] const Value& value_in(const plain_state<Value>& state) noexcept {
    return state.value;
}

template <class Value>
[[nodiscard]] std::uint64_t end_of(const plain_state<Value>& state) noexcept {
    return state.exists ? no_expiry : 0;
}

/// Calls change(put), for a copy of plain_state<Value>. put(key, value) sets a value, and put(key, std::nullopt) erases
/// it. Readers see all of these changes or none: an exception restarts the view.
template <class Value, class Change>
void put_values(view_sink& sink, Change change) {
    try {
        change([&sink](std::string key, std::optional<Value> value) {
            auto delta = std::make_unique<plain_delta<Value>>();
            if (value) {
                delta->state = {*std::move(value), true};
            }
            sink.add(std::make_shared<object_patch>(
                object_patch{std::move(key), std::move(delta), true, {}, 0, 0}));
        });
    } catch (...) {
        sink.restart(net::message_of(std::current_exception()));
    }
}

/// Gives advice for a read whose result would refer to a state that is no longer pinned.
template <class T>
void refuse_without_pin() noexcept {
    static_assert(false, "this result would outlive the state that it refers to: write "
                         "`const auto state = view.read();` first, and read from `state`");
}

} // namespace detail

/// One state of a viewed object, which stays unchanged as long as this object exists. It may be moved to another
/// thread. If it outlives both its view and the node_thread, the view's memory is never freed.
template <class Value>
class pinned {
public:
    explicit pinned(const detail::view_state& state)
        : pin_(state),
          exists_(pin_->end == detail::no_expiry || (pin_->end != 0 && state.now() < pin_->end)) {}

    /// False if the object was never written, was removed or has expired. Its value is then empty.
    [[nodiscard]] bool exists() const noexcept { return exists_; }

    [[nodiscard]] const Value* operator->() const& {
        return exists_ ? static_cast<const Value*>(pin_->value) : &detail::empty_value<Value>();
    }

    [[nodiscard]] const Value& operator*() const& { return *operator->(); }

    // The result could outlive a temporary pin, as in `for (auto& each : *view.read())`.
    const Value* operator->() const&& {
        detail::refuse_without_pin<pinned>();
        return nullptr;
    }

    const Value& operator*() const&& { return *std::move(*this).operator->(); }

private:
    detail::pin pin_;
    bool exists_;
};

namespace detail {

template <class T>
class object_copy final : public view_copy {
public:
    explicit object_copy(T state) : state_(std::move(state)) { expose(); }

    [[nodiscard]] std::unique_ptr<view_copy> clone() const override {
        return std::make_unique<object_copy>(state_);
    }

    void apply(const object_patch& patch) override {
        apply_patch(state_, patch);
        expose();
    }

    [[nodiscard]] std::size_t bytes(std::size_t copies) const override {
        return copies * (sizeof(*this) + crdt::heap_meter()(state_));
    }

private:
    void expose() {
        value = &value_in(state_);
        end = end_of(state_);
    }

    T state_;
};

/// An index of entries. The copies of a view share an entry until it changes. Then a small one is copied, and the other
/// copies adopt the result. Each keeps a large one for itself, so that a change costs in proportion to its delta.
template <class T>
class prefix_copy final : public view_copy {
public:
    struct entry {
        [[nodiscard]] std::uint64_t end() const { return end_of(state); }

        std::string key;
        /// The number of copies with this entry; it is immutable while there are several. Not atomic, since readers
        /// never use it, and one thread at a time updates a view.
        std::uint32_t owners = 0;
        bool is_large = false;
        T state = T();
    };

    ~prefix_copy() override { entries_.for_each(&release); }

    /// Returns null if the key is absent.
    [[nodiscard]] entry* find(std::string_view key) const {
        entry* const* const found = entries_.find(crdt::detail::hash_text(key),
                                                  [key](const entry* each) { return each->key == key; });
        return found != nullptr ? *found : nullptr;
    }

    [[nodiscard]] const crdt::detail::hash_index<entry*>& entries() const noexcept { return entries_; }

    [[nodiscard]] std::unique_ptr<view_copy> clone() const override {
        auto copy = std::make_unique<prefix_copy>();
        // A failed assignment could leave entries that the destructor must not release.
        copy->entries_ = crdt::detail::hash_index<entry*>(entries_);
        entries_.for_each([](entry* each) { ++each->owners; });
        return copy;
    }

    void apply(const object_patch& patch) override {
        entry* changed = find(patch.key);
        if (changed == nullptr || changed->owners > 1 || patch.is_replacement) {
            auto own = std::make_unique<entry>();
            own->key = patch.key;
            if (changed != nullptr && !patch.is_replacement) {
                own->state = changed->state;
            }
            assign(patch.key, own.get());
            changed = own.release();
        }
        apply_patch(changed->state, patch);
        bool is_gone = changed->end() == 0;
        if constexpr (crdt::lattice<T>) {
            // A large state is not measured again, since that may encode all of it.
            changed->is_large = changed->is_large || crdt::heap_meter()(changed->state) > shared_bytes_max;
            is_gone = is_gone && crdt::is_bottom(changed->state);
        }
        if (is_gone) {
            assign(patch.key, nullptr);
        }
    }

    void repeat(const object_patch& patch, const view_copy& newer) override {
        if (entry* const latest = static_cast<const prefix_copy&>(newer).find(patch.key);
            latest != nullptr && latest->is_large) {
            apply(patch);
        } else {
            assign(patch.key, latest);
        }
    }

    [[nodiscard]] std::size_t bytes(std::size_t copies) const override {
        // A slot of the index, and its part of the empty ones.
        constexpr std::size_t index_bytes = 3 * sizeof(entry*);
        const crdt::heap_meter meter;
        const std::size_t stride = entries_.size() / meter.samples + 1;
        std::size_t seen = 0;
        std::size_t sum = 0;
        std::size_t largest = 0;
        entries_.for_each([&](const entry* each) {
            if (seen++ % stride == 0) {
                const std::size_t one =
                    crdt::heap_meter::block(sizeof(entry)) + meter(each->key) + meter(each->state);
                sum += each->is_large ? copies * one : one;
                largest = std::max(largest, each->is_large ? copies * one : 0);
            }
        });
        // As in heap_meter::extrapolate(), a single huge entry must not pass for thousands.
        return stride * (sum - largest) + largest + copies * entries_.size() * index_bytes;
    }

private:
    static constexpr std::size_t shared_bytes_max = 2048;

    static void release(entry* held) noexcept {
        if (--held->owners == 0) {
            delete held;
        }
    }

    /// Erases the key if `next` is null. After an exception, `next` has no new owner.
    void assign(std::string_view key, entry* next) {
        entry* const previous = find(key);
        if (previous == next) {
            return;
        }
        const std::uint64_t hash = crdt::detail::hash_text(key);
        if (previous != nullptr) {
            entries_.erase(hash, previous);
            release(previous);
        } else {
            entries_.make_room();
        }
        if (next != nullptr) {
            entries_.insert(hash, next);
            ++next->owners;
        } else {
            entries_.shrink();
        }
    }

    crdt::detail::hash_index<entry*> entries_;
};

} // namespace detail

/// Like `pinned`, for the objects under a prefix, or the values of a table, at one moment. Keys include the prefix.
/// Pointers and references are valid as long as this object. Use it on one thread at a time.
template <class T>
class pinned_objects {
public:
    using value_type = detail::visible_type<T>;

    explicit pinned_objects(const detail::view_state& state) : pin_(state), state_(&state) {}

    /// Returns null if the object was never written, was removed or has expired.
    [[nodiscard]] const value_type* find(std::string_view key) const& {
        const auto* const found = objects().find(key);
        return found != nullptr && exists(found->end()) ? &detail::value_in(found->state) : nullptr;
    }

    /// Like find(), but returns the empty value instead of null.
    [[nodiscard]] const value_type& get(std::string_view key) const& {
        const value_type* const found = find(key);
        return found != nullptr ? *found : detail::empty_value<value_type>();
    }

    // These results could outlive a temporary pin.
    const value_type* find(std::string_view /*key*/) const&& {
        detail::refuse_without_pin<pinned_objects>();
        return nullptr;
    }

    const value_type& get(std::string_view key) const&& { return *std::move(*this).find(key); }

    /// Calls visit(key, value) for each object, in arbitrary order.
    template <class Visit>
    void for_each(Visit visit) const {
        objects().entries().for_each([&](const auto* each) {
            if (exists(each->end())) {
                visit(each->key, detail::value_in(each->state));
            }
        });
    }

    /// The number of values of a table_view. Objects may expire at any time, so count those with for_each().
    [[nodiscard]] std::size_t size() const noexcept
        requires(!crdt::lattice<T>)
    {
        return objects().entries().size();
    }

private:
    [[nodiscard]] const auto& objects() const noexcept {
        return static_cast<const detail::prefix_copy<stored_type<T>>&>(*pin_);
    }

    [[nodiscard]] bool exists(std::uint64_t end) const noexcept {
        if (now_ == 0 && end != 0 && end != detail::no_expiry) {
            now_ = state_->now();
        }
        return now_ < end;
    }

    detail::pin pin_;
    const detail::view_state* state_;
    /// The one time by which all deadlines are judged; 0 until it is needed.
    mutable std::uint64_t now_ = 0;
};

namespace detail {

/// The usual reads of a value, with copies as results. The compiler shows the name if another member is used.
template <class Pinned, class Value>
class call_read_for_other_members {
public:
    /// `held` protects `read`.
    call_read_for_other_members(Pinned&& held, const Value& read) noexcept
        : pinned_(std::move(held)), value_(&read) {}

    [[nodiscard]] auto value() const { return copy(value_->value()); }

    template <class Fallback>
    [[nodiscard]] auto get_or(const Fallback& fallback) const {
        return copy(value_->get_or(fallback));
    }

    template <class Key>
    [[nodiscard]] bool contains(const Key& key) const {
        return value_->contains(key);
    }

    [[nodiscard]] auto size() const { return value_->size(); }

    [[nodiscard]] bool empty() const { return value_->empty(); }

    /// Copies the whole value.
    operator Value() const { return *value_; } // NOLINT(google-explicit-constructor)

    // These would return pointers or iterators.
    template <class Key>
    auto find(const Key& key) const {
        refuse_without_pin<call_read_for_other_members>();
        return value_->find(key);
    }

    auto get() const { return copy(value_->get()); }

    [[nodiscard]] const call_read_for_other_members* operator->() const noexcept { return this; }

private:
    template <class Result>
    [[nodiscard]] static Result copy(Result result) {
        if constexpr (std::is_pointer_v<Result> || std::ranges::view<Result>) {
            refuse_without_pin<call_read_for_other_members>();
        }
        return result;
    }

    Pinned pinned_;
    const Value* value_;
};

/// The reads of pinned_objects that need no named pin. It serves for one call.
template <class T>
class objects_reader {
public:
    using value_type = typename pinned_objects<T>::value_type;

    explicit objects_reader(pinned_objects<T>&& held) noexcept : pinned_(std::move(held)) {}

    /// Returns a copy of a plain value. An object may be large, so the result takes over the pin instead.
    [[nodiscard]] auto get(std::string_view key) {
        const value_type& found = pinned_.get(key);
        if constexpr (crdt::lattice<T>) {
            return call_read_for_other_members(std::move(pinned_), found);
        } else {
            return found;
        }
    }

    [[nodiscard]] bool contains(std::string_view key) const { return pinned_.find(key) != nullptr; }

    template <class Visit>
    void for_each(Visit visit) const {
        pinned_.for_each(std::move(visit));
    }

    [[nodiscard]] std::size_t size() const noexcept { return pinned_.size(); }

    const value_type* find(std::string_view /*key*/) const {
        refuse_without_pin<objects_reader>();
        return nullptr;
    }

    [[nodiscard]] objects_reader* operator->() noexcept { return this; }

private:
    pinned_objects<T> pinned_;
};

template <class Value>
[[nodiscard]] auto reader_of(pinned<Value>&& held) {
    const Value& value = *held;
    return call_read_for_other_members(std::move(held), value);
}

template <class T>
[[nodiscard]] auto reader_of(pinned_objects<T>&& held) {
    return objects_reader<T>(std::move(held));
}

} // namespace detail

/// A handle from node_thread. Any number of threads may read through the same handle.
template <class Pinned>
class basic_view {
public:
    explicit basic_view(std::shared_ptr<const detail::view_state> state) noexcept
        : state_(std::move(state)) {}

    /// Returns the latest state. Allocates memory only if hundreds of pins exist at once.
    [[nodiscard]] Pinned read() const& { return Pinned(*state_); }

    /// The pin would outlive the view. Give the view a name.
    void read() const&& = delete;

    /// Makes one read of the latest state, and returns a copy of the result. A single object offers value(), get_or(),
    /// contains(), size() and empty(), if its type has them. A prefix or a table offers get(), contains(), for_each()
    /// (a table also size()); get() returns a plain value, or offers the reads of a single object. All else needs read().
    [[nodiscard]] auto operator->() const { return detail::reader_of(Pinned(*state_)); }

private:
    std::shared_ptr<const detail::view_state> state_;
};

template <class T>
using view = basic_view<pinned<detail::visible_type<T>>>;

template <class T>
using prefix_view = basic_view<pinned_objects<T>>;

/// A view of plain values by their keys, such as the entries of a presence room.
template <class Value>
using table_view = prefix_view<detail::plain_state<Value>>;

} // namespace phoenix::replication
