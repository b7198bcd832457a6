#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/replication/agents/accept_clients.hpp>
#include <phoenix/replication/client.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "node/node_impl.hpp"
#include "services/client/client_server.hpp"
#include "services/client/copy_reader.hpp"

#include <map>
#include <memory>
#include <new>

namespace phoenix::replication::detail {

namespace {

/// Offers fields to the clients of a node. It uses them like any program, so it need not know their tiers or replicas.
class field_clients final : public client_keyspace {
public:
    /// The arguments belong to the node's ordinary objects.
    field_clients(const object_store& ordinary, change_feed& changes)
        : changes_(changes), objects_(ordinary.types(), {node_id(codec::client_node), 1}) {
        objects_.set_wall_clock([&ordinary] { return ordinary.wall_time(); });
    }

    void offer(const std::string& name, client_field field) { fields_[name] = std::move(field); }

private:
    using slot = agents::detail::field_slot;

    /// The object that stands for a field while clients follow it.
    struct followed_field {
        followed_field(object_store& store, copy_topic name) : objects(store), topic(std::move(name)) {}

        followed_field(const followed_field&) = delete;
        followed_field& operator=(const followed_field&) = delete;

        ~followed_field() {
            try {
                publish({});
            } catch (const std::bad_alloc&) { // NOLINT(bugprone-empty-catch): the next follower replaces it
            }
        }

        void publish(const std::vector<std::byte>& state) {
            const auto action = state.empty() ? codec::copy_action::erase : codec::copy_action::replace;
            copy_reader::store(objects, {action, topic.type, topic.key, state});
            while (objects.reclaimer().free_some()) {
            }
        }

        object_store& objects;
        const copy_topic topic;
        subscription source;
    };

    [[nodiscard]] const client_field& field_of(const std::string& key) const {
        const auto found = fields_.find(slot::field_in(key));
        if (found == fields_.end() || found->first == key) {
            throw_error(errc::invalid_request,
                        "expected a key such as \"worker.region/7\", of a field that was passed to "
                        "accept_client_reads() or accept_client_writes(), found " +
                            quote_key(key));
        }
        return found->second;
    }

    object_store& objects() override { return objects_; }

    subscription follow(const copy_topic& topic, std::function<void()> on_loaded) override {
        if (topic.is_prefix) {
            throw_error(errc::invalid_request, "following fields: expected keys, found a prefix");
        }
        const client_field& field = field_of(topic.key);
        if (field.type->id() != topic.type) {
            on_loaded();
            return {};
        }
        const auto followed = std::make_shared<followed_field>(objects_, topic);
        followed->source =
            field.follow(slot::agent_in(topic.key), std::bind_front(&followed_field::publish, followed.get()),
                         std::move(on_loaded));
        return subscription(followed);
    }

    net::task<result<>> write(codec::client_write message, consistency_level wanted, net::nanoseconds timeout,
                              bool is_followed) override {
        const client_field& field = field_of(message.key);
        if (!field.write) {
            throw_error(errc::invalid_request, "clients can only read " + quote_key(message.key) +
                                                   ": call accept_client_writes() on the member");
        }
        if (field.type->id() != message.type) {
            throw_error(errc::invalid_request, "expected the field's type " + quote_key(field.type->name()) +
                                                   ", found " + type_to_string(message.type));
        }
        const std::string_view agent = slot::agent_in(message.key);
        result<> status = co_await field.write(agent, message, wanted, timeout);
        if (is_followed) {
            // By the end of the next round, the field's subscribers have all updates of this node.
            const auto delivered = std::make_shared<net::event>();
            changes_.defer([delivered] { delivered->set(); });
            co_await delivered->wait();
        }
        co_return status;
    }

    change_feed& changes_;
    object_store objects_;
    /// By name, such as "worker.region".
    std::map<std::string, client_field, std::less<>> fields_;
};

} // namespace

void client_access::offer(node& member, const std::string& name, client_field field) {
    client_server& server = clients_of(*member.impl_);
    const std::string keyspace = codec::client_subscribe::agent_fields;
    auto* fields = dynamic_cast<field_clients*>(server.find_keyspace(keyspace));
    if (fields == nullptr) {
        auto added = std::make_unique<field_clients>(member.objects_, member.changes_);
        fields = added.get();
        server.add_keyspace(keyspace, std::move(added));
    }
    fields->offer(name, std::move(field));
}

} // namespace phoenix::replication::detail
