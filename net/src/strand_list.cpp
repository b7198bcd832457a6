// net/phoenix-gdb.py repeats dump() on the memory of a stopped process or a core file. Change both together.
#include <phoenix/net/detail/strand_list.hpp>

#include <phoenix/net/loop.hpp>

#include <atomic>
#include <cstddef>
#include <functional>
#include <map>
#include <string_view>
#include <utility>

// The lists of all loops, for gdb, which misses any loops beyond these. The slots need no mutex, which a forked child
// could inherit in the locked state.
extern "C" {
[[gnu::used]] constinit std::atomic<const void*> phoenix_strand_lists[1024] = {};
}

namespace phoenix::net::detail {

namespace {

void replace_registered_list(const void* from, const void* to) noexcept {
    for (std::atomic<const void*>& slot : phoenix_strand_lists) {
        const void* expected = from;
        if (slot.load() == from && slot.compare_exchange_strong(expected, to)) {
            return;
        }
    }
}

// The functions of the dump are cold. In a unity build, they would otherwise use up g++'s budget for inlining, at the
// expense of the drivers.

/// Extracts the type from a result of signature_with(), and drops the library's namespaces.
[[gnu::cold]] std::string type_in(std::string_view signature) {
    signature.remove_prefix(signature.find("= ") + 2);
    signature.remove_suffix(1);
    std::string type(signature);
    for (const std::string_view prefix : {"phoenix::net::detail::", "phoenix::net::"}) {
        for (std::size_t at = type.find(prefix); at != std::string::npos; at = type.find(prefix, at)) {
            type.erase(at, prefix.size());
        }
    }
    return type;
}

} // namespace

strand_list::strand_list() noexcept {
    // The script has no debug information, so it relies on these layouts.
    constexpr std::size_t word = sizeof(void*);
    static_assert(offsetof(strand, waiting_for_) == 1 * word && offsetof(strand, innermost_) == 2 * word &&
                  offsetof(strand, parent_) == 3 * word && offsetof(strand, next_) == 4 * word &&
                  offsetof(strand, awaits_foreign_) == 6 * word);
    static_assert(
        offsetof(coroutine_record, function) == 1 * word && offsetof(coroutine_record, file) == 2 * word &&
        offsetof(coroutine_record, awaited) == 3 * word && offsetof(coroutine_record, line) == 4 * word);
    replace_registered_list(nullptr, &first_);
}

strand_list::~strand_list() {
    replace_registered_list(&first_, nullptr);
}

void strand_list::add(strand& added, const strand* parent) noexcept {
    PHOENIX_ASSERT(added.link_ == nullptr, "a strand is started once");
    strand*& first = added.owner().strands_.first_;
    added.parent_ = parent;
    added.link_ = &first;
    added.next_ = std::exchange(first, &added);
    if (added.next_ != nullptr) {
        added.next_->link_ = &added.next_;
    }
}

void strand_list::stop_shielded() noexcept {
    // No coroutine resumes here, so the list does not change.
    for (strand* each = first_; each != nullptr; each = each->next_) {
        PHOENIX_ASSERT(*each->link_ == each, "the links of the list of strands match");
        if (each->is_shielded_) {
            each->request_stop();
        }
    }
}

[[gnu::cold]] std::string strand_list::describe(const strand& task) {
    const bool waits = task.waiting_for_ != nullptr || task.awaits_foreign_;
    std::string text = waits ? "awaiting " + type_in(task.innermost_->awaited) + "\n" : "running\n";
    for (const strand* each = &task; each != nullptr; each = each->parent_) {
        for (const coroutine_record* frame = each->innermost_; frame != nullptr; frame = frame->caller) {
            text.append("    ").append(frame->function).append(" at ").append(frame->file);
            // A running coroutine has left the line of its last co_await.
            if (waits || frame != task.innermost_) {
                text.append(":").append(std::to_string(frame->line));
            }
            text += '\n';
        }
    }
    return text;
}

[[gnu::cold]] std::string strand_list::dump() const {
    for (const strand* each = first_; each != nullptr; each = each->next_) {
        each->has_branch_ = false;
    }
    std::map<std::string, std::size_t> counts;
    for (const strand* each = first_; each != nullptr; each = each->next_) {
        if (each->innermost_ == nullptr) {
            continue;
        }
        // A parent appears only in the stacks of its branches. These are newer, so they precede it in the list.
        if (each->parent_ != nullptr) {
            each->parent_->has_branch_ = true;
        }
        if (!each->has_branch_) {
            ++counts[describe(*each)];
        }
    }
    std::multimap<std::size_t, std::string_view, std::greater<>> by_count;
    for (const auto& [stack, count] : counts) {
        by_count.emplace(count, stack);
    }
    std::string text;
    for (const auto& [count, stack] : by_count) {
        text.append(std::to_string(count)).append(count == 1 ? " task " : " tasks ").append(stack);
    }
    return text;
}

} // namespace phoenix::net::detail
