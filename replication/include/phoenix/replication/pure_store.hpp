// Pure operation-based sets, registers and counters (crdt/pure_types.hpp), replicated by causal delivery.
//
//   using names = crdt::pure_set<std::string>;
//   using shop = causal::pure_store<names, crdt::pure_counter>;    // the same types, in the same order, on all nodes
//   shop& store = node.open_causal<shop>();
//   auto shelf = store.open<names>("shelf");
//   const result<> added = shelf.publish(crdt::set_operations<std::string>::add{"tea"});
//   shelf.value().contains("tea");                            // true once the operation is delivered
//
// Only operations travel; causal delivery provides their timestamps. Each object is compacted as its operations become
// stable. The store lives as long as its node. Use it only on the loop's thread.
#pragma once

#include <phoenix/crdt/operation_batch.hpp>
#include <phoenix/replication/causal.hpp>
#include <phoenix/replication/pure_objects.hpp>

#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::causal {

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
            return store_->service_.publish(pure_objects<Types...>::template payload_of<Type>(key_, what),
                                            after);
        }

        [[nodiscard]] auto value() const { return log().value(); }

        /// Valid until the next operation is published, or until control returns to the loop.
        [[nodiscard]] const Type& log() const { return store_->objects_.template find<Type>(key_); }

    private:
        friend class pure_store;

        object(pure_store& store, std::string key) noexcept : store_(&store), key_(std::move(key)) {}

        pure_store* store_;
        std::string key_;
    };

    /// Programs use node::open_causal(). Throws errc::invalid_options.
    explicit pure_store(const causal_options& options = {}, pure_callbacks callbacks = {})
        : objects_(std::move(callbacks)), service_(objects_, options) {}

    /// The service, for its status and its vectors. Publish only through the store.
    [[nodiscard]] causal_service& service() noexcept { return service_; }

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
    pure_objects<Types...> objects_;
    causal_service service_;
};

} // namespace phoenix::replication::causal
