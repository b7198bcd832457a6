#include <phoenix/crdt/memory.hpp>

#include <cstddef>
#include <new>

namespace phoenix::crdt {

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
