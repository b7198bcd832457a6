#include <phoenix/crdt/memory.hpp>

#include <cstddef>
#include <new>

namespace phoenix::crdt {

namespace {

// Tables are dropped by destructors and by the join() of user types, which cannot take a reclaimer as an argument.
constinit thread_local reclaimer* current_reclaimer = nullptr;

} // namespace

reclaimer::scope::scope(reclaimer& target) noexcept : outer_(std::exchange(current_reclaimer, &target)) {}

reclaimer::scope::~scope() {
    current_reclaimer = outer_;
}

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
    if (current_reclaimer != nullptr) {
        current_reclaimer->free_some();
    }
}

bool reclaimer::defer(dropped table) noexcept {
    if (current_reclaimer == nullptr) {
        return false;
    }
    try {
        current_reclaimer->tables_.push_back(table);
    } catch (const std::bad_alloc&) {
        return false;
    }
    return true;
}

} // namespace phoenix::crdt
