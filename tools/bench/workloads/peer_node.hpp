// A Phoenix node on each side, for workloads that measure replication.
#pragma once

#include <phoenix/replication/node.hpp>

#include <bench/workloads/workload.hpp>

#include <string>

namespace phoenix::bench {

/// The type of the objects that say which write has arrived, if plan::type cannot (writers.hpp).
using record_value = replication::value<std::string>;

/// Returns a registry with plan::type and `record_value`.
[[nodiscard]] replication::type_registry
node_types(const plan& wanted, replication::durability kept = replication::durability::interval);

/// Returns the address of a server's node, which listens on the server's port plus 1.
[[nodiscard]] net::endpoint node_address(const net::endpoint& server);

/// Returns the options of the server's node.
[[nodiscard]] replication::node_options server_node(const server_run& run);

/// Returns the options of the client's node, which uses the secret that the server has given to this client.
[[nodiscard]] replication::node_options client_node(const client_run& run);

/// Creates as many objects at the server's node as `plan::objects` specifies.
[[nodiscard]] net::task<> create_objects(const server_run* run, replication::node* node);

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

/// Adds the traffic on the node's links to the recorder's samples. While this object exists, they also name an address
/// at which the node has never reached a peer. Destroy it before the node.
class link_monitor {
public:
    link_monitor(recorder& seen, const replication::node& node);
    link_monitor(const link_monitor&) = delete;
    link_monitor& operator=(const link_monitor&) = delete;
    ~link_monitor();

private:
    void complete(sample& taken) const;

    recorder& seen_;
    const replication::node& node_;
};

} // namespace phoenix::bench
