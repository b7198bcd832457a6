// A node that runs on a thread of its own, for programs with worker threads, or without coroutines.
//
//   replication::node_thread node(options);
//   node.wait_until_caught_up();
//   const auto flags = node.view_of<map<std::string, bool>>("flags");
//   // on any thread:
//   const bool is_known = flags->contains("dark");                                       // see view.hpp
//   node.increment("hits").throw_if_failed();                                            // does not wait
//   node.update<map<std::string, bool>>("flags", [](auto map) { map.put("dark", true); }).throw_if_failed();
//   node.flush().throw_if_failed();                                                      // `flags` shows it now
//   const node_status status = node.call([](replication::node& n) { return n.status(); }).get();
//
// All member functions but the destructor are thread-safe. Those that block throw errc::invalid_request on the node's
// own thread. The calls and writes of one thread begin in order. docs/guides/embedding.md is the guide. Link
// phoenix::threads.
//
// A forked child lacks the node's thread. There, writes, flush(), calls, views and all functions that block fail with
// net::errc::loop_after_fork. The child may destroy the object, which does not affect the parent.
#pragma once

#include <phoenix/crdt/detail/replica_totals.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/replication/call_options.hpp>
#include <phoenix/replication/detail/job.hpp>
#include <phoenix/replication/expiry.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/view.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <thread>
#include <utility>

namespace phoenix::replication {

namespace detail {
class thread_host;
}

namespace agents {
template <class T>
class field;

namespace detail {
template <class T>
class field_copy;
}
} // namespace agents

struct thread_options {
    /// The number of calls and writes that may wait, from 2 to 2^24, rounded up to a power of two. It also limits the
    /// tasks that run at once, and the keys for which one thread's increments are combined.
    std::size_t queue_capacity = 16'384;
    /// The least time between two collections of increments, unless a later call or write needs one.
    net::nanoseconds increment_interval = std::chrono::milliseconds(1);
    /// The number of changed objects by which a view may fall behind. Beyond that, it is copied anew.
    std::size_t view_backlog_max = 262'144;
    /// The time for which the node keeps working for unfinished tasks after a stop. They are then cancelled.
    net::nanoseconds stop_grace = std::chrono::seconds(5);
    /// Called on the node's thread before node::run(), for example to add services or to open keyspaces.
    std::function<void(node&)> before_run = {};
    /// Called on the node's thread before the node is destroyed, even after a failure of the node or of `before_run`.
    /// It must destroy the agents and other handles that the program has kept. An exception is logged.
    std::function<void(node&)> after_run = {};
    /// Called on the node's thread for each queued write, or sum of increments, that has failed. It is logged, too.
    std::function<void(std::string_view key, const result<>& failure)> on_write_failure = {};
    net::loop_options loop = {};

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

class node_thread {
public:
    /// Each constructor starts the thread, and returns once the node exists. It throws the exceptions of the matching
    /// constructor of `node`, of net::loop, and of thread_options::before_run. The thread blocks all signals. Calls,
    /// writes and views begin once the node has read its directory, or on a guest, once it has loaded. For a guest, the
    /// constructor first waits for borrow_identity(), and throws its errors.
    explicit node_thread(const node_options& options, thread_options thread = {});
    node_thread(type_registry types, const node_options& options, thread_options thread = {});

    /// A template, so that only programs with agents need their library.
    template <std::same_as<agents::schema> Schema>
    node_thread(const node_options& options, const Schema& schema, thread_options thread = {})
        : node_thread(std::move(thread), options, [&](net::loop& loop, const node_options& complete) {
              return std::make_unique<node>(loop, complete, schema);
          }) {}

    node_thread(const node_thread&) = delete;
    node_thread& operator=(const node_thread&) = delete;

    /// Like stop(), but a failure is only logged. Must not run on the node's thread.
    ~node_thread();

    /// Blocks until node::caught_up() has returned, and the views show that state. Throws errc::stopping, or the
    /// exception of node::run().
    void wait_until_caught_up();

    /// Refuses further calls and writes, carries out those that were accepted, and stops the node in an orderly way
    /// (node::run). Blocks until then, and throws the exception of node::run(), or else that of the first failed task
    /// of spawn(), if any. May be called again.
    void stop();

    /// Begins a stop, without waiting for it.
    void request_stop() noexcept;

    // --- Calls.

