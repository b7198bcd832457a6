#include "services/causal/abridged_vector.hpp"

#include "base/batch_vector.hpp"
#include "services/causal/shared_state.hpp"

#include <algorithm>
#include <cstddef>

namespace phoenix::replication::causal::detail {

namespace {

[[nodiscard]] auto entries_of_node(const batch_vector& all, std::uint64_t node) {
    return std::ranges::equal_range(all, node, {},
                                    [](const auto& each) -> std::uint64_t { return each.replica.node; });
}

} // namespace

std::vector<codec::vector_entry> abridge(const crdt::version_vector& whole,
                                         const crdt::version_vector& known) {
    // The receiver may meanwhile get further operations of a node's last two incarnations.
    constexpr std::ptrdiff_t recent = 2;
    const batch_vector all(whole);
    const batch_vector base(known);
    batch_vector brief = all;
    for (const auto* first = all.begin(); first != all.end();) {
        const auto* const last = entries_of_node(all, first->replica.node).end();
        if (last - first > recent + 1) {
            const auto theirs = entries_of_node(base, first->replica.node);
            const auto* const differing =
                std::mismatch(first, last - recent, theirs.begin(), theirs.end()).first;
            if (differing - first > 1) {
                brief.advance(differing[-1].replica, brief.summarize(differing[-1].replica));
            }
        }
        first = last;
    }
    return to_wire(brief);
}

std::optional<crdt::version_vector> expand(const std::vector<codec::vector_entry>& entries,
                                           const crdt::version_vector& known) {
    if (std::ranges::none_of(entries, &batch_vector::is_summary, &codec::vector_entry::number)) {
        return checked_vector(entries);
    }
    const batch_vector base(known);
    std::vector<codec::vector_entry> whole;
    for (const codec::vector_entry& each : entries) {
        // checked_vector() refuses a summary that is not the first entry of its node.
        if (!batch_vector::is_summary(each.number) ||
            (!whole.empty() && whole.back().origin.node == each.origin.node)) {
            whole.push_back(each);
            continue;
        }
        for (const auto& [origin, number] : entries_of_node(base, each.origin.node)) {
            if (origin <= from_wire(each.origin)) {
                whole.push_back({to_wire(origin), number});
            }
        }
        if (base.summarize(from_wire(each.origin)) != each.number) {
            return std::nullopt;
        }
    }
    check_entries(whole.size());
    return checked_vector(whole);
}

} // namespace phoenix::replication::causal::detail
