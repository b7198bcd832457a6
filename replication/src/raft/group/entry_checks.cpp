#include "raft/group/entry_checks.hpp"

#include <phoenix/replication/error.hpp>
#include <phoenix/replication/raft/group.hpp>

#include "base/number_max.hpp"
#include "raft/consensus/input_checks.hpp"
#include "raft/consensus/term_opening.hpp"
#include "raft/group/applied_state.hpp"
#include "raft/group/state_comparison.hpp"

#include <fmt/format.h>

#include <exception>
#include <optional>
#include <tuple>

namespace phoenix::replication::raft {

namespace {

void check_operation(entry_kind kind, const operation& found) {
    expect_between("an operation with a number", 1, number_max, found.id.number);
    expect_between("a first unsettled number", 1, found.id.number, found.settled_before);
    // The leader could not send a much larger entry in one frame.
    expect_between("a command with a size", 0, command_bytes_max, found.data.size());
    if (kind == fence_entry) {
        std::ignore = decode_fence(found.data);
    } else if (kind == chained_command_entry) {
        expect_between("a predecessor with a number", 1, found.id.number - 1, found.predecessor);
    }
}

/// Checks the data of any entry other than a configuration. Returns the user's command, if the entry has one.
std::optional<std::span<const std::byte>> check_layout(entry_kind kind, std::span<const std::byte> data,
                                                       log_index index) {
    if (is_command(kind) || kind == fence_entry) {
        const operation found = operation::decode(kind, data);
        check_operation(kind, found);
        if (is_command(kind)) {
            return found.data;
        }
    } else if (kind == begin_session_entry || kind == end_session_entry) {
        expect_between("a session id with a size", sizeof(std::uint64_t), sizeof(std::uint64_t), data.size());
    } else if (kind == time_entry || kind == save_entry) {
        expect_between("an entry with a size", 0, 0, data.size());
    } else if (kind == state_report_entry) {
        expect_between("a report on an entry", 1, index.value - 1, state_report::decode(data).at.value);
    } else if (kind == version_entry) {
        crdt::byte_reader in(data);
        expect_between("a snapshot version", 2, UINT32_MAX, in.read_varint());
        in.expect_end();
    } else if (kind == entry_kind::no_op) {
        std::ignore = term_opening::decode(data);
    } else {
        throw_error(errc::protocol_violation, fmt::format("expected an entry of a known kind, found kind {}",
                                                          static_cast<unsigned>(kind)));
    }
    return std::nullopt;
}

} // namespace

std::string find_defect(const state_machine& machine, std::span<const std::byte> data) {
    try {
        machine.validate(data);
    } catch (const std::exception& e) {
        return std::string("the command is invalid: ") + e.what();
    }
    return {};
}

void check_proposal(const proposal& offered, const member_id& from, log_index index) {
    check_layout(offered.kind, offered.data.bytes(), index);
    if (offered.kind == version_entry) {
        throw_error(errc::protocol_violation, "expected that only the leader raises the snapshot version");
    }
    if (offered.kind == state_report_entry && state_report::decode(offered.data.bytes()).by != from) {
        throw_error(errc::protocol_violation,
                    "expected a report on the sender's state, found one on another member's");
    }
}

void check_entries(const append_request& request, const state_machine& machine, std::uint64_t cluster_id,
                   entry_kind kind_max) {
    log_index index = request.previous;
    term previous_term = request.previous_term;
    for (const entry& each : request.entries) {
        index = index.next();
        // A term begins with a no-op, or with the configuration of a recovery.
        if (each.kind == entry_kind::no_op) {
            expect_between("a no-op with a term", previous_term.value + 1, number_max, each.term.value);
        } else if (each.kind != entry_kind::configuration) {
            expect_between("an entry with a term", previous_term.value, previous_term.value, each.term.value);
        }
        previous_term = each.term;

        const bool is_of_later_release = each.kind > entry_kind_max && each.kind <= kind_max;
        std::optional<std::span<const std::byte>> command;
        if (each.kind == entry_kind::configuration) {
            expect_between("a cluster id", cluster_id, cluster_id,
                           configuration::decode(each.data).cluster_id);
        } else if (!is_of_later_release) {
            command = check_layout(each.kind, each.data.bytes(), index);
        }
        // A stricter release must still be able to catch up with the commands that earlier ones have committed.
        if (command && index > request.committed) {
            const std::string defect = find_defect(machine, *command);
            if (!defect.empty()) {
                throw_error(errc::protocol_violation, fmt::format("entry {}: {}", index.value, defect));
            }
        }
    }
}

} // namespace phoenix::replication::raft