    /// Calls function(node) on the node's thread. If that returns a net::task, runs the task, and keeps `function`
    /// alive meanwhile. The future gets a copy of the value, or the exception. Handles such as `object` stay bound to
    /// the node's thread, so don't return them. `function` must not block.
    ///
    /// Each call is answered. With errc::overloaded or errc::stopping, the function was not called, unless it has
    /// thrown these itself. errc::interrupted means that a stop has cancelled its task.
    ///
    /// A call from the node's own thread returns a deferred future. On that thread, its get() throws
    /// errc::invalid_request instead of waiting for itself. The call stays queued.
    template <class Function>
    [[nodiscard]] std::future<detail::call_value<Function>> call(Function function) {
        std::promise<detail::call_value<Function>> promise;
        auto future = promise.get_future();
        call(std::move(function), std::move(promise));
        if (!is_own_thread()) [[likely]] {
            return future;
        }
        return std::async(
            std::launch::deferred, [answer = std::move(future), own = std::this_thread::get_id()]() mutable {
                if (std::this_thread::get_id() == own &&
                    answer.wait_for(std::chrono::seconds(0)) != std::future_status::ready) {
                    throw_error(errc::invalid_request, "waiting for a call: expected another thread than the "
                                                       "node's, which would wait for itself");
                }
                return answer.get();
            });
    }

    /// Like the function above, but calls callback(std::exception_ptr, value) once; without the value if it is void.
    /// After a failure, the value is default-constructed. The callback runs on the node's thread, or within this
    /// function if the call is refused at once. For Asio's completion tokens, use net::async_call().
    ///
    /// Any thread may cancel the call through `stop`. A function that still waits is then not called, and a task is
    /// cancelled. The answer is net::errc::canceled, unless the task ends otherwise. Its writes so far are not undone.
    template <class Function, class Callback>
    void call(Function function, Callback callback, std::stop_token stop = {}) {
        using checked = detail::check_call<Function>;
        constexpr bool takes_answer = detail::call_receiver<Callback, typename checked::value_type>;
        static_assert(takes_answer, "the callback of call() takes the error first: write "
                                    "[](std::exception_ptr error, auto value), without a value for void");
        if constexpr (checked::takes_node && checked::is_runnable && takes_answer) {
            submit(std::unique_ptr<detail::call_job>(
                       new detail::typed_call<Function, Callback>(std::move(function), std::move(callback))),
                   std::move(stop));
        }
    }

    /// Queues function(node) like a call, and runs the task that it returns in the background. The result is that of a
    /// queued write. An exception of the task is logged as an error, and thrown by stop().
    ///
    /// The task is cancelled as soon as a stop begins, and the node keeps working for it for up to `stop_grace`. For
    /// last steps that wait, such as the release of a lock, run the task inside net::shielded(). If they outlast the
    /// grace, the node stops, and the task fails with errc::interrupted.
    template <class Function>
    result<> spawn(Function function) {
        static_assert(std::is_same_v<typename detail::check_call<Function>::returned, net::task<>>,
                      "spawn() expects a function that returns a net::task<>: use call() for a result");
        return submit_background(std::unique_ptr<detail::call_job>(
            new detail::typed_call(std::move(function), [](const std::exception_ptr&) {})));
    }

    /// Calls start(node) on the node's thread, and keeps the subscription there until the returned one ends or the node
    /// stops. Blocks, and throws errc::stopping or the exception of `start`.
    ///
    /// The result may end on any thread, and may outlive this object. On another thread than the node's, ending it
    /// blocks until the callback can no longer run, so don't hold a lock that a callback needs.
    subscription subscribe(const std::function<subscription(node&)>& start);

    // --- Views. Opening one blocks until the objects are copied, so open it once and keep it. Throws errc::stopping,
    // and like node::open(). Of the call_options, flush() and most views take only a timeout.

    /// The node's thread copies the object once; a large collection in slices (crdt/slice.hpp), over many turns.
    template <detail::checked_crdt T>
    [[nodiscard]] view<T> view_of(std::string key) {
        using stored = stored_type<T>;
        type_registry::declare_opened<T>();
        return view<T>(
            open_view([key = std::move(key)](node& owner, change_feed& changes, detail::view_sink& sink) {
                sink.begin(std::make_unique<detail::object_copy<stored>>(stored()));
                return detail::feed_object(owner, changes, sink, typed<stored>(owner, {.key = key}));
            }));
    }

