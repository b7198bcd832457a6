#include <phoenix/crdt/memory.hpp>

#include <algorithm>
#include <cstddef>
#include <new>

namespace phoenix::crdt {

std::size_t heap_meter::extrapolate(std::size_t count, void* measure,
                                    std::size_t (*call)(void*, heap_meter, std::size_t)) const {
    const std::size_t taken = std::min(count, samples);
    const heap_meter inner{std::max<std::size_t>(samples / std::max<std::size_t>(taken, 1), 2),
                           counts_garbage};
    std::size_t sum = 0;
    std::size_t largest = 0;
    for (std::size_t each = 0; each < taken; ++each) {
        // The offset varies, since elements may alternate between sizes.
        const std::size_t position = taken == count ? each : each * count / taken + each % (count / taken);
        const std::size_t bytes = call(measure, inner, position);
        sum += bytes;
        largest = std::max(largest, bytes);
    }
    // The largest sample counts only once, or a single huge element could pass for thousands.
    return taken == count ? sum : largest + (sum - largest) * (count - 1) / (taken - 1);
}

constinit thread_local reclaimer* reclaimer::current_ = nullptr;

reclaimer::~reclaimer() {
    while (free_some()) {
    }
}

bool reclaimer::free_some() noexcept {
    if (empty()) {
        return false;
    }
    // The step may append nested tables.
    const scope nested(*this);
    const std::size_t index = tables_.size() - 1;
    if (const dropped last = tables_[index]; !last.step(last.table)) {
        tables_[index] = tables_.back();
        tables_.pop_back();
    }
    ++steps_;
    return !empty();
}

void reclaimer::keep_pace() noexcept {
    if (current_ != nullptr) {
        current_->free_some();
    }
}

bool reclaimer::defer(dropped table) noexcept {
    if (current_ == nullptr) {
        return false;
    }
    try {
        current_->tables_.push_back(table);
    } catch (const std::bad_alloc&) {
        return false;
    }
    return true;
}

} // namespace phoenix::crdt
