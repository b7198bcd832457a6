#include <phoenix/replication/raft/kv.hpp>

#include <phoenix/net/event.hpp>
#include <phoenix/net/when_any.hpp>

#include "base/cancellation_check.hpp"
#include "raft/group/hosted_group.hpp"
#include "raft/kv/kv_command.hpp"
#include "raft/kv/kv_lock.hpp"
#include "raft/kv/kv_machine.hpp"
#include "raft/kv/kv_subscriber.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <system_error>
#include <type_traits>
#include <utility>

namespace phoenix::replication::raft {

namespace {

/// Not a coroutine, since the caller's strings may be gone when the task starts.
[[nodiscard]] net::task<result<kv::receipt>> write_kv(hosted_group* to, std::vector<std::byte> command,
                                                      const call_options& options) {
    return await_kv_reply(to, group(*to).propose(std::move(command), options), options.timeout);
}

[[nodiscard]] net::task<result<kv::receipt>> write_kv(hosted_group* to, std::initializer_list<kv_step> steps,
                                                      const call_options& options) {
    return write_kv(to, encode_kv_command(steps), options);
}

/// Returns `read()` once this node's state meets the level.
template <class Read, class Value = std::invoke_result_t<Read>>
[[nodiscard]] net::task<result<Value>> read_kv(group from, call_options options, Read read) {
    const result<> current = co_await from.catch_up(options);
    co_return current ? result<Value>::ok(read()) : result<Value>(current);
}

[[nodiscard]] subscription start_kv_subscriber(std::shared_ptr<kv_subscriber> made) {
    made->schedule();
    return subscription(std::move(made));
}

} // namespace

kv::kv(raft::group group, std::shared_ptr<kv_machine> machine) : group_(group), machine_(std::move(machine)) {
    machine_->feed().attach(*group_.hosted_);
}

// --- Reading.

net::task<result<kv::lookup>> kv::read(std::string key, const call_options& options) const {
    return read_kv(group_, options, [machine = machine_, key = std::move(key)] {
        lookup made{std::nullopt, machine->revision().next()};
        if (const kv_machine::record* const found = machine->records().find(key)) {
            made.found = machine->item_of(key, found);
        }
        return made;
    });
}

net::task<result<kv::page>> kv::list(std::string prefix, std::optional<cursor> after, std::size_t limit,
                                     const call_options& options) const {
    if (limit == 0) {
        throw_error(errc::invalid_options, "listing a kv: expected a limit of at least 1, found 0");
    }
    const std::string first = after ? std::max(prefix, after->key + '\0') : prefix;
    const std::optional<log_index> earlier = after ? after->watch_from : std::nullopt;
    return read_kv(group_, options, [machine = machine_, prefix = std::move(prefix), first, earlier, limit] {
        const log_index own = machine->revision().next();
        // The keys of the earlier pages may have changed since they were read.
        page made{.watch_from = std::min(own, earlier.value_or(own))};
        const auto& records = machine->records();
        for (auto at = records.lower_bound(first); at != records.end() && at->first.starts_with(prefix);
             ++at) {
            if (made.items.size() == limit) {
                made.next = cursor{made.items.back().key, made.watch_from};
                break;
            }
            made.items.push_back(machine->item_of(at->first, &at->second));
        }
        return made;
    });
}

std::size_t kv::size() const noexcept {
    return machine_->size();
}

// --- Writing.

kv::transaction& kv::transaction::expect(std::string_view key, log_index revision) {
    kv_step{kv_action::expect, revision.value, key}.write(steps_);
    return *this;
}

kv::transaction& kv::transaction::expect_present(std::string_view key) {
    kv_step{kv_action::expect_present, 0, key}.write(steps_);
    return *this;
}

kv::transaction& kv::transaction::expect_value(std::string_view key, std::string_view value) {
    kv_step{kv_action::expect_value, 0, key, value}.write(steps_);
    return *this;
}

kv::transaction& kv::transaction::expect(lease_id lease) {
    kv_step{kv_action::expect_lease, static_cast<std::uint64_t>(lease)}.write(steps_);
    return *this;
}

kv::transaction& kv::transaction::expect(const held_lock& lock) {
    return expect(lock.key_, lock.fencing_number_);
}

kv::transaction& kv::transaction::read(std::string_view key) {
    kv_step{kv_action::get, 0, key}.write(steps_);
    return *this;
}

kv::transaction& kv::transaction::put(std::string_view key, std::string_view value) {
    kv_step{kv_action::put_keeping, 0, key, value}.write(steps_);
    return *this;
}

kv::transaction& kv::transaction::put(std::string_view key, std::string_view value, expiry ends) {
    kv_step::putting(key, value, ends).write(steps_);
    return *this;
}

kv::transaction& kv::transaction::put(std::string_view key, std::string_view value, lease_id lease) {
    kv_step{kv_action::put_leased, static_cast<std::uint64_t>(lease), key, value}.write(steps_);
    return *this;
}

kv::transaction& kv::transaction::remove(std::string_view key) {
    kv_step{kv_action::erase, 0, key}.write(steps_);
    return *this;
}

kv::transaction& kv::transaction::expire_after(std::string_view key, std::chrono::milliseconds time) {
    kv_step::expiring(key, expiry::after(time)).write(steps_);
    return *this;
}

kv::transaction& kv::transaction::persist(std::string_view key) {
    kv_step::expiring(key, expiry::never()).write(steps_);
    return *this;
}

net::task<result<kv::receipt>> kv::commit(const transaction& steps, const call_options& options) {
    const std::span<const std::byte> command = steps.steps_.bytes();
    return write_kv(group_.hosted_, std::vector(command.begin(), command.end()), options);
}

net::task<result<kv::receipt>> kv::put(std::string_view key, std::string_view value,
                                       const call_options& options) {
    return write_kv(group_.hosted_, {{kv_action::put_keeping, 0, key, value}}, options);
}

net::task<result<kv::receipt>> kv::put(std::string_view key, std::string_view value, expiry ends,
                                       const call_options& options) {
    return write_kv(group_.hosted_, {kv_step::putting(key, value, ends)}, options);
}

net::task<result<kv::receipt>> kv::put(std::string_view key, std::string_view value, lease_id lease,
                                       const call_options& options) {
    return write_kv(group_.hosted_, {{kv_action::put_leased, static_cast<std::uint64_t>(lease), key, value}},
                    options);
}

net::task<result<kv::receipt>> kv::compare_and_set(std::string_view key, log_index expected,
                                                   std::string_view value, const call_options& options) {
    return write_kv(group_.hosted_,
                    {{kv_action::expect, expected.value, key}, {kv_action::put_keeping, 0, key, value}},
                    options);
}

net::task<result<kv::receipt>> kv::compare_and_set(std::string_view key, log_index expected,
                                                   std::string_view value, expiry ends,
                                                   const call_options& options) {
    return write_kv(group_.hosted_,
                    {{kv_action::expect, expected.value, key}, kv_step::putting(key, value, ends)}, options);
}

net::task<result<kv::receipt>> kv::remove(std::string_view key, const call_options& options) {
    return write_kv(group_.hosted_, {{kv_action::erase, 0, key}}, options);
}

net::task<result<kv::receipt>> kv::remove(std::string_view key, log_index expected,
                                          const call_options& options) {
    return write_kv(group_.hosted_, {{kv_action::expect, expected.value, key}, {kv_action::erase, 0, key}},
                    options);
}

net::task<result<kv::receipt>> kv::expire_after(std::string_view key, std::chrono::milliseconds time,
                                                const call_options& options) {
    return write_kv(group_.hosted_, {kv_step::expiring(key, expiry::after(time))}, options);
}

net::task<result<kv::receipt>> kv::persist(std::string_view key, const call_options& options) {
    return write_kv(group_.hosted_, {kv_step::expiring(key, expiry::never())}, options);
}

net::task<result<kv::receipt>> kv::add(std::string_view key, std::int64_t amount,
                                       const call_options& options) {
    return write_kv(group_.hosted_, {{kv_action::add, static_cast<std::uint64_t>(amount), key}}, options);
}

net::task<result<kv::receipt>> kv::raise_revisions(log_index floor, const call_options& options) {
    return write_kv(group_.hosted_, {{kv_action::raise, floor.value}}, options);
}

net::task<result<kv::receipt>> kv::resolve(operation_id which, const call_options& options) {
    return await_kv_reply(group_.hosted_, group_.resolve(which, options));
}

// --- Leases and locks.

net::task<result<kv::receipt>> kv::grant(std::chrono::milliseconds length, const call_options& options) {
    const auto milliseconds = static_cast<std::uint64_t>(std::max<std::int64_t>(length.count(), 0));
    return write_kv(group_.hosted_, {{kv_action::grant, milliseconds}}, options);
}

net::task<result<kv::receipt>> kv::renew(lease_id lease, const call_options& options) {
    return write_kv(group_.hosted_, {{kv_action::renew, static_cast<std::uint64_t>(lease)}}, options);
}

net::task<result<kv::receipt>> kv::revoke(lease_id lease, const call_options& options) {
    return write_kv(group_.hosted_, {{kv_action::revoke, static_cast<std::uint64_t>(lease)}}, options);
}

net::task<result<>> kv::with_lease(std::chrono::milliseconds length,
                                   std::function<net::task<>(const held_lease&)> work,
                                   const call_options& options) {
    return kv_lock::run(*this, machine_, {std::nullopt, {}, length, std::move(work), options});
}

net::task<result<>> kv::with_lock(std::string key, std::string holder, std::chrono::milliseconds length,
                                  std::function<net::task<>(const held_lock&)> work,
                                  const call_options& options) {
    return kv_lock::run(*this, machine_,
                        {std::move(key), std::move(holder), length, std::move(work), options});
}

// --- Events.

struct kv::watcher::state {
    state(std::shared_ptr<kv_machine> watched, std::string key, bool is_prefix, log_index from)
        : machine(std::move(watched)),
          cursor(machine->feed(), std::move(key), is_prefix, from, [this] { changed.set(); }) {}