    /// Views a field of any tier, as in `view_of(&worker_state::region, "7")`, and keeps it open. The result is a
    /// view<T>. It shows the values that field::on_change() reports, so its reads are not linearizable.
    ///
    /// First calls wait_until_caught_up() and field::read(timeout), so that the view starts with a value that a read
    /// could return. Throws their errors, and like call() and node::open_agent().
    ///
    /// A consensus field needs neither peers nor a quorum: its view starts from this node's copy, which first catches
    /// up if a leader answers. The level `local` skips that step, and `majority` insists on it. Throws
    /// errc::unavailable if this node has not had the data within the timeout.
    template <class State, class T>
    [[nodiscard]] basic_view<pinned<T>> view_of(agents::field<T> State::* member, std::string agent_id,
                                                const call_options& options = std::chrono::seconds(30)) {
        using copy = agents::detail::field_copy<T>;
        const auto open = [&](node& owner) {
            return owner.open_agent<State>(agent_id).*member;
        };
        detail::expect_no_token(options, "opening a view");
        expect_other_thread("opening a view");
        call_options first = options;
        if (!call([&](node& owner) { return copy::is_agreed(open(owner)); }).get()) {
            first = detail::only_timeout(options, "opening a view");
            wait_until_caught_up();
        } else if (!options.level) {
            call([&](node& owner) { return copy::refresh(open(owner), options.timeout); }).get();
            first.level = consistency_level::local;
        }
        call([&](node& owner) { return read_once(open(owner), first); }).get();
        // The source has a handle of its own, so that a local field keeps its value while the view starts anew.
        return basic_view<pinned<T>>(
            open_view([member, id = std::move(agent_id), field = std::optional<agents::field<T>>()](
                          node& owner, change_feed&, detail::view_sink& sink) mutable {
                field.emplace(owner.open_agent<State>(id).*member);
                sink.begin(std::make_unique<detail::object_copy<copy>>(copy()));
                return copy::follow(
                    *field, [&sink](const detail::shared_patch& patch) { sink.add(patch); },
                    [&sink] { sink.complete(); });
            }));
    }

    /// Views all objects of type T whose keys begin with `prefix`. It shows the changes of a node::batch() together.
    template <detail::checked_crdt T>
    [[nodiscard]] prefix_view<T> view_of_prefix(std::string prefix) {
        using stored = stored_type<T>;
        type_registry::declare_opened<T>();
        return prefix_view<T>(open_view(
            [prefix = std::move(prefix)](node& owner, change_feed& changes, detail::view_sink& sink) {
                sink.begin(std::make_unique<detail::prefix_copy<stored>>());
                const auto complete = [&sink] {
                    sink.complete();
                };
                return detail::follow(changes,
                                      typed<stored>(owner, {.key = prefix,
                                                            .is_prefix = true,
                                                            .on_loaded = complete,
                                                            .first = detail::first_state::sliced}),
                                      [&sink](const detail::shared_patch& patch) { sink.add(patch); });
            }));
    }

    /// Like the functions above, for objects of a keyspace of this node, whether it is their replica or not. Such a
    /// view follows the replicas like keyspace::on_change(), and flush() does not wait for that. Throws
    /// errc::unavailable if a shard has no replica within the timeout.
    template <detail::checked_crdt T, std::same_as<keyspace> Keyspace>
    [[nodiscard]] view<T> view_of(Keyspace& space, std::string key,
                                  const call_options& options = std::chrono::seconds(30)) {
        return view<T>(open_placed<T>(space, {.key = std::move(key)}, options, [] {
            return std::make_unique<detail::object_copy<stored_type<T>>>(stored_type<T>());
        }));
    }

    template <detail::checked_crdt T, std::same_as<keyspace> Keyspace>
    [[nodiscard]] prefix_view<T> view_of_prefix(Keyspace& space, std::string prefix,
                                                const call_options& options = std::chrono::seconds(30)) {
        return prefix_view<T>(
            open_placed<T>(space, {.key = std::move(prefix), .is_prefix = true}, options,
                           [] { return std::make_unique<detail::prefix_copy<stored_type<T>>>(); }));
    }

    /// Views the value of a key of this node's kv, or the values under a prefix. The view shows a state that the kv has
    /// had, with whole transactions, but follows like kv::on_change(): it may be stale, and flush() does not wait for
    /// it. Opening needs no quorum. Throws errc::unavailable if this node has not had the data within the timeout.
    [[nodiscard]] basic_view<pinned<std::string>>
    view_of(const raft::kv& store, std::string key, const call_options& options = std::chrono::seconds(30));
    [[nodiscard]] table_view<std::string>
    view_of_prefix(const raft::kv& store, std::string prefix,
                   const call_options& options = std::chrono::seconds(30));

