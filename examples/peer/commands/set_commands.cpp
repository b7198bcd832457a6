#include <peer/commands/ordered_reply.hpp>

#include <string_view>
#include <vector>

namespace resp {

void run_sadd(call& c) {
    const auto add = [](call& on, std::size_t from, std::size_t to) {
        // A long request is handled in parts. Another client may replace the key in between, so check its type again.
        (void)on.find(on[1], redis_value::type::set);
        on.keys().edit(on[1], [&](redis_value::editor& value) {
            for (; from < to; ++from) {
                // An existing element is added again, so that it survives if another peer removes it concurrently.
                const std::size_t before = value.value().set().size();
                value.add_member(on[from]);
                on.found += value.value().set().size() > before ? 1 : 0;
            }
        });
    };
    handle_elements(c, 2, 1, add, [](call& on) { on.reply.integer(on.found); });
}

void run_srem(call& c) {
    const auto remove = [](call& on, std::size_t from, std::size_t to) {
        const redis_value* const found = on.find(on[1], redis_value::type::set);
        for (; from < to; ++from) {
            const std::string_view each = on[from];
            if (found != nullptr && found->set().contains(each)) {
                on.keys().edit(on[1], [&](redis_value::editor& value) { value.remove_member(each); });
                ++on.found;
            } else {
                on.skip_write();
            }
        }
    };
    handle_elements(c, 2, 1, remove, [](call& on) { on.reply.integer(on.found); });
}

void run_smembers(call& c) {
    const redis_value* const found = c.find(c[1], redis_value::type::set);
    if (found == nullptr) {
        c.reply.set(0);
        return;
    }
    if (found->set().size() > ordered_at_once) {
        const auto collect = [](call& on) {
            const redis_value* const now = on.find(on[1], redis_value::type::set);
            return now != nullptr ? std::vector<std::string_view>(now->set().begin(), now->set().end())
                                  : std::vector<std::string_view>();
        };
        c.begin(reply_in_order(
            c, collect, [](std::string_view each) { return each; },
            [](call& on, std::size_t size) { on.reply.set(size); },
            [](call& on, std::string_view each) { on.reply.bulk(each); }));
        return;
    }
    const auto members = found->members();
    c.reply.set(members.size());
    c.reply.bulks(members);
}

void run_sismember(call& c) {
    const redis_value* const found = c.find(c[1], redis_value::type::set);
    c.reply.integer(found != nullptr && found->set().contains(c[2]) ? 1 : 0);
}

void run_scard(call& c) {
    const redis_value* const found = c.find(c[1], redis_value::type::set);
    c.reply.integer(found != nullptr ? static_cast<std::int64_t>(found->set().size()) : 0);
}

} // namespace resp
