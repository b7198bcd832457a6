// Tools that look at nodes from outside: admin clients, comparisons, conflicts, frames, and the data on disk.
//
//   admin_client first(loop, options), second(loop, options);
//   co_await first.connect(first_address);                   // where the node listens for its peers
//   co_await second.connect(second_address);
//   const comparison found = co_await compare_nodes(&first, &second, &types);
//   for (const differing_object& each : found.differing) { ... }
//
// None of these tools joins the cluster.
#pragma once

#include <phoenix/codec/detail/recording.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/reflection.hpp>
#include <phoenix/replication/detail/sha256.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>
#include <phoenix/replication/detail/storage/journal_reader.hpp>
#include <phoenix/replication/events.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/result.hpp>
#include <phoenix/replication/type_registry.hpp>
#include <phoenix/replication/types.hpp>

#include <boost/pfr/core.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <iosfwd>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::replication {

// --- Admin clients.

class command_link;

struct admin_options {
    /// Name and secret of the node's cluster.
    std::string cluster;
    std::string secret;
    /// Timeout for connecting, and for each answer.
    net::nanoseconds deadline = std::chrono::seconds(20);
    /// With TLS, the certificate needs the URI phoenix://CLUSTER/admin. An admin client watches no files.
    security_options security = {};
};

/// Asks a node about its objects, without joining its cluster.
///
///   admin_client client(loop, {.cluster = "tea", .secret = secret});
///   co_await client.connect(address);                        // where the node listens for its peers
///   const codec::frame answer = co_await client.ask(question, codec::frame_kind::state_digest);
///
/// The node sends no changes to an admin client, and does not list it as a member. Use it only on the loop's thread.
class admin_client {
public:
    /// Takes a piece of the output of a call. The bytes are valid until the task ends.
    using output_handler = std::function<net::task<>(std::string_view piece)>;

    /// Throws errc::invalid_options, or net::tls_errc::invalid_credentials.
    admin_client(net::loop& owner, admin_options options);
    admin_client(admin_client&&) noexcept;
    admin_client& operator=(admin_client&&) noexcept;
    ~admin_client();

    /// Connects to a node. May be called again only after a failure. Throws std::system_error, e.g. errc::refused
    /// if the node refuses the admin client.
    [[nodiscard]] net::task<> connect(net::endpoint where);

    /// The connected node.
    [[nodiscard]] const crdt::replica_id& node() const noexcept;

    /// The limits for questions and answers.
    [[nodiscard]] const codec::limits& limits() const noexcept;

    /// Calls a method that the node serves for admin clients. The value is the body of the reply, if it has one. A
    /// request that does not fit into a frame is rejected. With `output`, the call may take any time, as long as the node shows signs
    /// of life. Throws like ask(), and passes on the errors of `output`.
    [[nodiscard]] net::task<result<codec::rpc_body>> call(std::string_view method, codec::rpc_body body,
                                                          output_handler output = {});

    /// Sends a question, and returns the node's answer, which has the kind `expected`. Throws std::system_error if the
    /// connection ends, or if no answer arrives in time. Do not call ask() again after an error.
    [[nodiscard]] net::task<codec::frame> ask(codec::frame question, codec::frame_kind expected);

private:
    std::unique_ptr<command_link> link_;
};

// --- The comparison of two nodes.

struct differing_object {
    enum class lag : std::uint8_t {
        first,   ///< the first node is behind: it lacks changes that the second has
        second,  ///< the second node is behind
        both,    ///< each node lacks changes that the other has
        neither, ///< both have the same changes, but different values: one of the copies is damaged
        unknown, ///< the type is not registered here
    };

    std::string key;
    /// The name of the type; empty if it is not registered here.
    std::string type;
    lag behind = lag::unknown;
    /// The encoded states; empty if the node has no such object.
    std::vector<std::byte> first;
    std::vector<std::byte> second;
};

struct compared_node {
    crdt::replica_id node;
    /// Number of non-empty objects.
    std::uint64_t objects = 0;
    /// The batches that the node has joined.
    crdt::version_vector has;
    /// The root of the Merkle tree of the objects, at the start of the comparison.
    digest256 root{};
};

/// The result for one set of objects: the ordinary ones, or those of a shard.
struct compared_objects {
    compared_node first;
    compared_node second;
    /// Sorted by key.
    std::vector<differing_object> differing;
};

struct compared_shard : compared_objects {
    std::string keyspace;
    std::uint32_t number = 0;
};

/// The base describes the ordinary objects.
struct comparison : compared_objects {
    /// The shards of which both nodes are loaded replicas, sorted by keyspace and number. They include placed fields.
    std::vector<compared_shard> shards;
};

/// Finds the objects that differ between two running nodes, and tells for each object which node is behind.
///
/// Nothing is repaired. The nodes keep running, so changes in flight can look like differences. Objects that differ are
/// therefore fetched again after a second, and reported only if they still differ.
///
/// The arguments must outlive the returned task. For objects whose type is not in `types`, the result does not tell
/// which node is behind. Throws errc::schema_mismatch if the nodes have different types or secrets, and
/// errc::invalid_options if both clients are connected to the same node. Passes on the errors of admin_client::ask().
/// Throws errc::unavailable if a shard moves while it is compared.
[[nodiscard]] net::task<comparison> compare_nodes(admin_client* first, admin_client* second,
                                                  const type_registry* types);