    /// Views the visible entries of a presence room, under the keys "NODE:INCARNATION:ID". The view follows
    /// presence::on_change(), entry by entry, and flush() does not wait for that. An entry that is not a T is logged, and left out.
    template <class T>
    [[nodiscard]] table_view<presence_entry<T>> view_of_presence(std::string room) {
        return table_view<presence_entry<T>>(
            open_view([room = std::move(room)](node& owner, change_feed&, detail::view_sink& sink) {
                return feed_room<T>(*detail::node_access::rooms(owner), room, sink);
            }));
    }

    // --- Writes that do not wait. The result is `ok` if the write is queued, and otherwise `rejected` with
    // errc::overloaded or errc::stopping. flush() and thread_options::on_write_failure report later failures.

    /// Queues object::update(). `change` runs later on the node's thread, so it must capture by value.
    template <detail::checked_crdt T, class Change>
    result<> update(std::string key, Change change) {
        return write<T>(std::move(key),
                        [change = std::move(change)](object<T> target) mutable { target.update(change); });
    }

    /// Like the function above, and sets the deadline in the same turn.
    template <detail::checked_crdt T, class Change>
    result<> update(std::string key, Change change, expiry ends) {
        return write<T>(std::move(key), [change = std::move(change), ends](object<T> target) mutable {
            target.update(change);
            detail::apply_expiry(target, ends.lifetime(), ends.keeps_deadline());
        });
    }

    /// Queues object::shrink(), which works even while the memory is full.
    template <detail::checked_crdt T, class Change>
    result<> shrink(std::string key, Change change) {
        return write<T>(std::move(key),
                        [change = std::move(change)](object<T> target) mutable { target.shrink(change); });
    }

    template <detail::checked_crdt T>
    result<> remove(std::string key) {
        return write<T>(std::move(key), [](object<T> target) { target.remove(); });
    }

    template <detail::checked_crdt T>
    result<> expire_after(std::string key, std::chrono::microseconds lifetime) {
        return write<T>(std::move(key), [lifetime](object<T> target) { target.expire_after(lifetime); });
    }

    template <detail::checked_crdt T>
    result<> persist(std::string key) {
        return write<T>(std::move(key), [](object<T> target) { target.persist(); });
    }

    /// Adds `amount` to a counter. A thread's increments and decrements of a key are summed up until the node collects
    /// them, which makes this much cheaper than update(). The counter accepts or refuses the sum as a whole. Throws
    /// crdt::errc::negative_amount, as an editor does.
    template <detail::checked_crdt Counter = counter>
    result<> increment(std::string_view key, std::int64_t amount = 1) {
        return submit(key, {&detail::apply_increment<Counter>, checked_amount("increment", amount),
                            detail::no_lifetime});
    }

    /// Like the function above, and sets the deadline in the same turn. Only increments with expiry::unless_set() are
    /// summed up.
    template <detail::checked_crdt Counter = counter>
        requires expirable<stored_type<Counter>>
    result<> increment(std::string_view key, std::int64_t amount, expiry ends) {
        const std::int64_t added = checked_amount("increment", amount);
        if (!ends.keeps_deadline() || added == 0 || ends.lifetime().count() == 0) {
            // A sum has only the lifetime of its first increment, which must leave a counter with that deadline.
            return update<Counter>(std::string(key), [added](auto count) { count.increment(added); }, ends);
        }
        return submit(key, {&detail::apply_increment<Counter>, added, ends.lifetime()});
    }

    /// Like increment(), but subtracts `amount`.
    template <detail::checked_crdt Counter = counter>
    result<> decrement(std::string_view key, std::int64_t amount = 1) {
        if constexpr (requires { typename Counter::operation; }) {
            // Otherwise, the call would succeed whenever it shares a sum with a larger increment.
            static_assert(
                std::is_constructible_v<typename Counter::operation, crdt::counter_operations::decrement>,
                "decrement() expects a counter that can go down");
        }
        return submit(key, {&detail::apply_increment<Counter>, -checked_amount("decrement", amount),
                            detail::no_lifetime});
    }

    /// Blocks until the node has made all writes that were queued before, and all views show them. It does not wait for
    /// other nodes or for the disk. A full queue does not refuse it, so it also serves to wait for room.
    ///
    /// If writes of the calling thread have failed since its last flush(), returns the first failure; the other writes
    /// were made. Returns `unknown` with net::errc::timed_out after the timeout. During a stop, waits for its end.
    result<> flush(const call_options& options = std::chrono::seconds(30));

private:
    using node_factory = std::function<std::unique_ptr<node>(net::loop&, const node_options&)>;

