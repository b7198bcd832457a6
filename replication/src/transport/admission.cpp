#include "transport/admission.hpp"

#include <phoenix/replication/detail/close_reason.hpp>
#include <phoenix/replication/type_registry.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <string_view>
#include <tuple>
#include <vector>

namespace phoenix::replication {

namespace {

using codec::admission_terms;

[[nodiscard]] std::string describe_missing_type(const codec::welcome& judge, std::uint64_t id) {
    // During an upgrade, the judge writes a version that only its formats list.
    const auto found = std::ranges::find_if(judge.types, [&](const codec::type_entry& type) {
        return type_id_of(type.name, type.fingerprint) == id ||
               std::ranges::any_of(judge.formats, [&](const codec::data_format& each) {
                   return each.name.ends_with(type.name) && type_id(type.name, each.version) == id;
               });
    });
    return "expected the type " +
           (found != judge.types.end() ? '"' + found->name + '"' : fmt::format("with the id {}", id)) +
           " in the version that all members have, found no such type";
}

/// Describes the first type of the judge's cluster that `offered` lacks; empty if there is none.
[[nodiscard]] std::string find_shortfall(const codec::welcome& judge,
                                         const std::vector<std::uint64_t>& offered) {
    for (const std::uint64_t id : judge.terms.written_types) {
        if (!std::ranges::binary_search(offered, id)) {
            return describe_missing_type(judge, id);
        }
    }
    return {};
}

/// True if the judge is the one who joins a cluster, or returns to it.
[[nodiscard]] bool is_joining(const admission_party& judge, const admission_terms& applicant) noexcept {
    const admission_terms& terms = judge.welcome.terms;
    if (applicant.has(admission_terms::knows_receiver) && !terms.has(admission_terms::knows_receiver)) {
        return true;
    }
    // A node that one member has refused must not get in through another that has just lost its member list.
    return terms.has(admission_terms::seeks_cluster) && !applicant.has(admission_terms::was_refused) &&
           (judge.is_dialer || applicant.has(admission_terms::is_established));
}

/// True if both nodes have types, but none in common.
[[nodiscard]] bool is_other_program(const codec::welcome& judge, const codec::welcome& applicant) {
    const std::vector<std::uint64_t>& types = applicant.type_ids;
    return !judge.terms.written_types.empty() && !types.empty() &&
           std::ranges::find_first_of(types, judge.type_ids) == types.end();
}

[[nodiscard]] std::string find_restriction(const admission_party& judge, const codec::welcome& applicant) {
    const admission_terms& terms = judge.welcome.terms;
    const std::vector<std::uint64_t>& types = applicant.type_ids;
    if (is_other_program(judge.welcome, applicant)) {
        // Even the id of a member does not admit it.
        return describe_missing_type(judge.welcome, terms.written_types.front());
    }
    // As in the member list, a node that announces no types restricts none.
    if (!terms.has(admission_terms::checks_receiver) || is_joining(judge, applicant.terms) || types.empty()) {
        return {};
    }
    std::string own = find_shortfall(judge.welcome, types);
    // The member list of a former member may be out of date, so it is not judged.
    if (!own.empty() || terms.has(admission_terms::knows_receiver)) {
        return own;
    }
    const std::string brought = find_shortfall(judge.welcome, applicant.terms.shared_types);
    return brought.empty() ? brought : brought + " at one of the members that it brings along";
}

} // namespace

std::string find_objection(const admission_party& judge, const admission_party& applicant) {
    const std::string restriction = find_restriction(judge, applicant.welcome);
    if (restriction.empty()) {
        return {};
    }
    const std::string name = fmt::format("node {}", judge.node);
    const std::string option = "set admits_restrictive_nodes on ";
    const std::string advice =
        is_other_program(judge.welcome, applicant.welcome)
            ? "the nodes have no type in common, so check the address, or give the newcomer the "
              "cluster's types. To link them anyway, which stops all writes, " +
                  option + "both"
            : "use the same types (type_registry::add declares a type that "
              "a program does not open), or " +
                  option + name;
    return fmt::format("{} refuses node {}: {}: {}", name, applicant.node, restriction, advice);
}

std::string find_unequal_limit(const admission_party& first, const admission_party& second) {
    const codec::limits& a = first.welcome.frames;
    const codec::limits& b = second.welcome.frames;
    const std::tuple<std::string_view, std::uint64_t, std::uint64_t> fields[] = {
        {"frame_bytes_max", a.frame_bytes_max, b.frame_bytes_max},
        {"entries_max", a.entries_max, b.entries_max},
        {"key_bytes_max", a.key_bytes_max, b.key_bytes_max},
        {"object_bytes_max", a.object_bytes_max, b.object_bytes_max},
        {"vector_entries_max", a.vector_entries_max, b.vector_entries_max},
        {"peers_max", a.peers_max, b.peers_max},
        {"types_max", a.types_max, b.types_max},
        {"name_bytes_max", a.name_bytes_max, b.name_bytes_max},
        {"text_bytes_max", a.text_bytes_max, b.text_bytes_max},
    };
    for (const auto& [name, of_first, of_second] : fields) {
        if (of_first != of_second) {
            return fmt::format(
                "tuning.delta.frames.{} is {} on node {}, and {} on node {}: give all members the "
                "same limits. To change a limit, stop all members, and start them with the new one",
                name, of_first, first.node, of_second, second.node);
        }
    }
    return {};
}

void expect_same_cluster(std::uint64_t own, std::uint64_t theirs, node_id peer) {
    if (own != 0 && theirs != 0 && own != theirs) {
        throw handshake_refused(
            close_reason::founded_apart,
            fmt::format(
                "expected the cluster id {:x}, found {:x} at node {}, which was founded separately: {}", own,
                theirs, peer, twin_advice));
    }
}

std::string find_foreign_directory(const admission_party& first, const admission_party& second) {
    const auto is_former = [](const admission_party& party) {
        return party.welcome.terms.has(admission_terms::has_former_cluster);
    };
    const auto knows = [](const admission_party& one, const admission_party& other) {
        return one.welcome.receiver_first_incarnation == other.welcome.terms.first_incarnation;
    };
    const admission_party& former = is_former(first) ? first : second;
    const admission_party& other = is_former(first) ? second : first;
    // Of two former members, one may have been down while the other joined.
    const bool is_foreign = other.is_founded
                                ? !knows(other, former)
                                : is_former(other) && !knows(other, former) && !knows(former, other);
    if (!is_former(former) || !is_foreign) {
        return {};
    }
    return fmt::format("node {} has the data of a cluster to which node {} does not belong: {}", former.node,
                       other.node, twin_advice);
}

} // namespace phoenix::replication
