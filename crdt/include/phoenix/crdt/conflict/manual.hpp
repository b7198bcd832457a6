// A queue of conflicts that a person or a program decides.
//
//   manual_queue<std::string> waiting;
//   resolve(about, manual(waiting));                                 // unresolved, "queued as number 1 ..."
//   for (const auto& each : waiting) { show(each.ticket, each.about.siblings); }
//   const auto found = waiting.resolve(ticket, "Tea", "ann");        // apply it like any other resolution
//
// The queue holds at most one conflict per object. If a conflict is queued again with different siblings (concurrent
// values), it gets a new ticket, and a decision with the old ticket is refused.
//
// A manual decision is stored like an ordinary write. So if two people decide differently at the same time, they cause
// another conflict. A decision replaces the whole object, so conflicts about single keys of a map are not queued. The
// queue must outlive the strategies that manual() returned for it. The queue is not thread-safe.
#pragma once

#include <phoenix/crdt/conflict/strategy.hpp>
#include <phoenix/crdt/error.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <ranges>
#include <string>
#include <utility>

namespace phoenix::crdt::conflict {

/// Identifies a conflict (`number`) and its set of siblings (`revision`).
struct manual_ticket {
    std::uint64_t number = 0;
    std::uint64_t revision = 0;

    friend auto operator<=>(const manual_ticket&, const manual_ticket&) = default;
};

struct manual_options {
    /// Maximum number of conflicts in the queue; 1 to 1'000'000.
    std::size_t capacity = 10'000;

    /// Throws errc::invalid_operation if a field is invalid. The message names the field.
    void validate() const;
};

template <byte_value Value>
class manual_queue {
public:
    struct entry {
        manual_ticket ticket;
        context<Value> about;
    };

    explicit manual_queue(const manual_options& options = {}) : options_(options) { options_.validate(); }

    // Not copyable, because strategies hold a reference to the queue.
    manual_queue(const manual_queue&) = delete;
    manual_queue& operator=(const manual_queue&) = delete;

    /// Adds a conflict, or updates the queued conflict about the same object. Throws errc::limit_exceeded if the queue
    /// is full.
    manual_ticket raise(const context<Value>& about) {
        const auto known = by_object_.find(about.object);
        if (known != by_object_.end()) {
            entry& old = entries_.at(known->second);
            if (!(old.about.siblings == about.siblings) || old.about.replaces != about.replaces) {
                ++old.ticket.revision;
            }
            old.about = about;
            return old.ticket;
        }
        if (entries_.size() >= options_.capacity) {
            throw_error(errc::limit_exceeded,
                        "expected at most " + std::to_string(options_.capacity) +
                            " conflicts in the manual queue, found one more: resolve some");
        }
        const std::uint64_t number = next_number_++;
        const auto added = entries_.emplace(number, entry{{number, 1}, about}).first;
        try {
            by_object_.emplace(about.object, number);
        } catch (...) {
            entries_.erase(added);
            throw;
        }
        return {number, 1};
    }

    /// Removes the conflict and returns `value` as the decision of `who`. The result is unresolved if the conflict is
    /// not in the queue, or if it has changed since the ticket was issued. A changed conflict stays in the queue.
    [[nodiscard]] outcome<resolution<Value>> resolve(const manual_ticket& ticket, Value value,
                                                     const std::string& who) {
        using made = outcome<resolution<Value>>;
        const auto found = entries_.find(ticket.number);
        if (found == entries_.end()) {
            return made::unresolved("expected conflict " + std::to_string(ticket.number) +
                                    " in the queue, found none: it was resolved or withdrawn");
        }
        const entry& at = found->second;
        if (at.ticket.revision != ticket.revision) {
            return made::unresolved("expected revision " + std::to_string(at.ticket.revision) +
                                    " of conflict " + std::to_string(ticket.number) + ", found " +
                                    std::to_string(ticket.revision) +
                                    ": the siblings have changed, inspect the conflict again");
        }
        const context<Value>& about = at.about;
        resolution<Value> decision{.value = std::move(value),
                                   .supersedes =
                                       about.replaces.empty() ? about.siblings.dots() : about.replaces,
                                   .decided_by = who,
                                   .why = "decided by hand",
                                   .stands_for = {},
                                   .ancestor = {}};
        erase(found);
        return made::resolved(std::move(decision), "decided by " + who);
    }

    /// Removes the conflict about `object`, for example if another replica resolved it. Returns false if there is none.
    bool withdraw(const std::string& object) {
        const auto known = by_object_.find(object);
        if (known == by_object_.end()) {
            return false;
        }
        erase(entries_.find(known->second));
        return true;
    }

    /// Returns null if there is no conflict about `object`. The pointer is valid until the queue changes.
    [[nodiscard]] const entry* find(const std::string& object) const {
        const auto known = by_object_.find(object);
        return known != by_object_.end() ? &entries_.at(known->second) : nullptr;
    }

    [[nodiscard]] std::size_t unresolved_count() const noexcept { return entries_.size(); }

    /// Iterates from the oldest conflict to the newest. Valid until the queue changes.
    [[nodiscard]] auto begin() const { return std::views::values(entries_).begin(); }

    [[nodiscard]] auto end() const { return std::views::values(entries_).end(); }

private:
    void erase(typename std::map<std::uint64_t, entry>::iterator which) {
        by_object_.erase(which->second.about.object);
        entries_.erase(which);
    }

    manual_options options_;
    std::uint64_t next_number_ = 1;
    std::map<std::uint64_t, entry> entries_;
    std::map<std::string, std::uint64_t> by_object_;
};

inline void manual_options::validate() const {
    if (capacity < 1 || capacity > 1'000'000) {
        throw_error(errc::invalid_operation,
                    "manual_options: expected capacity of 1 to 1000000, found " + std::to_string(capacity));
    }
}

template <byte_value Value>
[[nodiscard]] strategy<Value> manual(manual_queue<Value>& queue) {
    return {"manual", [&queue](const context<Value>& about) {
                if (about.is_part) {
                    return outcome<Value>::unresolved("expected a conflict about a whole object, found one "
                                                      "about a part: use `manual` for the object");
                }
                const manual_ticket ticket = queue.raise(about);
                return outcome<Value>::unresolved("queued as number " + std::to_string(ticket.number) +
                                                  " for a decision by hand");
            }};
}

} // namespace phoenix::crdt::conflict
