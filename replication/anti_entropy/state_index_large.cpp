// The functions of state_index that hash objects with large strings in steps.
#include <phoenix/replication/anti_entropy/state_index.hpp>

#include <span>

namespace phoenix::replication {

std::size_t state_index::partial_hash::advance(std::size_t bytes) noexcept {
    const std::size_t before = done;
    while (done - before < bytes && done < content.size()) {
        const std::span<const std::byte> next = content.piece(done, bytes - (done - before));
        hash.add(next);
        done += next.size();
    }
    return done - before;
}

state_index::partial_hash state_index::begin_partial(const stored_object& object) {
    return {object.place(), object.changed(), content_.split_off(), crdt::keyed_hash::stream(hash_)};
}

bool state_index::hash_partial(budget& left) {
    if (!partial_) {
        return true;
    }
    left.spend(partial_->advance(left.bytes()));
    if (partial_->done < partial_->content.size()) {
        return false;
    }
    const field_element state = to_state(rows_[partial_->place].name, partial_->hash.result());
    set_hashed(partial_->place, partial_->changed, {state, partial_->done});
    partial_.reset();
    return true;
}

} // namespace phoenix::replication
