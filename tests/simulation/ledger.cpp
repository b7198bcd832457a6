#include "ledger.hpp"

#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/resettable_counter.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/unstable.hpp>

#include <resp/keyspace/redis_value.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdlib>
#include <system_error>

namespace phoenix::simulation {

namespace {

using resp::redis_value;
using timed_set = crdt::expiring<crdt::or_set<std::string>>;

constexpr std::size_t bits_a_counter = 24;

/// Changes a key as phoenix-peer does.
template <class Edit>
void edit_key(replication::node& on, const std::string& key, Edit edit) {
    replication::unstable::objects(on).edit<redis_value>(key, [&](redis_value::editor& value) {
        if (value.value().is_removed()) {
            value.start_anew();
        }
        edit(value);
    });
}

[[nodiscard]] std::set<std::size_t> bits_of(std::int64_t value) {
    std::set<std::size_t> bits;
    for (std::size_t bit = 0; bit < 63; ++bit) {
        if ((std::abs(value) >> bit & 1) != 0) {
            bits.insert(bit);
        }
    }
    return bits;
}

template <class Texts>
[[nodiscard]] std::set<std::size_t> numbers_of(const Texts& all) {
    std::set<std::size_t> numbers;
    for (const auto& each : all) {
        numbers.insert(std::stoul(std::string(each)));
    }
    return numbers;
}

} // namespace

replication::type_registry ledger::types() {
    replication::type_registry all;
    resp::add_redis_value(all);
    all.add<crdt::resettable_counter>("tally");
    all.add<timed_set>("timed set");
    return all;
}

std::set<std::size_t> ledger::read(replication::node& on, const std::string& key, kind what) {
    const redis_value& value = replication::unstable::objects(on).read<redis_value>(key);
    resp::scalar::digits room;
    switch (what) {
    case kind::set:
        return numbers_of(value.members());
    case kind::string:
        return value.string().exists() ? numbers_of(std::array{value.string().text(room)})
                                       : std::set<std::size_t>();
    case kind::counter:
        return bits_of(value.string().number().value());
    case kind::field:
        return bits_of(value.field("count").number().value());
    case kind::tally:
        return bits_of(on.open<crdt::resettable_counter>(key)->value());
    case kind::timed_set:
        break;
    }
    return numbers_of(*on.open<timed_set>(key));
}

void ledger::add(replication::node& on, const std::string& key, kind what, std::size_t number) {
    const std::string name = std::to_string(number);
    const std::int64_t bit = std::int64_t{1} << std::min(number, bits_a_counter);
    switch (what) {
    case kind::set:
        return edit_key(on, key, [&](auto& value) { value.add_member(name); });
    case kind::string:
        return replication::unstable::objects(on).edit<redis_value>(
            key, [&](auto& value) { value.set_string(name, on.stamp()); });
    case kind::counter:
        return edit_key(on, key, [&](auto& value) { static_cast<void>(value.count(bit)); });
    case kind::field:
        return edit_key(on, key, [&](auto& value) {
            // The field "name" keeps the key alive. This tests that even a live object forgets a removed counter.
            value.set_field("name", name, on.stamp());
            static_cast<void>(value.count_field("count", -bit));
        });
    case kind::tally:
        return on.open<crdt::resettable_counter>(key).update([&](auto tally) { tally.increment(bit); });
    case kind::timed_set:
        return on.open<timed_set>(key).update([&](auto set) { set.add(name); });
    }
}

void ledger::remove(replication::node& on, const std::string& key, kind what) {
    if (what == kind::tally) {
        on.open<crdt::resettable_counter>(key).remove();
    } else if (what == kind::timed_set) {
        on.open<timed_set>(key).remove();
    } else if (what == kind::field && random_.below(2) == 0) {
        edit_key(on, key, [](auto& value) { value.remove_field("count"); });
    } else {
        on.open<redis_value>(key).remove();
    }
}

void ledger::set_deadline(replication::node& on, const std::string& key, kind what) {
    if (what == kind::timed_set) {
        on.open<timed_set>(key).expire_after(std::chrono::milliseconds(random_.below(2'000)));
    } else if (what != kind::tally &&
               !replication::unstable::objects(on).read<redis_value>(key).is_removed()) {
        // These deadlines never pass, but all nodes must agree on them.
        const resp::unix_milliseconds at = resp::last_deadline - random_.below(1'000);
        edit_key(on, key, [&](auto& value) { value.set_deadline(at); });
    }
}

std::string ledger::write(replication::node& on) {
    static constexpr std::array names{"set:", "string:", "counter:", "field:", "tally:", "timed:"};
    const std::size_t index = random_.below(names.size());
    const auto what = static_cast<kind>(index);
    const std::string slot = names[index] + std::to_string(random_.below(keys_));
    const std::string key = slot + "/" + std::to_string(generations_[slot]);
    key_record& record = records_.try_emplace(key, key_record{what}).first->second;
    const std::uint64_t choice = random_.below(20);
    const std::set<std::size_t> seen = read(on, key, what);
    const bool adds = choice < 14;
    const bool removes = (adds && what == kind::string) || (!adds && choice < 18);
    if (adds) {
        try {
            add(on, key, what, record.units.size());
        } catch (const std::system_error& e) {
            if (e.code() != replication::errc::provisional_time) {
                throw;
            }
            return "cannot start " + key + " anew, since the time is provisional";
        }
    } else if (removes) {
        remove(on, key, what);
    } else {
        set_deadline(on, key, what);
    }
    const replication::write_mark mark = on.mark();
    written_.advance(mark.origin, mark.number);
    ++writes_;
    std::string text = (adds      ? "adds unit " + std::to_string(record.units.size()) + " to "
                        : removes ? "removes "
                                  : "sets the deadline of ") +
                       key + " in batch " + std::to_string(mark.number) + "; units seen:";
    for (const std::size_t each : seen) {
        text += " " + std::to_string(each);
        if (removes && each < record.units.size()) {
            record.units[each].removals.push_back(mark);
        }
    }
    if (adds) {
        record.units.push_back({mark});
        generations_[slot] += record.units.size() == bits_a_counter ? 1 : 0;
    }
    return text;
}

std::string ledger::describe(replication::node& on, const std::string& error) const {
    std::string text;
    for (const auto& [key, record] : records_) {
        if (!error.contains(key)) {
            continue;
        }
        text += "state of " + key + ": units";
        for (const std::size_t each : read(on, key, record.what)) {
            text += " " + std::to_string(each);
        }
        text += "; deadline " +
                std::to_string(replication::unstable::objects(on).read<redis_value>(key).deadline());
    }
    return text;
}

std::string ledger::judge(replication::node& on, const crdt::version_vector& joined) const {
    const auto is_applied = [&](const replication::write_mark& write) {
        return joined.at(write.origin) >= write.number;
    };
    for (const auto& [key, record] : records_) {
        const std::set<std::size_t> shown = read(on, key, record.what);
        if (!shown.empty() && *shown.rbegin() >= record.units.size()) {
            return "a count of " + key + " was doubled";
        }
        // A concurrent write of a string, or an expiry, can remove a unit without a recorded removal.
        const bool may_vanish = record.what == kind::string || record.what == kind::timed_set;
        for (std::size_t number = 0; number < record.units.size(); ++number) {
            const unit& each = record.units[number];
            const std::string name = "unit " + std::to_string(number) + " of " + key;
            if (shown.contains(number) && std::ranges::any_of(each.removals, is_applied)) {
                return name + " was removed, but has returned";
            }
            if (!shown.contains(number) && !may_vanish && is_applied(each.added) && each.removals.empty()) {
                return name + " was never removed, but is lost or doubled";
            }
        }
    }
    return {};
}

} // namespace phoenix::simulation
