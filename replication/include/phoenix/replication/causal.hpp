// Causal broadcast, and the pure operation-based types that it replicates.
//
//   const auto posts = std::make_shared<timeline>();                // a causal::handler
//   causal::causal_service& ordered = node.open_causal(posts);      // on every member, before run()
//   const result<> asked = ordered.publish(question);
//   const crdt::version_vector seen = ordered.delivered();
//   const result<> replied = elsewhere.publish(answer, seen);    // queued until that node has the question
//
// Every node delivers each operation once, and only after all operations that it depends on. Implement a handler for
// operations of your own. For sets, registers and counters, use pure_store, at the end of this file.
//
// docs/guides/messages.md describes restarts and stability. Source: K. Birman, A. Schiper, P. Stephenson,
// Lightweight Causal and Atomic Group Multicast (1991).
#pragma once

#include <phoenix/crdt/operation_log.hpp>
#include <phoenix/crdt/operations.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/replication/result.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <system_error>
#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::replication {
class node;
}

namespace phoenix::replication::causal {

// --- Status.

/// Numbers of events since the service was created.
struct causal_counters {
    /// Delivered operations of this node.
    std::uint64_t published = 0;
    /// Delivered operations of all nodes.
    std::uint64_t delivered = 0;
    /// Queued operations of this node that were given up.
    std::uint64_t dropped = 0;
    /// Delivered operations that are concurrent with one that was announced as stable.
    std::uint64_t late = 0;
    /// Checkpoints that this node has written, has merged, and has failed to save or merge.
    std::uint64_t states_saved = 0;
    std::uint64_t states_merged = 0;
    std::uint64_t states_failed = 0;
    /// Exceptions from handler::deliver(), stabilize() and dropped().
    std::uint64_t handler_failures = 0;
};

struct buffer_usage {
    std::size_t operations = 0;
    std::size_t bytes = 0;
};

/// The condition of causal delivery on one node.
///
///   const causal::causal_status now = ordered.status();
///   if (now.stability_blocker != 0) { ... }         // no operation becomes stable without this node
struct causal_status {
    /// A member that keeps operations from becoming stable; 0 if there is none.
    node_id stability_blocker = 0;
    /// The reason why this node cannot deliver an operation, or merge or save a checkpoint; otherwise empty.
    std::string failure;
    /// Operations of this node that are not published yet.
    buffer_usage queue;
    /// The part of `log` that waits for dependencies. It waits for ever if these have died with their only holders.
    buffer_usage pending;
    /// The operations that no checkpoint has replaced.
    buffer_usage log;
    causal_counters counters;
};

// --- The broadcast.

struct operation {
    /// The replica that published the operation.
    crdt::replica_id origin;
    /// The dependencies: all operations that the origin had delivered before this one, including its own.
    crdt::version_vector past;
    std::vector<std::byte> payload;

    /// Each origin numbers its operations from 1.
    [[nodiscard]] crdt::dot id() const noexcept { return {origin, past.at(origin) + 1}; }
};

/// The interface through which a program receives operations in causal order.
///
///   class timeline final : public causal::handler {
///       void deliver(const causal::operation& post) override { posts_.emplace(post.id(), post.payload); }
///       std::vector<std::byte> save_state() const override { ... }           // for a node that has just started
///       void merge_state(std::span<const std::byte> state, const crdt::version_vector& covered) override { ... }
///   };
///
/// All functions are called on the loop's thread, one at a time. They may call causal_service::publish(), which then
/// queues the operation. They must not block.
class handler {
public:
    virtual ~handler() = default;

    /// Checks or completes an operation of this node, `self`, immediately before it is delivered. An exception refuses
    /// the operation.
    virtual void prepare(const crdt::replica_id& /*self*/, std::vector<std::byte>& /*payload*/) {}

    /// Applies an operation of any node. All operations in its past have been delivered, or were covered by
    /// merge_state(). If it cannot be applied, throw and change nothing: the node then reports the error, delivers
    /// nothing else, and tries again later.
    virtual void deliver(const operation& delivered) = 0;

    /// Announces that the operations in `stable` are causally stable: they are in the past of all operations that will
    /// be delivered from now on. The vector only grows. The exceptions are operations of a node that was not a member,
    /// of a fenced process, or of a node that has lost its data and finished loading without its peers. These are
    /// delivered like any other, and counted in causal_counters::late.
    virtual void stabilize(const crdt::version_vector& /*stable*/) {}

