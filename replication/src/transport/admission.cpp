#include "transport/admission.hpp"

#include <phoenix/replication/type_registry.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <string_view>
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

/// Describes the first type or limit in which `offered` falls short of the judge's cluster; empty if there is none.
[[nodiscard]] std::string find_shortfall(const codec::welcome& judge, const codec::capabilities& offered) {
    for (const std::uint64_t id : judge.terms.written_types) {
        if (!std::ranges::binary_search(offered.types, id)) {
            return describe_missing_type(judge, id);
        }
    }

    struct compared_limit {
        std::string_view name;
        std::uint64_t expected;
        std::uint64_t found;
    };

    const codec::capabilities& shared = judge.terms.shared;
    for (const compared_limit& each :
         {compared_limit{"object_bytes_max", shared.object_bytes_max, offered.object_bytes_max},
          compared_limit{"frame_bytes_max", shared.frame_bytes_max, offered.frame_bytes_max},
          compared_limit{"entries_max", shared.entries_max, offered.entries_max},
          compared_limit{"key_bytes_max", shared.key_bytes_max, offered.key_bytes_max}}) {
        if (each.found != 0 && each.found < each.expected) {
            return fmt::format("expected {} of at least {}, found {}", each.name, each.expected, each.found);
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
    if (!terms.has(admission_terms::checks_receiver) || is_joining(judge, applicant.terms)) {
        return {};
    }
    // As in the member list, a node that announces no types restricts none.
    codec::capabilities offered{types.empty() ? terms.written_types : types, applicant.object_bytes_max,
                                applicant.frame_bytes_max, applicant.entries_max, applicant.key_bytes_max};
    std::string own = find_shortfall(judge.welcome, offered);
    // The member list of a former member may be out of date, so it is not judged.
    if (!own.empty() || terms.has(admission_terms::knows_receiver) ||
        applicant.terms.shared.frame_bytes_max == 0) {
        return own;
    }
    offered = applicant.terms.shared;
    if (types.empty()) {
        offered.types = terms.written_types;
    }
    const std::string brought = find_shortfall(judge.welcome, offered);
    return brought.empty() ? brought : brought + " at one of the members that it brings along";
}

} // namespace

std::string find_objection(const admission_party& judge, const admission_party& applicant) {
    const std::string restriction = find_restriction(judge, applicant.welcome);
    if (restriction.empty()) {
        return {};
    }
    const std::string name = fmt::format("node {}", judge.node);
    const std::string option = "set admits_restrictive_nodes (--admit-restrictive-nodes) on ";
    const std::string advice =
        is_other_program(judge.welcome, applicant.welcome)
            ? "the nodes have no type in common, so check the address, or give the newcomer the "
              "cluster's types. To link them anyway, which stops all writes, " +
                  option + "both"
            : "use the same types and limits (type_registry::add declares a type that "
              "a program does not open), or " +
                  option + name;
    return fmt::format("{} refuses node {}: {}: {}", name, applicant.node, restriction, advice);
}

} // namespace phoenix::replication
