// The errors and deadlines of a field's reads and updates.
#include <phoenix/net/error.hpp>
#include <phoenix/replication/agents/core/field_context.hpp>
#include <phoenix/replication/agents/core/field_slot.hpp>
#include <phoenix/replication/core/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <system_error>
#include <utility>

namespace phoenix::replication::agents::detail {

update_result field_slot::named(update_result result) const {
    if (!result) {
        result.reason.insert(0, key_ + ": ");
    }
    return result;
}

update_result field_slot::not_on_disk(const acknowledgements& kept) const {
    const bool is_replicated = field_.declared.durability() == durability_level::replicated;
    const std::size_t needed = is_replicated ? field_.declared.factor() : 1;
    return update_result::unconfirmed(fmt::format("expected the update on {}{}{}", needed,
                                                  needed == 1 ? " disk; " : " disks; ", to_string(kept)));
}

void field_slot::throw_disputed() const {
    throw refusal(context_.schema.why_disputed(field_.index));
}

void field_slot::throw_no_levels() const {
    throw refusal(
        fmt::format("the tier {} has no consistency levels: leave the level out, or choose another tier",
                    to_string(epoch_.where)));
}

void field_slot::throw_unavailable(const refusal& why) const {
    throw_error(errc::unavailable, fmt::format("reading {}: {}", key_, why.what()));
}

void field_slot::throw_wrong_type() const {
    throw_error(errc::unknown_type,
                fmt::format("reading {}: expected a {}, but {}", key_, field_.type, wrong_type_advice));
}

net::nanoseconds field_slot::time_left(net::monotonic_time deadline) const noexcept {
    return std::max(deadline - context_.loop.now(), net::nanoseconds(0));
}

net::task<update_result> field_slot::until_level(net::task<acknowledgements> waiting) {
    const acknowledgements found = co_await std::move(waiting);
    co_return found ? update_result() : update_result::unconfirmed(to_string(found));
}

net::task<> field_slot::or_refuse(net::task<> work) {
    try {
        co_await std::move(work);
    } catch (const std::system_error& e) {
        if (net::is_canceled(e.code())) {
            throw;
        }
        throw refusal(e.what());
    }
}

} // namespace phoenix::replication::agents::detail
