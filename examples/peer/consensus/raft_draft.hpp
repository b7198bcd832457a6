// Evaluates requests with scripts at the leader of the Raft group, and replaces them by their writes and their reply.
//
// The draft is an overlay: a key is copied into it before its first write, and all other keys are read from the applied
// state. The other requests run on it, too, so that later scripts see their writes.
#pragma once

#include <peer/commands/script_commands.hpp>
#include <peer/consensus/raft_keys.hpp>

#include <map>
#include <string>
#include <vector>

namespace resp {

class raft_draft final : public raft::draft, private raft_keyspace, private script_host {
public:
    /// Both arguments must be alive during each call. `run` provides the interpreter.
    raft_draft(const raft_keys& applied, executor& run) : applied_(applied), run_(run) {
        advance_to(applied.time());
    }

    [[nodiscard]] std::vector<std::vector<std::byte>> prepare(const raft::command& next) override;

    [[nodiscard]] bool is_exact() const noexcept override { return is_exact_; }

private:
    using arguments = std::span<const std::string_view>;

    // --- The overlay.

    /// A draft is not the state of a group, so this throws std::logic_error.
    [[nodiscard]] std::vector<std::byte> apply(const raft::command& next) override;
    [[nodiscard]] const record* lookup(std::string_view key) const override;
    void on_erase(std::string_view key) override;
    void copy_key(std::string_view key);
    /// May return false for an unchanged key, if the watcher has applied more entries than this peer.
    [[nodiscard]] bool is_unchanged(std::string_view key, const key_version& seen) const;

    // --- Requests.

    /// False if a request without scripts needs all keys, or the copy of a large collection.
    [[nodiscard]] bool can_predict(const raft_request& wanted) const;
    void run_request(const raft_request& wanted, reply_writer& reply);
    void run_eval_command(const raft_scripts& scripts, arguments request, reply_writer& reply,
                          script_budget& budget);
    void execute(const command& what, key_kind keys, arguments request, reply_writer& reply) override;
    /// Runs a command, and adds it to `effects_` if it is a successful write. `what` may be null.
    void run_command(const command* what, arguments request, reply_writer& reply);
    void defer_publication(arguments request, reply_writer& reply);

    const raft_keys& applied_;
    executor& run_;
    /// The keys of the overlay, each with the revision that it had when it was last erased, or 0.
    std::map<std::string, raft::log_index, std::less<>> copied_;
    /// The replacement for the present request.
    raft_request effects_;
    /// Its PUBLISH commands, as append_publication() writes them.
    std::string publications_;
    /// The number of bytes that the scripts of the present request may still write.
    std::size_t writable_bytes_ = 0;
    /// A stand-in for the client of the last script, and the raft_scripts::user from which its user was made.
    client_state client_;
    std::optional<std::string> user_;
    bool is_exact_ = true;
};

/// Builds the request for a command or a block at the peer of its client.
class raft_request_builder {
public:
    /// All arguments must outlive this object.
    raft_request_builder(executor& run, const client_state& client, raft_request& into)
        : run_(run), client_(client), into_(into) {}

    /// Throws command_error for an unknown or invalid script, unless the request is a block.
    void add(const command& what, std::span<const std::string_view> request);

private:
    executor& run_;
    const client_state& client_;
    raft_request& into_;
    /// The positions in raft_scripts::texts, by hash.
    std::map<std::string, std::size_t> positions_;
    script_budget compilations_;
};

} // namespace resp
