#include "threads/increment_buffer.hpp"

#include <phoenix/crdt/detail/key_hash.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include <algorithm>
#include <bit>
#include <iterator>
#include <limits>
#include <utility>

namespace phoenix::replication::detail {

increment_buffer::status increment_buffer::add(std::string_view key, const increment& added) {
    const std::uint64_t thread = thread_number();
    for (std::size_t attempt = 0; attempt < stripes_.size(); ++attempt) {
        // An odd stride reaches all stripes. A large one avoids those of the neighbours in a thread pool.
        constexpr std::size_t stride = 33;
        const std::size_t index = (thread + attempt * stride) % stripes_.size();
        stripe& each = stripes_[index];
        if (each.wanted_since.load(std::memory_order_relaxed) == 0 && !each.is_in_use.exchange(true)) {
            const scope_exit release([&each] { each.is_in_use.store(false, std::memory_order_release); });
            return is_closed_ ? status::closed : add_to(index, key, added, thread);
        }
    }
    return status::full;
}

increment_buffer::status increment_buffer::add_to(std::size_t index, std::string_view key,
                                                  const increment& added, std::uint64_t thread) {
    stripe& own = stripes_[index];
    stripe& home = stripes_[thread % stripes_.size()];
    const std::uint64_t position = home.position.load(std::memory_order_relaxed);
    // The sums of one key at many positions must not collide.
    const std::uint64_t hash = crdt::detail::hash_text(key) ^ (position * 0x9e37'79b9'7f4a'7c15U);
    const std::uint32_t* const found = own.by_key.find(hash, [&](std::uint32_t candidate) {
        const sum& each = own.sums[candidate];
        return each.thread == thread && each.position == position && each.total.apply == added.apply &&
               each.key == key && (each.total.lifetime == no_lifetime) == (added.lifetime == no_lifetime);
    });
    if (found != nullptr) {
        std::int64_t& total = own.sums[*found].total.amount;
        std::int64_t next = 0;
        if (__builtin_add_overflow(total, added.amount, &next) ||
            next == std::numeric_limits<std::int64_t>::min()) {
            return status::full;
        }
        total = next;
        return status::added;
    }
    if (own.sums.size() >= keys_max_) {
        return status::full;
    }
    const bool is_first = own.sums.empty();
    own.sums.reserve(own.expected);
    own.by_key.make_room(is_first ? own.expected + 1 : 1);
    own.sums.push_back({std::string(key), added, thread, position});
    own.by_key.insert(hash, static_cast<std::uint32_t>(own.sums.size() - 1));
    const std::uint64_t bit = std::uint64_t{1} << index;
    if ((home.visited.load(std::memory_order_relaxed) & bit) == 0) {
        home.visited |= bit;
    }
    if (is_first) {
        filled_ |= bit;
    }
    return is_first ? status::added_first : status::added;
}

bool increment_buffer::may_have_own() const noexcept {
    const std::uint64_t visited = stripes_[thread_number() % stripes_.size()].visited.load();
    return visited != 0 && (visited & filled_.load()) != 0;
}

void increment_buffer::advance(std::uint64_t position) noexcept {
    std::atomic<std::uint64_t>& own = stripes_[thread_number() % stripes_.size()].position;
    for (std::uint64_t seen = own.load(); seen < position && !own.compare_exchange_weak(seen, position);) {
    }
}

std::vector<increment_buffer::sum> increment_buffer::take() {
    ++round_;
    std::vector<sum> all;
    // After close(), a thread may still be adding to a stripe that looks empty.
    for (std::uint64_t left = is_closed_ ? ~std::uint64_t{0} : filled_.load(); left != 0; left &= left - 1) {
        const int index = std::countr_zero(left);
        const std::uint64_t bit = std::uint64_t{1} << index;
        stripe& each = stripes_[static_cast<std::size_t>(index)];
        if (each.is_in_use.exchange(true)) {
            if ((std::exchange(wanted_, wanted_ | bit) & bit) == 0) {
                each.wanted_since.store(round_, std::memory_order_relaxed);
            }
            continue;
        }
        std::vector<sum> taken = std::exchange(each.sums, {});
        each.by_key = {};
        each.expected = taken.size();
        filled_ &= ~bit;
        wanted_ &= ~bit;
        each.wanted_since.store(0, std::memory_order_relaxed);
        each.is_in_use.store(false);
        if (all.empty()) {
            all = std::move(taken);
        } else {
            std::ranges::move(taken, std::back_inserter(all));
        }
    }
    return all;
}

bool increment_buffer::is_complete(std::uint64_t round) const noexcept {
    return wanted_ == 0 || std::ranges::none_of(stripes_, [round](const stripe& each) {
               const std::uint64_t since = each.wanted_since.load(std::memory_order_relaxed);
               return since != 0 && since <= round;
           });
}

} // namespace phoenix::replication::detail
