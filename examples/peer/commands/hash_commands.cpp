#include <peer/commands/command_options.hpp>
#include <peer/commands/ordered_reply.hpp>

#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace resp {

namespace {

void reply_with(call& c, const scalar& field) {
    if (!field.exists()) {
        c.reply.null();
        return;
    }
    c.reply_with(field);
}

scalar field_of(const redis_value* found, std::string_view name) {
    return found != nullptr ? found->field(name) : scalar(nullptr, nullptr);
}

template <class Finish>
void set_fields(call& c, std::string_view name, Finish finish) {
    if (c.count() % 2 != 0) {
        refuse_count(name);
    }
    const auto set = [](call& on, std::size_t from, std::size_t to) {
        // The type is checked at each step, since another client may have replaced the key meanwhile.
        (void)on.find(on[1], redis_value::type::hash);
        on.keys().edit(on[1], [&](redis_value::editor& value) {
            for (; from < to; from += 2) {
                on.found += value.value().field(on[from]).exists() ? 0 : 1;
                value.set_field(on[from], on[from + 1], on.keys().stamp(), on.owner_of(on[from + 1]));
            }
        });
    };
    handle_elements(c, 2, 2, set, finish);
}

} // namespace

void run_hset(call& c) {
    set_fields(c, "hset", [](call& on) { on.reply.integer(on.found); });
}

void run_hmset(call& c) {
    set_fields(c, "hmset", [](call& on) { on.reply.ok(); });
}

void run_hget(call& c) {
    reply_with(c, field_of(c.find(c[1], redis_value::type::hash), c[2]));
}

void run_hmget(call& c) {
    c.reply.array(c.count() - 2);
    const auto get = [](call& on, std::size_t from, std::size_t to) {
        const redis_value* const found = on.find(on[1], redis_value::type::hash);
        for (; from < to; ++from) {
            reply_with(on, field_of(found, on[from]));
        }
    };
    handle_elements(c, 2, 1, get, [](call&) {});
}

void run_hgetall(call& c) {
    const redis_value* const found = c.find(c[1], redis_value::type::hash);
    if (found == nullptr) {
        c.reply.map(0);
        return;
    }
    if (found->field_count() > ordered_at_once) {
        using field = std::pair<std::string_view, scalar>;
        const auto collect = [](call& on) {
            const redis_value* const now = on.find(on[1], redis_value::type::hash);
            return now != nullptr ? now->unsorted_fields() : std::vector<field>();
        };
        c.begin(reply_in_order(
            c, collect, [](const field& each) { return each.first; },
            [](call& on, std::size_t size) { on.reply.map(size); },
            [](call& on, const field& each) {
                on.reply.bulk(each.first);
                reply_with(on, each.second);
            }));
        return;
    }
    const auto fields = found->fields();
    c.reply.map(fields.size());
    for (const auto& [name, field] : fields) {
        c.reply.bulk(name);
        reply_with(c, field);
    }
}

void run_hdel(call& c) {
    const auto remove = [](call& on, std::size_t from, std::size_t to) {
        const redis_value* const found = on.find(on[1], redis_value::type::hash);
        for (; from < to; ++from) {
            const std::string_view name = on[from];
            if (field_of(found, name).exists()) {
                on.keys().edit(on[1], [&](redis_value::editor& value) { value.remove_field(name); });
                ++on.found;
            } else {
                on.skip_write();
            }
        }
    };
    handle_elements(c, 2, 1, remove, [](call& on) { on.reply.integer(on.found); });
}

void run_hlen(call& c) {
    const redis_value* const found = c.find(c[1], redis_value::type::hash);
    c.reply.integer(found != nullptr ? static_cast<std::int64_t>(found->field_count()) : 0);
}

void run_hincrby(call& c) {
    const std::int64_t amount = integer_argument(c[3]);
    const scalar field = field_of(c.find(c[1], redis_value::type::hash), c[2]);
    const bool exists = field.exists();
    const auto before = field.number();
    if (!before) {
        refuse("ERR hash value is not an integer");
    }
    const std::int64_t sum = checked_sum(*before, amount);
    const std::string name(c[2]);
    const bool is_at_end = is_at_end_of_range(*before);
    c.keys().edit(c[1], [&](redis_value::editor& value) {
        // Usually, only the increment is stored, so that concurrent increments add up. The sum is stored instead if the
        // field is new and the increment is 0, since adding 0 would not create the field. The sum is also stored if a
        // total of increments exceeds 64 bits: either this peer's new total, or the total of all peers.
        if ((!exists && amount == 0) || !value.count_field(name, amount) ||
            (is_at_end && value.value().field(name).number() != sum)) {
            value.set_field(name, std::to_string(sum), c.keys().stamp());
        }
    });
    c.reply.integer(sum);
}

} // namespace resp
