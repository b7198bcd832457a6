// A Phoenix node on each side, for workloads that measure replication.
#pragma once

#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/replication/node.hpp>

#include <bench/workloads/workload.hpp>

#include <stdexcept>
#include <string>

namespace bench {

namespace replication = phoenix::replication;

/// The objects of these workloads contain one value each.
using text_register = phoenix::crdt::lww_register<std::string>;

[[nodiscard]] replication::type_registry node_types();

/// Returns the address of a server's node, which listens on the server's port plus 1.
[[nodiscard]] net::endpoint node_address(const net::endpoint& server);

/// Returns the options of the server's node.
[[nodiscard]] replication::node_options server_node(const server_run& run);

/// Returns the options of the client's node, which uses the secret that the server has given to this client.
[[nodiscard]] replication::node_options client_node(const client_run& run);

/// Creates as many objects at the server's node as `plan::objects` specifies.
[[nodiscard]] net::task<> create_objects(const server_run* run, replication::node* node);

/// Explains why the node with this status has no link to the node at `address`.
[[nodiscard]] std::runtime_error no_link_error(const replication::node_status& status,
                                               const std::string& address);

/// Waits until a client's node has all objects of the server's node. Throws std::runtime_error if the server's node is
/// unreachable.
[[nodiscard]] net::task<> catch_up_with_server(replication::node* node);

/// A new folder below the current directory. The destructor deletes the folder and its contents.
class data_folder {
public:
    explicit data_folder(net::loop& here);
    data_folder(const data_folder&) = delete;
    data_folder& operator=(const data_folder&) = delete;
    ~data_folder();

    [[nodiscard]] const std::string& path() const noexcept { return path_; }

private:
    const std::string path_;
};

/// Adds the traffic on the node's links to the recorder's samples, for as long as this object exists.
class link_bytes {
public:
    link_bytes(recorder& seen, const replication::node& node);
    link_bytes(const link_bytes&) = delete;
    link_bytes& operator=(const link_bytes&) = delete;
    ~link_bytes();

private:
    recorder& seen_;
};

} // namespace bench
