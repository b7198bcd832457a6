#include <phoenix/crdt/detail/shared_bytes.hpp>

#include <phoenix/config.hpp>

#include <functional>

namespace phoenix::crdt {

namespace {

/// Stores an `Owner`, the object that contains the bytes. Moving an `Owner` must not move the bytes.
template <class Owner>
class owned_storage final : public shared_bytes::storage {
public:
    owned_storage(std::span<const std::byte> bytes, Owner&& owner) noexcept
        : storage(bytes), owner_(std::move(owner)) {}

private:
    Owner owner_;
};

} // namespace

shared_bytes::shared_bytes(std::vector<std::byte>&& bytes) {
    const std::span<const std::byte> all = bytes;
    storage_ = new owned_storage<std::vector<std::byte>>(all, std::move(bytes));
}

shared_bytes shared_bytes::slice(std::span<const std::byte> part) const {
    const std::span<const std::byte> all = bytes();
    PHOENIX_ASSERT(std::less_equal()(all.data(), part.data()) &&
                       std::less_equal()(part.data() + part.size(), all.data() + all.size()),
                   "a slice lies within its bytes", part.size(), all.size());
    if (part.size() == all.size()) {
        return *this;
    }
    return shared_bytes(new owned_storage<shared_bytes>(part, shared_bytes(*this)));
}

void shared_bytes::release() noexcept {
    if (storage_->owners_.fetch_sub(1, std::memory_order_acq_rel) == 1) {
        delete storage_;
    }
}

} // namespace phoenix::crdt
