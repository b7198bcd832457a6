#include <phoenix/codec/frame.hpp>
#include <phoenix/net/connect.hpp>
#include <phoenix/replication/flags.hpp>

#include "cluster/list_rules.hpp"
#include "daemon/control_group.hpp"
#include "daemon/flag_parser.hpp"
#include "daemon/host_ordinal.hpp"
#include "daemon/link_flags.hpp"
#include "daemon/number_options.hpp"

#include <fmt/format.h>

#include <cerrno>
#include <filesystem>
#include <optional>
#include <stdexcept>
#include <string_view>
#include <system_error>

#include <unistd.h>

namespace phoenix::replication {

namespace detail {

namespace {

/// Accepts an address or a host name, each with a port, or the name of a service. Names are resolved only when the peer
/// is dialled.
void check_peer_flag(const std::string& text) {
    if (net::is_service_name(text) || net::endpoint::try_parse(text)) {
        return;
    }
    try {
        (void)net::host_and_port::parse(text);
    } catch (const std::exception& e) {
        throw std::runtime_error(
            fmt::format("--peer: expected the --listen address of a peer, such as 127.0.0.1:7101, "
                        "host:7101 or _phoenix._tcp.example.org, found {}: {}",
                        text, e.what()));
    }
}

/// The values of the flags that are no plain fields of node_options.
class node_flags {
public:
    node_flags(flag_set& flags, node_options& options);

    /// Completes the options after the parsing, and checks them.
    void apply();

private:
    void add_common();
    void add_members();
    void add_disk();
    void add_replication();
    void add_diagnosis();
    void add_milliseconds(const char* name, net::nanoseconds& target, whole_number range, const char* help);
    void apply_identity();
    void apply_member_list();
    void apply_files();
    void apply_memory_limit();
    void validate() const;