// --- Conflicts in the fields of agents.

namespace agents {
/// The RPC method with which admin clients list and resolve conflicts.
inline constexpr std::string_view conflicts_method = "phoenix.conflicts";
} // namespace agents

struct conflict_list {
    /// Long values and reasons are shortened to 512 bytes.
    std::vector<agents::field_conflict> conflicts;
    /// The number of conflicts that did not fit into the reply. They move up as the listed ones are resolved.
    std::uint64_t omitted = 0;
};

/// Lists and resolves the conflicts of a node's fields, without joining its cluster.
///
///   conflict_client client(loop, {.cluster = "tea", .secret = secret});
///   co_await client.connect(address);                        // where the node listens for its peers
///   const conflict_list found = co_await client.list();
///   const agents::field_conflict& first = found.conflicts.at(0);
///   co_await or_throw(client.resolve(first.field, first.agent, first.ticket, 1));
///
/// Make one call at a time, and only on the loop's thread.
class conflict_client {
public:
    /// Throws errc::invalid_options.
    conflict_client(net::loop& owner, admin_options options) : admin_(owner, std::move(options)) {}

    /// Throws like admin_client::connect(). The other functions throw errc::refused if the node has no fields.
    [[nodiscard]] net::task<> connect(net::endpoint where) { return admin_.connect(where); }

    /// Throws like admin_client::ask(), and errc::unavailable with the reason if the node cannot list its conflicts.
    [[nodiscard]] net::task<conflict_list> list();

    /// Keeps the write with the index `write`, and discards the conflict's other writes. The outcome is `unknown` if
    /// the connection fails; the client must not be used again then. Throws codec::errc::limit_exceeded if the names
    /// do not fit into a frame.
    [[nodiscard]] net::task<result<>> resolve(std::string field, std::string agent, std::uint64_t ticket,
                                              std::uint32_t write);

private:
    admin_client admin_;
};

// --- The printing of frames.

namespace detail {

/// The type that defines the operations on a T.
template <class T>
struct operand_of : std::type_identity<T> {};

template <class T>
struct operand_of<crdt::expiring<T>> : std::type_identity<T> {};

/// Returns an operation in the form of a call, such as `add("tea")`.
template <class Value>
[[nodiscard]] std::string operation_text(const Value& value) {
    std::string arguments;
    [[maybe_unused]] const auto add = [&arguments](const auto& each) {
        arguments += (arguments.empty() ? "" : ", ") + detail::operation_text(each);
    };
    if constexpr (requires { std::variant_size<Value>::value; }) {
        std::visit(add, value);
        return arguments;
    } else if constexpr (requires { value.begin(); } && !std::is_convertible_v<Value, std::string_view>) {
        for (const auto& each : value) {
            add(each);
        }
        return "[" + arguments + "]";
    } else if constexpr (std::is_aggregate_v<Value>) {
        boost::pfr::for_each_field(value, add);
        return name_of<Value>() + "(" + arguments + ")";
    } else if constexpr (crdt::byte_value<Value>) {
        return crdt::value_text(value);
    } else {
        return "?";
    }
}

} // namespace detail

/// The types whose deltas and operations a frame_printer decodes, with the names and versions of the type_registry.
///
///   printable_types types;
///   types.add<cart>("cart", 2);
///   types.add<old_cart>("cart", 1);
class printable_types {
public:
    /// Each function takes canonical bytes, and throws if they are malformed. If it is null, they are printed in hex.
    struct decoder {
        std::string name;
        crdt::explanation (*explain)(std::span<const std::byte> delta) = nullptr;
        std::string (*describe)(std::span<const std::byte> operation) = nullptr;
    };

    template <crdt::explainable T>
    void add(const std::string& name, std::uint32_t version = 1) {
        decoder added{name, [](std::span<const std::byte> delta) {
                          return crdt::explain(crdt::decode<stored_type<T>>(delta));
                      }};
        using operand = typename detail::operand_of<T>::type;
        if constexpr (requires { typename operand::operation; }) {
            added.describe = [](std::span<const std::byte> operation) {
                return detail::operation_text(crdt::decode<typename operand::operation>(operation));
            };
        }
        add(added, version);
    }

    template <crdt::explainable T>
    void add() {
        add<T>(default_name<T>(), default_version<T>());
    }

    /// Adds functions of your own, for example for a type without explain().
    void add(const decoder& added, std::uint32_t version = 1) {
        decoders_[type_id(added.name, version)] = added;
    }

    /// Returns null for an unknown id.
    [[nodiscard]] const decoder* find(std::uint64_t id) const {
        const auto found = decoders_.find(id);
        return found != decoders_.end() ? &found->second : nullptr;
    }

private:
    std::map<std::uint64_t, decoder> decoders_;
};