    /// Returns the effects of all operations so far, for a checkpoint that replaces them in the log. After an exception,
    /// the log keeps them.
    [[nodiscard]] virtual std::vector<std::byte> save_state() const = 0;

    /// Merges a result of any process's save_state(), which contains the effects of the operations in `covered`. These
    /// operations are not delivered afterwards. This node may already have delivered some of them. It may also have
    /// delivered other operations, whose effects must be kept. If the state cannot be merged, throw and change nothing:
    /// the node then reports the error, and tries again later.
    virtual void merge_state(std::span<const std::byte> state, const crdt::version_vector& covered) = 0;

    /// Announces that a queued operation of this node will never be delivered, here or elsewhere.
    virtual void dropped(std::span<const std::byte> /*payload*/, const std::system_error& /*why*/) {}

    /// Called only on a node with a directory: with true by node::open_causal(), and with false once the handler has all
    /// operations on the disk. In between, it passes through states that the node has long left, so do not show them.
    virtual void set_replaying(bool /*is_replaying*/) {}
};

/// The causal broadcast of one node. Use it only on the loop's thread.
class causal_service {
public:
    virtual ~causal_service() = default;

    /// Broadcasts an operation. It depends on all operations in `after`, and on all that this node delivers before it.
    ///
    /// The operation is queued while this node is loading or lacks an operation in `after`, or if the caller is the
    /// handler. Operations are delivered in the order of the calls, except that later ones can overtake an operation
    /// that waits for `after`. The queue holds 1 MiB, and drops an operation after 30 s.
    ///
    /// Throws errc::overloaded if the queue or the log is full. Throws errc::compacted while this node cannot merge a
    /// checkpoint, and errc::unavailable while it cannot deliver an operation (causal_status::failure). Also throws the
    /// errors of an ordinary write, for which the payload is one value, and those of handler::prepare(). After an
    /// exception, nothing was published.
    ///
    /// The result is `ok` if this node has delivered the operation; other nodes get it asynchronously. It is `unknown`
    /// with errc::queued if the operation will be passed to either handler::deliver() or handler::dropped() later.
    virtual result<> publish(std::vector<std::byte> payload, const crdt::version_vector& after = {}) = 0;

    /// The operations that this node has delivered, or whose effects it has merged.
    [[nodiscard]] virtual const crdt::version_vector& delivered() const noexcept = 0;

    /// The operations that are causally stable (handler::stabilize).
    [[nodiscard]] virtual const crdt::version_vector& stable() const noexcept = 0;

    /// Takes time in proportion to the operations in the log.
    [[nodiscard]] virtual causal_status status() const = 0;
};

// --- Pure operation-based types.

/// Optional callbacks, with the rules of a handler. `key` is valid during the call.
struct pure_callbacks {
    /// Called after an operation or a peer's state was applied to an object, and once for each object that the node has
    /// read from its directory.
    std::function<void(std::string_view key)> changed = {};
    /// Called if a queued operation of this node was dropped.
    std::function<void(std::string_view key, const std::system_error& why)> dropped = {};
};

/// Returns the ids of the operations in a vector.
[[nodiscard]] crdt::causal_context dots_of(const crdt::version_vector& operations);

/// The handler behind a pure_store: named objects of pure operation-based types (crdt/operation_log.hpp).
///
///   const auto objects = std::make_shared<causal::pure_objects<crdt::pure_counter>>();
///   causal::causal_service& ordered = node.open_causal(objects);
///   auto payload = objects->payload_of<crdt::pure_counter>("visits", crdt::counter_operations::increment{});
///   const result<> counted = ordered.publish(std::move(payload));
///   objects->find<crdt::pure_counter>("visits").value();
///
/// Most programs use pure_store. This class is for handlers that have further operations of their own.
///
/// A type is identified by its position in `Types`, so all nodes must list the same types in the same order. A later
/// release of a program may append types, but must not use them until all nodes run that release.
template <class... Types>
class pure_objects final : public handler {
public:
    explicit pure_objects(pure_callbacks callbacks = {}) : callbacks_(std::move(callbacks)) {}

    /// Returns an empty log if the object has had no operation. Valid until the next call of a handler's function.
    /// Throws errc::not_ready during a replay (handler::set_replaying).
    template <class Type>
    [[nodiscard]] const Type& find(std::string_view key) const {
        if (is_replaying_) {
            throw_error(errc::not_ready,
                        "reading an object: the node has not replayed the operations on its disk "
                        "yet: await node::until_directory_read(), and see causal_status::failure");
        }
        const auto& of = std::get<table<Type>>(tables_);
        const auto found = of.objects.find(key);
        return found != of.objects.end() ? found->second : of.empty;
    }

