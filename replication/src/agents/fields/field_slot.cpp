#include <phoenix/replication/detail/agents/field_slot.hpp>

#include "agents/fields/cache_backend.hpp"
#include "agents/fields/cell_operations.hpp"
#include "agents/fields/field_watch.hpp"
#include "agents/fields/local_backend.hpp"
#include "agents/fields/raft_backend.hpp"
#include "agents/fields/store_backend.hpp"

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

[[nodiscard]] field_call begin_call(const field_context& context, const call_options& options,
                                    const consistency_level& fallback) noexcept {
    return {options.level.value_or(fallback), net::later(context.loop.now(), options.timeout), options.token};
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

field_slot::field_slot(field_context& context, const field_definition& field, std::string key)
    : context_(context), field_(field), key_(std::move(key)), backend_(make_backend(context, *this)),
      cell_(field.has_cells() ? &static_cast<store_backend&>(*backend_).cell() : nullptr) {}

field_slot::~field_slot() = default;

std::string field_slot::key_of(std::string_view field, std::string_view agent) {
    std::string key(field.size() + 1 + agent.size(), '/');
    field.copy(key.data(), field.size());
    agent.copy(key.data() + field.size() + 1, agent.size());
    return key;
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
    for (field_watch* const each : watches_) {
        each->add_local(delta);
    }
}

void field_slot::schedule_watches() {
    for (field_watch* const each : watches_) {
        each->schedule();
    }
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

void field_slot::check_options(const call_options& options) const {
    const consistency_level wanted = replication::detail::level_or_local(options);
    if (wanted.is_local() && options.token == nullptr) [[likely]] {
        return;
    }
    if (!is_shared()) {
        throw_error(errc::invalid_options,
                    fmt::format("{}: the tier {} has no consistency levels and no tokens: leave them out, or "
                                "choose another tier",
                                key_, to_string(where())));
    }
    // The keyspace would refuse the level only after the update has been applied.
    const std::size_t factor = field_.declared.factor();
    if (cell_ != nullptr && cell_->home().space() != nullptr && !wanted.is_met_by(true, factor - 1, factor)) {
        throw_error(errc::invalid_options,
                    fmt::format("{}: expected a level that its {} replicas can meet", key_, factor));
    }
}

net::task<result<raft::operation_id>> field_slot::update(std::unique_ptr<field_operation> change,
                                                         call_options options) {
    const field_call call = begin_call(context_, options, consistency_level::local);
    result<> status;
    try {
        check_options(options);
        while (must_load()) {
            co_await field_cell::until_node_loaded(&context_, call.deadline);
        }
        check_declaration();
        if (change->is_removal()) {
            if (const result<> possible = check_removable(); !possible) {
                throw refusal(possible.error, possible.reason);
            }
        }
        tier_backend::pending_update pending = backend_->update(*change, call);
        if (!pending) {
            if (is_watched() && cell_ != nullptr && cell_->home().space() != nullptr) [[unlikely]] {
                schedule_watches();
            }
            context_.count(where(), outcome::ok);
            co_return result<raft::operation_id>();
        }
        status = co_await std::move(*pending);
    } catch (const refusal& why) {
        status = result<>::rejected(why.error, why.what());
    }
    schedule_watches();
    context_.count(where(), status.outcome);
    co_return result<raft::operation_id>(named(std::move(status)), change->proposal);
}

result<> field_slot::check_removable() const {
    if (cell_ == nullptr || field_.cells->is_removable()) {
        return {};
    }
    return result<>::rejected(
        errc::unsupported_type,
        fmt::format("a {} cannot tell removed data from later updates: use a removable type, "
                    "such as counter, set or map",
                    field_.type));
}

net::task<result<raft::operation_id>> field_slot::remove(const call_options& options) {
    return update(std::make_unique<field_removal>(*this), options);
}

net::task<result<bool>> field_slot::expire_after(std::optional<std::chrono::microseconds> time,
                                                 call_options options) {
    const field_call call = begin_call(context_, options, consistency_level::local);
    if (time) {
        time = std::clamp<std::chrono::microseconds>(*time, {}, std::chrono::years(100));
    }
    try {
        check_options(options);
        while (must_load()) {
            co_await field_cell::until_node_loaded(&context_, call.deadline);
        }
        check_declaration();
        if (!time && field_.declared.ttl()) {
            throw refusal(errc::invalid_request, "the field's policy has a TTL: use expire_after() instead");
        }
        const result<bool> found = co_await backend_->expire_after(time, call);
        schedule_watches();
        co_return result<bool>(named(found), found.value);
    } catch (const refusal& why) {
        co_return named(result<>::rejected(why.error, why.what()));
    }
}

net::task<result<>> field_slot::acquire(std::int64_t amount, call_options options) {
    const net::monotonic_time deadline = net::later(context_.loop.now(), options.timeout);
    if (cell_ == nullptr) {
        co_return named(
            result<>::rejected(errc::invalid_request,
                               "this tier has one holder of all rights: call update() without acquire()"));
    }
    // The level and the token apply to the read that shows who holds the rights.
    const result<> loaded = co_await locate(options);
    if (!loaded) {
        co_return loaded;
    }
    co_return co_await context_.host.acquire(*field_.stored, key_, amount, context_.time_left(deadline));
}

net::task<result<raft::operation_id>> field_slot::keep(std::uint64_t /*ticket*/, std::size_t /*write*/,
                                                       call_options /*options*/) {
    co_return named(result<>::rejected(errc::invalid_request, "the field is a CRDT, and has no conflicts"));
}

result<> field_slot::named(result<> status) const {
    if (!status) {
        status.reason.insert(0, key_ + ": ");
    }
    return status;
}

// --- Reads.

shared_floor field_slot::make_floor() const {
    return cell_ != nullptr && cell_->home().space() != nullptr ? std::make_shared<read_floor>() : nullptr;
}

std::optional<field_source> field_slot::try_locate(const call_options& options, read_floor* floor) {
    if (options.token != nullptr ||
        !(options.level ? options.level->is_local() : where() != tier::consensus)) {
        return std::nullopt;
    }
    const std::optional<field_source> found = backend_->try_read();
    return found && (floor == nullptr || cell_->admit(*floor)) ? found : std::nullopt;
}

net::task<result<field_source>> field_slot::locate(call_options options, shared_floor floor) {
    const field_call call =
        begin_call(context_, options,
                   where() == tier::consensus ? consistency_level::majority : consistency_level::local);
    try {
        check_options(options);
        field_source found = co_await backend_->read(call);
        while (floor != nullptr && !cell_->admit(*floor)) {
            co_await cell_->catch_up(floor.get(), call.deadline);
            found = co_await backend_->read(call);
        }
        try {
            if (call.token != nullptr && cell_ != nullptr) {
                call.token->merge(cell_->token());
            }
        } catch (const std::system_error& e) {
            throw refusal(e.code(), e.what());
        }
        co_return result<field_source>::ok(found);
    } catch (const refusal& why) {
        co_return result<>::rejected(why.error, fmt::format("reading {}: {}", key_, why.what()));
    }
}

std::optional<field_source> field_slot::held(read_floor* floor) {
    const std::optional<field_source> found = backend_->held();
    return found && (floor == nullptr || cell_->admit(*floor)) ? found : std::nullopt;
}

void field_slot::throw_wrong_type() const {
    throw_error(errc::unknown_type,
                fmt::format("reading {}: expected a {}, but {}", key_, field_.type, wrong_type_advice));
}

} // namespace phoenix::replication::agents::detail
