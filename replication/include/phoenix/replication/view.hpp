// Views let any thread read replicated state, without a lock or a system call.
//
//   const view<map<std::string, bool>> flags = thread.view_of<map<std::string, bool>>("flags");
//   const prefix_view<counter> hits = thread.view_of_prefix<counter>("hits:");
//   // on any thread:
//   if (flags->contains("dark") && hits->get("hits:ann").value() < 100) { ... }
//   const auto pinned = flags.read();                  // several reads of one state
//   for (const auto& [name, is_on] : *pinned) { ... }
//
// A view shows a state that its node has had, usually less than a millisecond ago, and never returns to an earlier one.
// Expired objects read as empty from their deadline on. Copies of a view are cheap, and share its data. A view may
// outlive its node, and keeps the last state after a stop. If the node has failed, a read throws errc::stopping with
// the cause. In a forked child, it throws net::errc::loop_after_fork.
//
// A view has two copies of its objects. Readers use one, while a background thread updates the other. A reader that
// keeps its pin for long makes that thread build a further copy, but holds up neither the node nor other readers.
// Sources: P. Ramalhete, A. Correia, Left-Right (2015); M. Michael, Hazard Pointers (2004).
#pragma once

#include <phoenix/crdt/detail/key_hash.hpp>
#include <phoenix/net/detail/fork_mark.hpp>
#include <phoenix/replication/detail/store/object_patch.hpp>
#include <phoenix/replication/result.hpp>

#include <boost/unordered/unordered_flat_map.hpp>

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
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
/// complete(), and from then on the state at the end of each round of the change_feed.
class view_sink {
public:
    virtual ~view_sink() = default;

    virtual void begin(std::unique_ptr<view_copy> first) = 0;
    virtual void add(shared_patch patch) = 0;
    virtual void complete() = 0;
};

/// Feeds a sink until the subscription ends. Called on the node's thread, and again if the view must start anew.
using view_source = std::function<subscription(node&, change_feed&, view_sink&)>;

} // namespace detail

/// One state of a viewed object, which stays unchanged as long as this object exists. It may be moved to another
/// thread, and must not outlive the last copy of its view.
template <class Value>
class pinned {
public:
    explicit pinned(const detail::view_state& state)
        : pin_(state),
          exists_(pin_->end == detail::no_expiry || (pin_->end != 0 && state.now() < pin_->end)) {}

    /// False if the object was never written, was removed or has expired. Its value is then empty.
    [[nodiscard]] bool exists() const noexcept { return exists_; }

    [[nodiscard]] const Value* operator->() const {
        return exists_ ? static_cast<const Value*>(pin_->value) : &detail::empty_value<Value>();
    }

    [[nodiscard]] const Value& operator*() const& { return *operator->(); }

    /// The reference would outlive the pin, as in `for (auto& each : *view.read())`. Give the pin a name.
    void operator*() const&& = delete;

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

private:
    void expose() {
        value = &value_in(state_);
        end = end_of(state_);
    }

    T state_;
};

template <class T>
struct prefix_copy final : view_copy {
    struct entry {
        /// The result of end_of().
        std::uint64_t end = 0;
        T state;
    };

    struct hash : crdt::detail::key_hash<std::string> {
        using is_transparent = void;
    };

    [[nodiscard]] std::unique_ptr<view_copy> clone() const override {
        auto copy = std::make_unique<prefix_copy>();
        copy->objects = objects;
        return copy;
    }

    void apply(const object_patch& patch) override {
        const auto found = objects.try_emplace(patch.key).first;
        entry& changed = found->second;
        apply_patch(changed.state, patch);
        changed.end = end_of(changed.state);
        if (changed.end == 0 && crdt::is_bottom(changed.state)) {
            objects.erase(found);
            if (constexpr std::size_t slots_kept = 1024;
                objects.bucket_count() > slots_kept + 8 * objects.size()) {
                objects.rehash(2 * objects.size());
            }
        }
    }

    boost::unordered_flat_map<std::string, entry, hash, std::equal_to<>> objects;
};

} // namespace detail

/// Like `pinned`, for the objects under a prefix at one moment. Keys include the prefix. Pointers and references are
/// valid as long as this object. Use it on one thread at a time.
template <class T>
class pinned_objects {
public:
    using value_type = detail::visible_type<T>;

    explicit pinned_objects(const detail::view_state& state) : pin_(state), state_(&state) {}

    /// Returns null if the object was never written, was removed or has expired.
    [[nodiscard]] const value_type* find(std::string_view key) const {
        const auto found = objects().find(key);
        return found != objects().end() && exists(found->second.end) ? &detail::value_in(found->second.state)
                                                                     : nullptr;
    }

    /// Like find(), but returns the empty value instead of null.
    [[nodiscard]] const value_type& get(std::string_view key) const {
        const value_type* const found = find(key);
        return found != nullptr ? *found : detail::empty_value<value_type>();
    }

    /// Calls visit(key, value) for each object, in arbitrary order.
    template <class Visit>
    void for_each(Visit visit) const {
        for (const auto& [key, entry] : objects()) {
            if (exists(entry.end)) {
                visit(key, detail::value_in(entry.state));
            }
        }
    }

    [[nodiscard]] const pinned_objects* operator->() const noexcept { return this; }

private:
    [[nodiscard]] const auto& objects() const noexcept {
        return static_cast<const detail::prefix_copy<stored_type<T>>&>(*pin_).objects;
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

    /// Pins the latest state until the end of the expression. Don't keep pointers or references beyond that.
    [[nodiscard]] Pinned operator->() const { return Pinned(*state_); }

private:
    std::shared_ptr<const detail::view_state> state_;
};

template <class T>
using view = basic_view<pinned<detail::visible_type<T>>>;

template <class T>
using prefix_view = basic_view<pinned_objects<T>>;

} // namespace phoenix::replication