    [[nodiscard]] static net::task<std::vector<event>> next(std::shared_ptr<state> own);

    [[nodiscard]] net::task<> until_changed() { co_await changed.wait(); }

    const std::shared_ptr<kv_machine> machine;
    net::event changed;
    kv_cursor cursor;
};

net::task<std::vector<kv::event>> kv::watcher::state::next(std::shared_ptr<state> own) {
    hosted_group& watched = own->machine->feed().group();
    const auto fail = [&](errc code, const std::string& reason) {
        throw_error(code, fmt::format("watching \"{}\" in group {} from revision {}: {}", own->cursor.key(),
                                      watched.name(), own->cursor.position().value, reason));
    };
    // The first wait ends at once, unless the task is cancelled.
    for (own->changed.set();;) {
        co_await own->changed.wait();
        co_await cancellation_check();
        own->changed.reset();
        if (!watched.failure().empty()) {
            fail(errc::unavailable, watched.failure());
        } else if (own->cursor.has_gap()) {
            fail(errc::compacted,
                 "this node no longer has these changes: read again, and watch from there on");
        } else if (own->cursor.has_changes()) {
            co_return own->cursor.take();
        } else if (watched.was_removed()) {
            fail(errc::unavailable, watched.diagnose());
        } else if (own->cursor.position() > own->machine->revision().next()) {
            net::task<> checking =
                watched.check_position(own->cursor.position(), [own] { return own->machine->revision(); });
            co_await net::when_any(own->until_changed(), std::move(checking));
        }
    }
}

kv::watcher::watcher(std::shared_ptr<state> shared) noexcept : state_(std::move(shared)) {}

net::task<std::vector<kv::event>> kv::watcher::next() {
    return state::next(state_);
}

log_index kv::watcher::position() const noexcept {
    return state_->cursor.position();
}

kv::watcher kv::watch(std::string key, log_index from) const {
    return watcher(std::make_shared<watcher::state>(machine_, std::move(key), false, from));
}

kv::watcher kv::watch_prefix(std::string prefix, log_index from) const {
    return watcher(std::make_shared<watcher::state>(machine_, std::move(prefix), true, from));
}

subscription kv::on_change(std::string key, event_callback callback, std::function<void()> on_loaded) const {
    return start_kv_subscriber(std::make_shared<kv_subscriber>(machine_, std::move(key), false,
                                                               std::move(callback), std::move(on_loaded)));
}

subscription kv::on_change_prefix(std::string prefix, event_callback callback,
                                  std::function<void()> on_loaded) const {
    return start_kv_subscriber(std::make_shared<kv_subscriber>(machine_, std::move(prefix), true,
                                                               std::move(callback), std::move(on_loaded)));
}

} // namespace phoenix::replication::raft