    node_thread(thread_options thread, const node_options& options, const node_factory& make_node);

    [[nodiscard]] bool is_own_thread() const noexcept;

    [[nodiscard]] static std::int64_t checked_amount(const char* call, std::int64_t amount) {
        return amount >= 0 ? amount : static_cast<std::int64_t>(crdt::detail::unsigned_amount(call, amount));
    }

    template <class T>
    [[nodiscard]] static detail::follow_request typed(node& owner, detail::follow_request request) {
        request.type = &detail::node_access::objects(owner).types().at<T>();
        request.snapshot = &detail::snapshot_of<T>;
        return request;
    }

    // The typed handle does not fit here: it skips the events of an entry that has changed to another type.
    template <class T>
    [[nodiscard]] static subscription feed_room(presence_registry& rooms, const std::string& room,
                                                detail::view_sink& sink) {
        using entry = presence_entry<T>;
        sink.begin(std::make_unique<detail::prefix_copy<detail::plain_state<entry>>>());
        const std::size_t present = rooms.size(room);
        if (present == 0) {
            sink.complete();
        }
        return rooms.subscribe(room, [&sink, awaited = present](const encoded_change& change) mutable {
            const crdt::replica_id& owner = change.entry.owner;
            const presence_record& record = *change.entry.record;
            bool is_foreign = false;
            detail::put_values<entry>(sink, [&](auto put) {
                const bool has_left = change.what == presence_event::left;
                std::optional<entry> decoded = has_left ? std::nullopt : entry::decode(change.entry);
                is_foreign = !has_left && !decoded;
                put(std::to_string(owner.node) + ':' + std::to_string(owner.incarnation) + ':' +
                        std::to_string(record.id),
                    std::move(decoded));
            });
            if (awaited > 0 && --awaited == 0) {
                sink.complete();
            }
            if (is_foreign) {
                throw_error(errc::schema_mismatch, "viewing the room " + record.room + ": an entry of node " +
                                                       std::to_string(owner.node) +
                                                       " has another type: use the same type on all nodes");
            }
        });
    }

    template <class T, class Keyspace, class MakeCopy>
    [[nodiscard]] std::shared_ptr<const detail::view_state>
    open_placed(Keyspace& space, const detail::follow_request& topic, const call_options& options,
                MakeCopy make_copy) {
        type_registry::declare_opened<T>();
        wait_until_caught_up();
        call([&](node&) { return or_throw(space.until_served(topic.key, topic.is_prefix, options)); }).get();
        return open_view([&space, topic, make_copy](node& owner, change_feed&, detail::view_sink& sink) {
            detail::follow_request request = typed<stored_type<T>>(owner, topic);
            request.first = detail::first_state::sliced;
            request.on_loaded = [&sink] {
                sink.complete();
            };
            sink.begin(make_copy());
            return raw_keyspace::of(space).follow(
                std::move(request), [&sink](const detail::shared_patch& patch) { sink.add(patch); });
        });
    }

    template <class T>
    [[nodiscard]] static net::task<> read_once(agents::field<T> field, call_options options) {
        const auto ignore = [](const T&) {
            return true;
        };
        const result<bool> found = co_await field.read(ignore, options);
        found.throw_if_failed();
    }

    template <class T, class Use>
    result<> write(std::string key, Use use) {
        auto run = [use = std::move(use)](node& owner, const std::string& name) mutable {
            use(owner.open<T>(name));
        };
        return submit(
            std::unique_ptr<detail::write_job>(new detail::typed_write(std::move(key), std::move(run))));
    }

    [[nodiscard]] std::shared_ptr<const detail::view_state>
    open_kv_view(const raft::kv& store, std::string key, bool is_prefix, const call_options& options);
    /// Throws errc::invalid_request on the node's thread.
    void expect_other_thread(std::string_view action) const;
    void submit(std::unique_ptr<detail::call_job> call, std::stop_token stop);
    result<> submit_background(std::unique_ptr<detail::call_job> call);
    result<> submit(std::unique_ptr<detail::write_job> write);
    result<> submit(std::string_view key, const detail::increment& added);
    [[nodiscard]] std::shared_ptr<const detail::view_state> open_view(detail::view_source source);

    /// Subscriptions have weak references to it.
    const std::shared_ptr<detail::thread_host> host_;
};

} // namespace phoenix::replication
