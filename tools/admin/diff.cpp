// phoenix-admin diff: lists the keys in which two running nodes differ, and explains the differences.
//
// It can tell which node is behind only for redis_value, the type that phoenix-peer stores. For other types, the nodes
// render their values.
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/replication/inspection.hpp>

#include "access.hpp"
#include <resp/keyspace/redis_value.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <iostream>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace admin {

namespace {

using namespace phoenix;
using resp::redis_value;
using lag = replication::differing_object::lag;

struct diff_options {
    explicit diff_options(CLI::App& command) : access(command) {}

    node_access access;
    std::vector<std::string> nodes;
    bool explains = false;
};

std::string count_of(std::size_t number, const std::string& name) {
    return fmt::format("{} {}{}", number, name, number == 1 ? "" : "s");
}

std::string name_of(const replication::compared_node& which) {
    return fmt::format("node {}", which.node.node);
}

/// Returns the number of batches of changes that the node `ahead` has and the node `behind` lacks.
std::uint64_t missing(const replication::compared_node& behind, const replication::compared_node& ahead) {
    std::uint64_t sum = 0;
    for (const auto& [origin, number] : ahead.has) {
        sum += number - std::min(number, behind.has.at(origin));
    }
    return sum;
}

std::string reason(const replication::compared_node& behind, const replication::compared_node& ahead) {
    if (const std::uint64_t batches = missing(behind, ahead)) {
        return fmt::format("{} lacks {}{} of changes that {} has: the link is slow or down", name_of(behind),
                           batches, batches == 1 ? " batch" : " batches", name_of(ahead));
    }
    return fmt::format(
        "{} has received all changes of {} but has since lost this change: the next repair restores it",
        name_of(behind), name_of(ahead));
}

/// Returns the text, shortened to the part around `at`.
std::string excerpt(std::string_view text, std::size_t at) {
    constexpr std::size_t length = 40;
    const std::size_t begin = at < length ? 0 : at - length / 2;
    const std::string_view part = text.substr(begin, length);
    return (begin > 0 ? "..." : "") + crdt::quoted_text(part) +
           (begin + part.size() < text.size() ? "..." : "");
}

/// Describes `value`, with emphasis on the parts that differ from `other`.
std::string summary(const redis_value& value, const redis_value& other) {
    resp::scalar::digits room;
    resp::scalar::digits other_room;
    std::string text;
    const auto add_different = [&text](const auto& all, const auto& others, const auto& name_of) {
        std::size_t different = 0;
        for (const auto& each : all) {
            if (!std::ranges::binary_search(others, each) && ++different <= 3) {
                text += (different == 1 ? ", only here: " : ", ") + crdt::quoted_text(name_of(each));
            }
        }
        text += different > 3 ? fmt::format(", and {} more", different - 3) : "";
    };
    switch (value.visible()) {
    case redis_value::type::string: {
        const std::string_view mine = value.string().text(room);
        const std::string_view theirs = other.string().exists() ? other.string().text(other_room) : "";
        const auto at = static_cast<std::size_t>(std::ranges::mismatch(mine, theirs).in1 - mine.begin());
        text = fmt::format("a string of {}, {}", count_of(mine.size(), "byte"), excerpt(mine, at));
        break;
    }
    case redis_value::type::set:
        text = "a set of " + count_of(value.set().size(), "member");
        add_different(value.members(), other.members(), [](std::string_view each) { return each; });
        break;
    case redis_value::type::hash: {
        text = "a hash of " + count_of(value.field_count(), "field");
        const auto texts_of = [](const redis_value& of) {
            std::vector<std::string> all;
            for (const auto& [name, field] : of.fields()) {
                resp::scalar::digits digits;
                all.push_back(fmt::format("{}={}", name, field.text(digits)));
            }
            std::ranges::sort(all);
            return all;
        };
        add_different(texts_of(value), texts_of(other),
                      [](const std::string& each) { return std::string_view(each); });
        break;
    }
    case redis_value::type::none:
        text = "no value";
    }
    const bool expires = value.deadline() != resp::never;
    return text + (value.deadline() == other.deadline() ? ""
                   : expires ? fmt::format(", which expires at {} ms since 1970", value.deadline())
                             : ", which does not expire");
}

redis_value value_of(const std::vector<std::byte>& state) {
    return state.empty() ? redis_value() : crdt::decode<redis_value>(state);
}

void print(const replication::compared_objects& all, const replication::differing_object& each,
           bool explains) {
    const replication::compared_node& first = all.first;
    const replication::compared_node& second = all.second;
    std::cout << crdt::quoted_text(each.key) << ": "
              << (each.behind == lag::first     ? name_of(first) + " is behind"
                  : each.behind == lag::second  ? name_of(second) + " is behind"
                  : each.behind == lag::both    ? "each node lacks a part"
                  : each.behind == lag::neither ? "the copies contradict each other"
                                                : "the nodes differ")
              << '\n';
    if (!explains) {
        return;
    }
    if (each.behind == lag::unknown) {
        return;
    }
    if (each.behind == lag::neither) {
        std::cout << "    both have the same changes, so one copy is damaged: the next repair keeps the "
                     "copy that most nodes have\n";
    }
    if (each.behind == lag::first || each.behind == lag::both) {
        std::cout << "    " << reason(first, second) << '\n';
    }
    if (each.behind == lag::second || each.behind == lag::both) {
        std::cout << "    " << reason(second, first) << '\n';
    }
    const redis_value ours = value_of(each.first);
    const redis_value theirs = value_of(each.second);
    std::cout << "    " << name_of(first) << " has " << summary(ours, theirs) << '\n'
              << "    " << name_of(second) << " has " << summary(theirs, ours) << '\n';
}

/// Returns the number of objects that differ.
std::size_t print_shards(const std::vector<replication::compared_shard>& shards, bool explains) {
    std::size_t differing = 0;
    for (const replication::compared_shard& shard : shards) {
        for (const replication::differing_object& each : shard.differing) {
            std::cout << "shard " << shard.number << " of " << crdt::quoted_text(shard.keyspace) << ", ";
            print(shard, each, explains);
        }
        differing += shard.differing.size();
    }
    if (!shards.empty()) {
        std::cout << "Keyspaces: " << count_of(differing, "difference") << " in the "
                  << count_of(shards.size(), "shard") << " that both nodes hold\n";
    }
    return differing;
}

/// Prints the values that both nodes have under a key now.
void print_values(diff_options& options, const replication::comparison& found, const std::string& key) {
    for (std::size_t index = 0; index < options.nodes.size(); ++index) {
        std::string lines;
        const replication::detail::objects_command command{replication::detail::objects_command::verb::get,
                                                           key};
        const auto reply = options.access.ask(options.nodes[index], command, collect_into(lines));
        std::cout << "    " << name_of(index == 0 ? found.first : found.second)
                  << (reply.outcome != replication::outcome::ok ? ": " + printable(reply.reason) + '\n'
                      : lines.empty()                           ? " has no value\n"
                                                                : " has " + lines);
    }
}

exit_code compare(diff_options& options) {
    replication::admin_client first = options.access.connect(options.nodes[0]);
    replication::admin_client second = options.access.connect(options.nodes[1]);
    replication::type_registry types;
    resp::add_redis_value(types);
    const replication::comparison found =
        options.access.loop().run(replication::compare_nodes(&first, &second, &types));
    for (const replication::differing_object& each : found.differing) {
        print(found, each, options.explains);
        if (options.explains && each.behind == lag::unknown) {
            print_values(options, found, each.key);
        }
    }
    for (const replication::compared_node* const each : {&found.first, &found.second}) {
        std::cout << "Merkle root of " << name_of(*each) << ": " << replication::to_hex(each->root) << '\n';
    }
    std::cout << count_of(found.differing.size(), "object")
              << (found.differing.size() == 1 ? " differs; " : " differ; ") << name_of(found.first) << " has "
              << found.first.objects << ", " << name_of(found.second) << " has " << found.second.objects
              << '\n';
    const std::size_t placed = print_shards(found.shards, options.explains);
    return found.differing.empty() && placed == 0 ? succeeded : found_problem;
}

} // namespace

action define_diff(CLI::App& command) {
    command.description("List the keys in which two running nodes differ");
    command.footer("Exit status: 0 if no keys differ; 1 if some do; 2 after an error.");
    const auto options = std::make_shared<diff_options>(command);
    command.add_option("NODES", options->nodes, "HOST:PORT at which each of the two nodes listens for peers")
        ->required()
        ->expected(2);
    command.add_flag("--explain", options->explains, "Print the reason for each difference, and both values");
    return [options] {
        return compare(*options);
    };
}

} // namespace admin