    /// Encodes an operation for causal_service::publish().
    template <class Type>
    [[nodiscard]] static std::vector<std::byte> payload_of(std::string_view key,
                                                           const typename Type::operation& what) {
        static_assert((std::is_same_v<Type, Types> || ...), "expected one of the listed types");
        constexpr std::array is_type{std::is_same_v<Type, Types>...};
        crdt::byte_writer out;
        out.write_varint(static_cast<std::uint64_t>(std::ranges::find(is_type, true) - is_type.begin()));
        out.write_string(key);
        crdt::write_value(out, what);
        crdt::write_value(out, false); // replaced by prepare()
        return out.take();
    }

    void prepare(const crdt::replica_id& self, std::vector<std::byte>& payload) override {
        decode(payload, [&]<class Type>(table<Type>&, std::string_view key, const auto& what, bool) {
            payload.back() = find<Type>(key).prepare(self, what) ? std::byte{1} : std::byte{0};
        });
    }

    void deliver(const operation& delivered) override {
        decode(delivered.payload,
               [&]<class Type>(table<Type>& of, std::string_view key, const auto& what, bool is_kept) {
                   Type& object = of.edit(key);
                   object.effect(delivered.id(), dots_of(delivered.past), what, is_kept);
                   if constexpr (Type::folds) {
                       // Operations that commute need no timestamps. They would pile up while a member is absent.
                       object.compact(object.context());
                   }
                   if (callbacks_.changed && !is_replaying_) {
                       callbacks_.changed(key);
                   }
               });
    }

    void stabilize(const crdt::version_vector& stable) override {
        const crdt::causal_context dots = dots_of(stable);
        std::apply([&](auto&... of) { (of.compact(dots), ...); }, tables_);
    }

    [[nodiscard]] std::vector<std::byte> save_state() const override {
        crdt::byte_writer out;
        out.write_varint(sizeof...(Types));
        std::apply([&](const auto&... of) { (of.write(out), ...); }, tables_);
        return out.take();
    }

    void merge_state(std::span<const std::byte> state, const crdt::version_vector& /*covered*/) override {
        crdt::byte_reader in(state);
        const std::size_t count = in.read_count(1, "types");
        std::size_t position = 0;
        const auto has_next = [&] {
            return position++ < count;
        };
        // Everything is decoded before anything changes. Braces evaluate their elements in order.
        const std::tuple<table<Types>...> theirs{(has_next() ? table<Types>::read(in) : table<Types>())...};
        for (; position < count; ++position) {
            if (in.read_varint() != 0) {
                in.fail("objects of only the first " + std::to_string(sizeof...(Types)) + " types");
            }
        }
        in.expect_end();
        (std::get<table<Types>>(tables_).join(std::get<table<Types>>(theirs)), ...);
        if (callbacks_.changed && !is_replaying_) {
            std::apply([&](const auto&... of) { (of.for_each_key(callbacks_.changed), ...); }, theirs);
        }
    }

    void dropped(std::span<const std::byte> payload, const std::system_error& why) override {
        if (callbacks_.dropped) {
            decode(payload,
                   [&](auto&, std::string_view key, const auto&, bool) { callbacks_.dropped(key, why); });
        }
    }

    void set_replaying(bool is_replaying) override {
        is_replaying_ = is_replaying;
        if (callbacks_.changed && !is_replaying_) {
            std::apply([&](const auto&... of) { (of.for_each_key(callbacks_.changed), ...); }, tables_);
        }
    }

private:
    template <class Type>
    struct table {
        [[nodiscard]] Type& edit(std::string_view key) {
            unstable.emplace(key);
            return objects[std::string(key)];
        }

        void compact(const crdt::causal_context& stable) {
            for (auto key = unstable.begin(); key != unstable.end();) {
                Type& object = objects.at(*key);
                object.compact(stable);
                key = stable.includes(object.context()) ? unstable.erase(key) : std::next(key);
            }
        }

        void join(const table& theirs) {
            for (const auto& [key, object] : theirs.objects) {
                edit(key).join(object);
            }
        }

        void for_each_key(const std::function<void(std::string_view)>& visit) const {
            for (const auto& [key, object] : objects) {
                visit(key);
            }
        }

