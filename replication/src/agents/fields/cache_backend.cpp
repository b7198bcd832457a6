#include "agents/fields/cache_backend.hpp"

#include <phoenix/net/sleep.hpp>

#include "agents/cache/cache_service.hpp"

namespace phoenix::replication::agents::detail {

tier_backend::pending_update cache_backend::update(field_operation& change, const field_call& call) {
    if (change.is_removal()) {
        return context_.cache.remove(slot_.key(), context_.time_left(call.deadline));
    }
    const net::nanoseconds ttl = field_.declared.ttl().value_or(std::chrono::milliseconds(0));
    if (!change.is_blind()) {
        return compare_and_swap(&change, ttl, call.deadline);
    }
    return context_.cache.put(slot_.key(), change.apply_to_cached({}), ttl,
                              context_.time_left(call.deadline));
}

net::task<result<>> cache_backend::compare_and_swap(field_operation* change, net::nanoseconds ttl,
                                                    net::monotonic_time deadline) {
    for (;;) {
        const auto before = co_await context_.cache.get(slot_.key(), context_.time_left(deadline));
        encoded_state next = change->apply_to_cached(before ? encoded_view(before->value) : encoded_view());
        if (before && !change->is_modification) {
            co_return result<>();
        }
        // After a miss, only the owner can confirm that there is no value to change. It gets one that ends at once.
        const net::nanoseconds life = change->is_modification ? ttl : net::nanoseconds(1);
        const std::uint64_t version = before ? before->version : 0;
        result<> stored = co_await context_.cache.put_if(slot_.key(), version, std::move(next), life,
                                                         context_.time_left(deadline));
        if (stored.error != errc::conflict) {
            co_return stored;
        }
        if (context_.loop.now() >= deadline) {
            throw refusal(errc::conflict, "other nodes kept changing the field");
        }
        co_await net::yield();
    }
}

net::task<result<bool>> cache_backend::expire_after(std::optional<std::chrono::microseconds> time,
                                                    field_call call) {
    const net::nanoseconds ttl =
        time ? std::max(*time, std::chrono::microseconds(1)) : std::chrono::microseconds(0);
    for (;;) {
        std::optional<cache_entry> found =
            co_await context_.cache.get(slot_.key(), context_.time_left(call.deadline));
        if (!found && !time) {
            co_return result<bool>::ok(false);
        }
        if (!found) {
            // The owner may merely have failed to answer. Its entry must not outlast the time.
            result<> removed = co_await context_.cache.remove(slot_.key(), context_.time_left(call.deadline));
            co_return result<bool>(std::move(removed), false);
        }
        result<> stored = co_await context_.cache.put_if(slot_.key(), found->version, std::move(found->value),
                                                         ttl, context_.time_left(call.deadline));
        if (stored.error != errc::conflict || context_.loop.now() >= call.deadline) {
            co_return result<bool>(std::move(stored), true);
        }
        co_await net::yield();
    }
}

std::optional<field_source> cache_backend::held() {
    return try_read().value_or(field_source{{tier::cache}});
}

std::optional<field_source> cache_backend::try_read() {
    const cache_entry* const found = context_.cache.find(slot_.key());
    if (found == nullptr) {
        return std::nullopt;
    }
    return field_source{{tier::cache, false, found->version}, nullptr, found->value};
}

net::task<field_source> cache_backend::read(field_call call) {
    std::optional<cache_entry> found =
        co_await context_.cache.get(slot_.key(), context_.time_left(call.deadline));
    fetched_ = found ? std::move(found->value) : encoded_state();
    co_return field_source{{tier::cache, !found, found ? found->version : 0}, nullptr, fetched_};
}

std::vector<node_id> cache_backend::replicas() const {
    const node_id owner = context_.cache.owner_of(slot_.key());
    return owner != 0 ? std::vector{owner} : std::vector<node_id>();
}

} // namespace phoenix::replication::agents::detail
