// Offers a keyspace to the clients of this node, who share the copies of the node's own subscriptions.
#pragma once

#include <phoenix/replication/keyspace.hpp>

#include "services/client/client_keyspace.hpp"

#include <cstdint>
#include <functional>
#include <map>

namespace phoenix::replication::detail {

class keyspace_clients final : public client_keyspace {
public:
    using write_check = std::function<void(const codec::client_write&)>;
    using write_body = void (*)(const operation_call&, const codec::client_write&);

    /// `keyspace` must outlive this object.
    explicit keyspace_clients(keyspace& space) noexcept : space_(space) {}

    /// Lets clients change objects of a type. `check` runs on their member, and may be empty. `body` runs on a replica.
    /// A further call for the type replaces only the check.
    void accept(const object_type& type, write_body body, write_check check);

private:
    struct writer {
        std::uint64_t operation = 0;
        write_check check = {};
    };

    [[nodiscard]] object_store& objects() override;
    [[nodiscard]] subscription follow(const copy_topic& topic, std::function<void()> on_loaded) override;
    [[nodiscard]] std::size_t shards_in(const copy_topic& topic) const override;
    [[nodiscard]] net::task<result<>> write(codec::client_write message, consistency_level wanted,
                                            net::nanoseconds timeout, bool is_followed) override;

    keyspace& space_;
    /// By the id of the type's latest version.
    std::map<std::uint64_t, writer> writers_;
};

} // namespace phoenix::replication::detail
