#include <phoenix/replication/detail/agents/field_slot.hpp>

#include "agents/fields/cache_backend.hpp"
#include "agents/fields/cell_operations.hpp"
#include "agents/fields/local_backend.hpp"
#include "agents/fields/raft_backend.hpp"
#include "agents/fields/store_backend.hpp"
#include "agents/fields/watch_list.hpp"

#include <fmt/format.h>

namespace phoenix::replication::agents::detail {

namespace {

[[nodiscard]] std::unique_ptr<tier_backend> make_backend(field_context& context, field_slot& slot) {
    switch (slot.where()) {
    case tier::local:
        return std::make_unique<local_backend>(context, slot);
    case tier::cache:
        return std::make_unique<cache_backend>(context, slot);
    case tier::consensus:
        return std::make_unique<raft_backend>(context, slot);
    default:
        return std::make_unique<store_backend>(context, slot);
    }
}

} // namespace

encoded_value field_conversion::down_exactly(std::string_view latest) const {
    std::string cause;
    try {
        if (encoded_value previous = down(latest); up(previous) == latest) {
            return previous;
        }
    } catch (const std::exception& e) {
        cause = fmt::format(" ({})", e.what());
    }
    throw refusal(errc::unsupported_type,
                  fmt::format("the previous version cannot express this value{}: upgrade all members, and "
                              "call node_admin::finalize_upgrade() first",
                              cause));
}

field_slot::field_slot(field_context& context, const field_definition& field, std::string_view agent)
    : context_(context), field_(field), key_(key_of(field.name, agent)),
      backend_(make_backend(context, *this)),
      cell_(field.has_cells() ? &static_cast<store_backend&>(*backend_).cell() : nullptr) {}

field_slot::~field_slot() = default;

std::string field_slot::key_of(std::string_view field, std::string_view agent) {
    return std::string(field).append("/").append(agent);
}

node_id field_slot::node() const noexcept {
    return context_.store.self().node;
}

crdt::byte_writer& field_slot::buffer() noexcept {
    return context_.buffer;
}

crdt::timestamp field_slot::stamp() {
    if (where() == tier::consensus) {
        return static_cast<raft_backend&>(*backend_).stamp();
    }
    return cell_ != nullptr ? cell_->stamp() : context_.store.stamp();
}

bool field_slot::is_pending() const noexcept {
    return context_.formats->is_pending(field_.format);
}

void field_slot::report_local(const void* delta) {
    context_.watches.add_local(key_, delta);
}

// --- Updates.

bool field_slot::must_load() const noexcept {
    return cell_ != nullptr && context_.host.is_loading();
}

void field_slot::check_declaration() const {
    if (context_.schema.is_disputed(field_.index)) [[unlikely]] {
        throw refusal(errc::schema_mismatch, context_.schema.why_disputed(field_.index));
    }
}

void field_slot::check_level(const consistency_level& wanted) const {
    if (!wanted.is_local() && (where() == tier::local || where() == tier::cache)) [[unlikely]] {
        throw refusal(
            errc::invalid_options,
            fmt::format("the tier {} has no consistency levels: leave the level out, or choose another tier",
                        to_string(where())));
    }
}

net::task<result<>> field_slot::update(std::unique_ptr<field_operation> change, consistency_level wanted,
                                       net::nanoseconds timeout) {
    const net::monotonic_time deadline = net::later(context_.loop.now(), timeout);
    result<> status;
    try {
        while (must_load()) {
            co_await cell_->until_node_loaded(deadline);
        }
        check_declaration();
        check_level(wanted);
        // Only a replica's own cell shows for certain that the field is empty.
        const bool may_have_value = is_shared() && (has_value() || cell_ == nullptr || !cell_->is_here());
        tier_backend::pending_update pending = backend_->update(*change, wanted, deadline);
        if (pending) {
            status = co_await std::move(*pending);
        }
        if (may_have_value && !has_value() && status.outcome != outcome::rejected && !change->removes_agent())
            [[unlikely]] {
            co_await context_.on_emptied(this, deadline);
        }
        if (!pending) {
            if (is_watched_ && cell_ != nullptr && cell_->home().space() != nullptr) [[unlikely]] {
                context_.watches.schedule(key_);
            }
            context_.count(where(), outcome::ok);
            co_return result<>();
        }
    } catch (const refusal& why) {
        status = result<>::rejected(why.error, why.what());
    }
    if (is_watched_) {
        // The update may have arrived in a snapshot, which the watches would notice only later.
        context_.watches.schedule(key_);
    }
    context_.count(where(), status.outcome);
    co_return named(std::move(status));
}

net::task<result<>> field_slot::remove(removal_scope scope, consistency_level wanted,
                                       net::nanoseconds timeout) {
    const bool ignores_level = scope == removal_scope::agent && !is_shared();
    return update(std::make_unique<field_removal>(*this, scope),
                  ignores_level ? consistency_level::local : wanted, timeout);
}

net::task<result<bool>> field_slot::expire_after(std::optional<std::chrono::microseconds> time,
                                                 consistency_level wanted, net::nanoseconds timeout) {
    const net::monotonic_time deadline = net::later(context_.loop.now(), timeout);
    if (time) {
        time = std::clamp<std::chrono::microseconds>(*time, {}, std::chrono::years(100));
    }
    try {
        while (must_load()) {
            co_await cell_->until_node_loaded(deadline);
        }
        check_declaration();
        check_level(wanted);
        if (!time && field_.declared.ttl()) {
            throw refusal(errc::invalid_request, "the field's policy has a TTL: use expire_after() instead");
        }
        const result<bool> found = co_await backend_->expire_after(time, wanted, deadline);
        if (is_watched_) {
            context_.watches.schedule(key_);
        }
        co_return result<bool>(named(found), found.value);
    } catch (const refusal& why) {
        co_return named(result<>::rejected(why.error, why.what()));
    }
}

net::task<result<>> field_slot::acquire(std::int64_t amount, net::nanoseconds timeout) {
    const net::monotonic_time deadline = net::later(context_.loop.now(), timeout);
    if (cell_ == nullptr) {
        co_return named(
            result<>::rejected(errc::invalid_request,
                               "this tier has one holder of all rights: call update() without acquire()"));
    }
    const result<> loaded = co_await until_held(deadline);
    if (!loaded) {
        co_return loaded;
    }
    co_return co_await context_.host.acquire(*field_.stored, key_, amount, context_.time_left(deadline));
}

net::task<result<>> field_slot::keep(std::uint64_t /*ticket*/, std::size_t /*write*/,
                                     net::nanoseconds /*timeout*/) {
    co_return named(result<>::rejected(errc::invalid_request, "the field is a CRDT, and has no conflicts"));
}

result<> field_slot::named(result<> status) const {
    if (!status) {
        status.reason.insert(0, key_ + ": ");
    }
    return status;
}

// --- Reads.

std::optional<field_source> field_slot::try_locate(const consistency_level& wanted) {
    return wanted.is_local() ? backend_->try_read() : std::nullopt;
}

net::task<result<field_source>> field_slot::locate(consistency_level wanted, net::nanoseconds timeout) {
    const net::monotonic_time deadline = net::later(context_.loop.now(), timeout);
    try {
        check_level(wanted);
        const field_source found = co_await backend_->read(wanted, deadline);
        co_return result<field_source>::ok(found);
    } catch (const refusal& why) {
        co_return failed_read(why);
    }
}

std::optional<field_source> field_slot::held() {
    return backend_->held();
}

net::task<result<>> field_slot::until_held(net::monotonic_time deadline) {
    try {
        co_await backend_->until_held(deadline);
    } catch (const refusal& why) {
        co_return failed_read(why);
    }
    co_return result<>();
}

bool field_slot::has_value() {
    return backend_->has_value();
}

result<> field_slot::failed_read(const refusal& why) const {
    return result<>::rejected(why.error, fmt::format("reading {}: {}", key_, why.what()));
}

void field_slot::throw_wrong_type() const {
    throw_error(errc::unknown_type,
                fmt::format("reading {}: expected a {}, but {}", key_, field_.type, wrong_type_advice));
}

} // namespace phoenix::replication::agents::detail