        void write(crdt::byte_writer& out) const {
            out.write_varint(objects.size());
            for (const auto& [key, object] : objects) {
                out.write_string(key);
                object.write(out);
            }
        }

        [[nodiscard]] static table read(crdt::byte_reader& in) {
            table made;
            for (std::size_t left = in.read_count(2, "objects"); left > 0; --left) {
                const std::size_t at = in.position();
                std::string key(in.read_string());
                if (!made.objects.empty() && key <= made.objects.rbegin()->first) {
                    crdt::byte_reader::fail_at(at, "keys in ascending order, each once");
                }
                made.objects.emplace(std::move(key), Type::read_with_gaps(in));
            }
            return made;
        }

        std::map<std::string, Type, std::less<>> objects;
        /// The keys of all objects with operations that are not stable yet.
        std::set<std::string> unstable;
        Type empty;
    };

    /// Calls visit(table, key, operation, is_kept). Throws crdt::decode_error.
    template <class Visit>
    void decode(std::span<const std::byte> payload, const Visit& visit) {
        crdt::byte_reader in(payload);
        const std::uint64_t type = in.read_varint(sizeof...(Types) - 1, "the position of a type");
        const std::string_view key = in.read_string();
        const auto decode_as = [&]<class Type>(table<Type>& of) {
            const auto what = crdt::read_value<typename Type::operation>(in);
            const bool is_kept = crdt::read_value<bool>(in);
            in.expect_end();
            visit(of, key, what, is_kept);
        };
        std::uint64_t position = 0;
        std::apply([&](auto&... of) { ((position++ == type ? decode_as(of) : void()), ...); }, tables_);
    }

    pure_callbacks callbacks_;
    std::tuple<table<Types>...> tables_;
    bool is_replaying_ = false;
};

/// Pure operation-based sets, registers and counters (crdt/operation_log.hpp), replicated by causal delivery.
///
///   using names = crdt::pure_set<std::string>;
///   using shop = causal::pure_store<names, crdt::pure_counter>;    // the same types, in the same order, on all nodes
///   shop& store = node.open_causal<shop>();
///   auto shelf = store.open<names>("shelf");
///   const result<> added = shelf.publish(crdt::set_operations<std::string>::add{"tea"});
///   shelf.value().contains("tea");                            // true once the operation is delivered
///
/// Only operations travel; causal delivery provides their timestamps. Each object is compacted as its operations become
/// stable. The store lives as long as its node. Use it only on the loop's thread.
template <class... Types>
class pure_store {
public:
    using batch = crdt::operation_batch<std::string, Types...>;

    /// A handle on one object. Copies refer to the same object.
    template <class Type>
    class object {
    public:
        /// See causal_service::publish(). Also propagates the exceptions of the policy's check().
        result<> publish(const typename Type::operation& what, const crdt::version_vector& after = {}) {
            return store_->service_->publish(pure_objects<Types...>::template payload_of<Type>(key_, what),
                                             after);
        }

        [[nodiscard]] auto value() const { return log().value(); }

        /// Valid until the next operation is published, or until control returns to the loop. Like value(), it throws
        /// errc::not_ready until the node has read its directory.
        [[nodiscard]] const Type& log() const { return store_->objects_.template find<Type>(key_); }

    private:
        friend class pure_store;

        object(pure_store& store, std::string key) noexcept : store_(&store), key_(std::move(key)) {}

        pure_store* store_;
        std::string key_;
    };

    /// Only for node::open_causal().
    explicit pure_store(pure_callbacks callbacks = {}) : objects_(std::move(callbacks)) {}

    /// The service, for its status and its vectors. Publish only through the store.
    [[nodiscard]] causal_service& service() noexcept { return *service_; }

    /// Objects of different types may have the same key.
    template <class Type>
    [[nodiscard]] object<Type> open(std::string key) noexcept {
        return {*this, std::move(key)};
    }

    /// Publishes the operations of a batch one by one, and empties it. Appends those for which publish() throws to
    /// `refused`. The error is errc::queued if any operation was queued.
    result<> publish(batch& operations, std::vector<typename batch::refusal>& refused) {
        result<> all;
        operations.drain(
            [&]<class Type>(const std::string& key, const typename Type::operation& what) {
                if (result<> published = open<Type>(key).publish(what); !published) {
                    all = std::move(published);
                }
            },
            refused);
        return all;
    }

private:
    friend class replication::node;

    pure_objects<Types...> objects_;
    causal_service* service_ = nullptr;
};

} // namespace phoenix::replication::causal