/// A frame is printed if it passes all filters. An empty filter passes everything.
struct print_options {
    bool is_json = false;
    /// Also selects frames inside `keyspace_frames`.
    std::set<codec::frame_kind> kinds = {};
    /// Selects the frames that contain one of these keys, and hides their other objects.
    std::set<std::string, std::less<>> keys = {};
    std::set<node_id> peers = {};
    std::set<std::uint64_t> links = {};
    std::optional<bool> is_sent = {};
    /// Memory for objects that arrive in parts. The parts of larger objects are not decoded.
    std::size_t parts_bytes_max = 256UL * 1024 * 1024;
};

/// Prints frames as text or as JSON lines, with keys, type names and decoded deltas (docs/operating/admin.md).
///
///   printable_types types;
///   types.add<counter>();
///   frame_printer printer(types, {.is_json = true});
///   std::cout << printer.print(frame);
///   printer.print_file("node1.frames", std::cout);
class frame_printer {
public:
    explicit frame_printer(printable_types types, print_options options = {});

    /// Learns the names of a recording's types, including those that cannot be decoded.
    void add_names(const codec::recording_start& start);

    /// Returns whole lines, or an empty text if the filters reject the frame. Malformed contents are printed with an
    /// `error`. Pass frames in their order: an object that travels in parts is decoded at its last part.
    [[nodiscard]] std::string print(const codec::received_frame& frame);

    /// Also prints the time, direction, link and peer. Notes about dropped frames pass all filters.
    [[nodiscard]] std::string print(const codec::recorded_frame& recorded);

    /// Prints all frames of a recording. Blocks while it reads. Returns false if the file ends within a frame, as it
    /// may after a crash. Throws std::system_error if the file is unreadable or damaged; earlier frames are still
    /// printed.
    bool print_file(const std::string& path, std::ostream& out);

private:
    class rendering;

    /// The link, direction, kind, type, key and stated size of an object in parts.
    using part_key =
        std::tuple<std::uint64_t, bool, codec::frame_kind, std::uint64_t, std::string, std::uint64_t>;

    printable_types types_;
    print_options options_;
    std::map<std::uint64_t, std::string> names_;
    std::map<part_key, std::vector<std::byte>> parts_;
    /// The size of the values in `parts_`; at most print_options::parts_bytes_max.
    std::size_t parts_bytes_ = 0;
};

// --- The data of a node on disk. Checks and repairs do not need the types of its objects.
//
//   const directory_report found = co_await inspect_directory("/var/lib/tea", visit);
//   if (!found.is_intact()) {
//       co_await repair_directory("/var/lib/tea");      // only if no peer can replace the damaged part
//   }
//
// The node may run during an inspection, but not during a repair.

struct snapshot_report {
    /// The latest snapshot; empty if there is none.
    std::optional<snapshot_head> snapshot;
    /// Number of readable objects in the snapshot.
    std::uint64_t objects = 0;
    /// False if the snapshot is lost, or if a part of it cannot be read.
    bool is_snapshot_intact = true;
};

/// The node's copy of a shard of a keyspace.
struct shard_report : snapshot_report {
    /// A text such as "shard 3 of 'carts'".
    std::string name;
};

/// The inherited fields describe the ordinary objects.
struct directory_report : snapshot_report {
    std::vector<shard_report> shards;
    /// False if the list of these copies is missing or unreadable.
    bool is_manifest_intact = true;
    /// True if a node has started with damaged data, and no peer has replaced the damaged part yet.
    bool is_marked = false;
    /// The journal from the first record that a shard may need.
    journal_content journal;

    [[nodiscard]] bool is_intact() const noexcept {
        return is_snapshot_intact && !is_marked && journal.damaged.empty() && is_manifest_intact &&
               std::ranges::all_of(shards, &shard_report::is_snapshot_intact);
    }
};

/// Describes a record of a node's journal, such as "batch 1/1700000000000000:7..7, 3 objects".
[[nodiscard]] std::string describe(const record& each);

/// Calls visit(record) for each record that is kept. Changes nothing. Starts over if a running node replaces data
/// meanwhile, so records may be visited twice. Throws the errors of net::file, and errc::unsupported_format.
[[nodiscard]] net::task<directory_report> inspect_directory(std::string directory,
                                                            std::function<void(const record&)> visit);

/// Returns true if all frames of a snapshot can be read.
[[nodiscard]] net::task<bool> is_intact(std::string path, snapshot_head head);

/// Drops the damaged records of the journal and the damaged frames of the snapshots, so that a node without peers can
/// start. The damaged files get the prefix "damaged-". Returns the state before the repair. Throws errc::storage_in_use
/// while a node uses the directory.
[[nodiscard]] net::task<directory_report> repair_directory(std::string directory);

/// Lets the next node that starts on a restored directory link with members whose data is later. Removed data may then
/// return. Only for a cluster whose volumes were all restored (docs/operating/disks.md#roll-back-a-volume). Throws
/// errc::storage_in_use while a node uses the directory, and errc::invalid_request if it has no data.
[[nodiscard]] net::task<> accept_rollback(std::string directory);

} // namespace phoenix::replication