    flag_set& flags_;
    CLI::App& app_ = flag_parser::app_of(flags_);
    node_options& options_;
    std::uint64_t id_ = options_.id;
    bool derives_id_ = false;
    std::string secret_file_;
    std::vector<std::string> listen_;
    std::vector<std::uint64_t> members_;
    bool has_raft_members_flag_ = false;
    std::string address_ = options_.address.value_or("");
    std::optional<link_flags> links_;
    std::chrono::seconds repair_interval_ =
        std::chrono::duration_cast<std::chrono::seconds>(options_.repair.interval);
    bool repairs_by_tree_only_ = options_.repair.method == repair_method::tree;
};

/// Many languages have only signed integers.
constexpr whole_number node_id_format{1, std::numeric_limits<std::int64_t>::max()};

node_flags::node_flags(flag_set& flags, node_options& options) : flags_(flags), options_(options) {
    add_common();
    add_members();
    add_disk();
    flags_.begin_group("Security between peers");
    links_.emplace(app_, "--node", "this node's certificate, which needs the URI phoenix://CLUSTER/node/ID");
    links_->add_modes(app_, options_.security);
    add_replication();
    add_diagnosis();
}

void node_flags::add_common() {
    flags_.begin_group("Common");
    bind_number(app_, "--id", id_, "This node's number, unique in the cluster, at least 1", node_id_format);
    flags_.add(
        "--guest", options_.is_guest,
        "Instead of --id and --data: run as a guest, which never becomes a member, and may come and go");
    flags_.add("--cluster", options_.cluster, "The cluster's name; nodes of other clusters are refused");
    flags_.add(
        "--secret-file", secret_file_,
        "A file with the secrets of the cluster, one per line. This node prefers the first, but accepts "
        "peers that use any of them. Required unless all links use TLS");
    flags_.add("--listen", listen_,
               "ADDRESS:PORT at which other peers and phoenix-admin can connect; may be repeated");
    flags_.add(
        "--peer", options_.peers,
        "HOST:PORT of a peer to dial, or a name with SRV records, such as _phoenix._tcp.example.org; may "
        "be repeated");
    flags_.add("--data", options_.directory,
               "A directory for this peer's data, which is created if it does not exist. By default, data is "
               "kept only in memory");
    bind_number(app_, "--memory-max", options_.memory_max,
                "Limit on the memory of this peer, a whole number such as 512MiB; at least 16MiB. Above it, "
                "writes that add data are refused. 0 for no limit. By default, a third of the limit of the "
                "control group, if that has one",
                byte_count{});
    flags_.add("--bootstrap-expect", options_.bootstrap_expect,
               "The peers with the ids 1 to this number found the cluster, and create the Raft groups. Give "
               "all peers the same value; 1 for a peer that runs alone",
               1, 32);
}

void node_flags::add_members() {
    flags_.begin_group("Members");
    flags_.add(
        "--id-from-hostname", derives_id_,
        "Instead of --id: use the number at the end of the host name, plus 1. So phoenix-0 gets the id 1");
    bind_number(app_, "--member", members_,
                "The id of a founder of the cluster; repeat this option for each one, including this node. "
                "No other node becomes a member. By default, the peers that have met found the cluster",
                node_id_format);
    flags_.add("--raft-members", has_raft_members_flag_,
               "Has no effect, since every cluster has a member list");
    flags_.add("--advertise", address_,
               "HOST:PORT at which the other members dial this peer, or an empty text if they cannot; by "
               "default, a --listen address");
    add_milliseconds("--guest-timeout", options_.guest_absence_max, {1'000, 1'000'000'000},
                     "Milliseconds without a link to any member after which this member removes a guest");
    flags_.add("--voters", options_.raft.voters_max,
               "Maximum number of peers that vote on the member list, and in the Raft groups that "
               "follow it: 3 to 7",
               3, 7);
    flags_.add("--zone", options_.zone,
               "This peer's rack or data centre. The copies of a shard go to different zones");
    flags_.add("--admit-restrictive-nodes", options_.admits_restrictive_nodes,
               "Admit new nodes that lack a type, although they restrict the writes of all peers");
    flags_.add("--lenient-start", options_.life.starts_leniently,
               "Become ready after 10 s even without data and without an answer of the other peers. Data may "
               "then seem to be missing");
}

void node_flags::add_disk() {
    flags_.begin_group("Disk");
    flags_.add("--restore", options_.restore_from,
               "Start a new cluster from this backup. Give it to all peers, with empty directories");
    flags_.add_choice(
        "--copied-data", options_.on_copy,
        "If --data is a copy: moved (it replaces the original, which never runs again) or separate "
        "(it starts a cluster of its own, with another --cluster)",
        {{"moved", copied_data::moved}, {"separate", copied_data::separate}});
    std::map<std::string, codec::compression> available;
    for (const codec::compression each :
         {codec::compression::none, codec::compression::zlib, codec::compression::lz4,
          codec::compression::snappy, codec::compression::zstd}) {
        if (codec::is_available(each)) {
            available.emplace(to_string(each), each);
        }
    }
    flags_.add_choice("--snapshot-compression", options_.snapshot_compression,
                      "The algorithm for snapshots. Every build can read zlib; the others are faster",
                      available);
}

void node_flags::add_replication() {
    flags_.begin_group("Replication");
    std::map<std::string, link_compression> methods;
    for (const char* const name : {"auto", "none", "zlib", "lz4", "snappy", "zstd"}) {
        methods.emplace(name, link_compression_of(name).value());
    }
    flags_.add_choice("--compression", options_.links.compression,
                      "How changes are compressed on the way to peers: auto (only if that speeds up the "
                      "transfer), none (plain FlatBuffers in both directions), zlib, lz4, snappy or zstd",
                      methods);
    add_milliseconds("--link-timeout", options_.links.silence_max, {2'000, 3'600'000},
                     "Milliseconds for which a peer may be silent, or take to connect or to authenticate");
    add_milliseconds(
        "--election-timeout", options_.elections.election_timeout, {20, 60'000},
        "Milliseconds without a Raft leader before an election; use the same value on all peers");
    add_milliseconds("--election-timeout-max", options_.elections.election_timeout_max, {0, 60'000},
                     "Milliseconds up to which that timeout grows with the round trip; 0 keeps it fixed");
    add_milliseconds("--bootstrap-delay", options_.bootstrap_delay, {0, 600'000},
                     "Milliseconds for which new peers wait for an existing cluster before they found one");
    add_milliseconds("--bulk-delay", options_.tuning.session.bulk_delay, {0, 10'000},
                     "Milliseconds of bulk data that may be queued ahead of Raft's messages; 0 for no limit");
    add_milliseconds(
        "--lag-max", options_.slow_peers.lag_max, {0, 1'000'000'000},
        "Milliseconds by which a linked peer may fall behind before writers wait for it. 0 for no "
        "limit");
    add_milliseconds(
        "--transfer-after", options_.slow_peers.transfer_after, {0, 1'000'000'000},
        "Milliseconds after which a slow peer gets the changed objects instead of each change, if "
        "they are smaller");
    flags_.add("--delta-buffer-bytes", options_.tuning.delta.buffer_bytes_max,
               "Maximum size of the changes that are kept to be sent to peers, at least 1048576");
    flags_.add(
        "--repair-interval", repair_interval_,
        "Seconds between two comparisons of all objects with those of the other peers; use the same value "
        "on all. Objects that differ are repaired. 0 disables this",
        0, 1'000'000);
    flags_.add(
        "--repair-tree-only", repairs_by_tree_only_,
        "Find differing objects by the Merkle tree alone, without sketches, and hash them with SHA-256; "
        "use it on all peers or on none");
}

void node_flags::add_diagnosis() {
    flags_.begin_group("Logs and diagnosis");
    flags_.add("--updates-kept", options_.updates_kept,
               "Number of recent writes that are remembered; 0 for none", 0, 100'000);
    flags_.add("--record", options_.recording.path,
               "A file that records the frames of all links to peers, for phoenix-admin frames");
    flags_
        .add("--record-bytes", options_.recording.file_bytes_max,
             "The size at which the recording continues in a new file; one older file is kept", 65'536,
             std::uint64_t{1} << 40)
        .needs("--record");
    flags_
        .add("--record-hashes", options_.recording.includes_hashes,
             "Also record the hashes of repairs, against which guesses of the secret can be tested")
        .needs("--record");
}

void node_flags::add_milliseconds(const char* name, net::nanoseconds& target, whole_number range,
                                  const char* help) {
    const auto given = std::make_shared<std::chrono::milliseconds>(target / std::chrono::milliseconds(1));
    flags_.add(name, *given, help, range.min, range.max);
    flags_.add_check([this, name, given, &target] { target = flags_.is_given(name) ? *given : target; });
}

void node_flags::apply() {
    apply_identity();
    apply_member_list();
    apply_files();
    apply_memory_limit();
    if (flags_.is_given("--link-timeout")) {
        options_.links.handshake_deadline = options_.links.silence_max;
        options_.tuning.session.connect_deadline = options_.links.silence_max;
    }
    if (flags_.is_given("--repair-interval")) {
        options_.repair.interval = repair_interval_;
    }
    options_.repair.method = repairs_by_tree_only_ ? repair_method::tree : repair_method::tree_and_sketches;
    validate();
    if (flags_.is_given("--check-config")) {
        verify_own_certificate(options_.security);
    }
}

void node_flags::apply_identity() {
    if (derives_id_ && flags_.is_given("--id")) {
        throw std::invalid_argument("--id-from-hostname: expected no --id beside it");
    }
    for (const char* const flag : {"--id", "--id-from-hostname", "--data", "--restore", "--lenient-start"}) {
        if (options_.is_guest && flags_.is_given(flag)) {
            throw std::invalid_argument(fmt::format("--guest: expected no {} beside it", flag));
        }
    }
    if (options_.is_guest && options_.peers.empty()) {
        throw std::invalid_argument("--guest: expected --peer with the address of a member");
    }
    options_.id = node_id(options_.is_guest ? 0 : derives_id_ ? id_from_hostname() : id_);
    if (options_.id == 0 && !options_.is_guest) {
        throw CLI::RequiredError("--id");
    }
    if (options_.cluster.empty() && !flags_.is_given("--cluster")) {
        throw CLI::RequiredError("--cluster");
    }
    if (!listen_.empty()) {
        options_.listen.clear();
    }
    for (const std::string& each : listen_) {
        options_.listen.push_back(read_address("--listen", each));
    }
    for (const std::string& each : options_.peers) {
        check_peer_flag(each);
    }
    if (!members_.empty()) {
        options_.members = {members_.begin(), members_.end()};
    }
}

void node_flags::apply_member_list() {
    if (flags_.is_given("--advertise") && !is_member_address(options_.address.emplace(address_))) {
        throw std::runtime_error(
            "--advertise: expected HOST:PORT at which other peers can dial this one, such "
            "as 10.0.0.1:7101, found " +
            address_);
    }
}

void node_flags::apply_files() {
    if (flags_.is_given("--data") && options_.directory.empty()) {
        throw std::invalid_argument("--data: expected the path of a directory, found an empty text");
    }
    if (std::error_code ignored; std::filesystem::exists(options_.directory, ignored) &&
                                 !std::filesystem::is_directory(options_.directory, ignored)) {
        throw std::invalid_argument("--data: expected a directory, found a file at " + options_.directory);
    }
    // A relative path refers to the working directory of the service, which need not be that of the check.
    if (flags_.is_given("--check-config") && options_.directory.starts_with('/')) {
        std::filesystem::path existing = options_.directory;
        for (std::error_code ignored;
             !std::filesystem::exists(existing, ignored) && existing.has_relative_path();) {
            existing = existing.parent_path();
        }
        if (::access((existing / "").c_str(), W_OK | X_OK) != 0) {
            throw std::invalid_argument(
                fmt::format("--data: expected a directory that this user can write to, found {}: {}",
                            existing.string(), std::generic_category().message(errno)));
        }
    }
    if (flags_.is_given("--record") && options_.recording.path.empty()) {
        throw std::invalid_argument("--record: expected the path of a file, found an empty text");
    }
    if (std::error_code ignored;
        flags_.is_given("--restore") && !std::filesystem::is_regular_file(options_.restore_from, ignored)) {
        throw std::invalid_argument("--restore: expected the file of a backup, found none at " +
                                    options_.restore_from);
    }
    const bool has_secret_file = flags_.is_given("--secret-file");
    links_->apply(options_.security, has_secret_file || !options_.secret.empty());
    if (has_secret_file) {
        const std::vector<std::string> secrets = read_secrets("--secret-file", secret_file_);
        options_.secret = secrets.front();
        options_.secret_fallbacks.assign(secrets.begin() + 1, secrets.end());
        flags_.warn_if_exposed(secret_file_);
        // A pipe can be read only once.
        if (std::filesystem::is_regular_file(secret_file_)) {
            options_.security.watched_secret_file = secret_file_;
        }
    }
}

void node_flags::apply_memory_limit() {
    if (!flags_.is_given("--memory-max") && options_.memory_max == 0) {
        const memory_choice chosen = default_memory_max();
        options_.memory_max = chosen.bytes;
        if (!flags_.is_given("--check-config")) {
            flags_.add_notice({chosen.level, "memory_limit", chosen.reason});
        }
    }
    if (const std::size_t bytes = options_.memory_max;
        bytes != 0 && (bytes < memory_max_min || bytes > memory_max_max)) {
        throw std::invalid_argument(fmt::format(
            "--memory-max: expected 0 or at least 16MiB (16777216), up to 1EiB, found {}", bytes));
    }
}

void node_flags::validate() const {
    try {
        options_.validate();
    } catch (const std::exception& e) {
        // The library's errors name a field, so this adds the flag that sets it.
        for (const auto& [field, flag] :
             {std::pair("members", "--member"), std::pair("cluster", "--cluster"),
              std::pair("zone", "--zone"),
              std::pair("tuning.delta.buffer_bytes_max", "--delta-buffer-bytes")}) {
            if (std::string_view(e.what()).contains(fmt::format("expected {} to be", field))) {
                throw std::runtime_error(fmt::format("{}: {}", flag, e.what()));
            }
        }
        throw;
    }
}

} // namespace

} // namespace detail

void add_node_flags(flag_set& flags, node_options& options) {
    const auto added = std::make_shared<detail::node_flags>(flags, options);
    flags.add_check([added] { added->apply(); });
}

} // namespace phoenix::replication
