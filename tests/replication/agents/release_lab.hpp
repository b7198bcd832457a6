// Releases of one program, and a cluster on which a test deploys them.
#pragma once

#include <phoenix/crdt/conflict/semantic.hpp>
#include <phoenix/crdt/convert.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/memberwise.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/type_registry.hpp>
#include <phoenix/replication/unstable.hpp>

#include "state_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <functional>
#include <map>
#include <string>
#include <vector>

namespace phoenix::replication::agents::releases {

using namespace std::chrono_literals;
using testing::error_of;
using testing::says;

namespace first {
struct feature {
    static constexpr bool is_memberwise = true;
    bool on = false;
    bool operator==(const feature&) const = default;
};
} // namespace first

namespace wider {
struct feature {
    static constexpr bool is_memberwise = true;
    bool on = false;
    int percent = 100; // new in this release
    bool operator==(const feature&) const = default;
};
} // namespace wider

/// Gives the position of `percent` another meaning.
namespace rival {
struct feature {
    static constexpr bool is_memberwise = true;
    bool on = false;
    int priority = 0;
    bool operator==(const feature&) const = default;
};
} // namespace rival

namespace second {
struct feature {
    static constexpr bool is_memberwise = true;
    int percent = 0; // replaces `bool on`
    bool operator==(const feature&) const = default;
};
} // namespace second

inline second::feature up(const first::feature& old) {
    return {old.on ? 100 : 0};
}

inline first::feature down(const second::feature& latest) {
    return {latest.percent > 0};
}

template <class Feature>
using features = crdt::lww_map<std::string, Feature>;

using release = std::function<void(schema&)>;

template <class Feature>
[[nodiscard]] release with_features(std::uint32_t number = 1) {
    return [number](schema& kinds) {
        type_registry types;
        types.add<features<Feature>>("features", number);
        kinds = schema(types);
    };
}

[[nodiscard]] inline release with_functions(decltype(&up) forward, decltype(&down) backward) {
    return [=](schema& kinds) {
        type_registry types;
        types.add<features<second::feature>, features<first::feature>>("features", 2, forward, backward);
        kinds = schema(types);
    };
}

inline void with_conversion(schema& kinds) {
    with_functions(up, down)(kinds);
}

template <class Feature>
struct service_state {
    field<Feature> settings{policy::configuration};
    field<Feature> profile{policy::persistent};
    field<Feature> cached{policy::cache};
    field<Feature> merged{policy::crdt, crdt::conflict::first_writer<Feature>()};
    field<log<Feature>> audit{policy::audit_log};
    field<log<Feature>> minutes{policy::consensus};

    [[nodiscard]] std::vector<field<Feature>*> plain() { return {&settings, &profile, &cached, &merged}; }
};

template <class Feature>
void with_agents(schema& kinds) {
    kinds.add<service_state<Feature>>("service");
}

using file_hashes = std::map<std::string, std::uint64_t>;

inline net::task<file_hashes> hash_files() {
    file_hashes hashes;
    const std::vector<std::string> folders{"/", "/raft/"};
    for (const std::string& folder : folders) {
        std::vector<std::string> names = co_await net::list_directory(folder);
        std::erase(names, "raft");
        for (const std::string& name : names) {
            const std::string path = folder + name;
            const net::file file = co_await net::file::open(path);
            const std::uint64_t size = co_await file.size();
            std::vector<std::byte> content(size);
            const std::size_t taken = co_await file.read_at(0, content);
            hashes[path] = crdt::hash_bytes(std::span(content).first(taken));
        }
    }
    co_return hashes;
}

struct release_lab : testing::any_state_lab {
    explicit release_lab(const release& initial, bool has_disks = true, std::uint64_t nodes = 3)
        : any_state_lab(nodes, initial) {
        for (node_id id = 1; id <= nodes; ++id) {
            at(id).options.directory = has_disks ? "/" : "";
            at(id).options.tuning.durability.snapshot_after_bytes = 4096;
            at(id).options.tuning.raft.snapshot_after_entries = 10;
            at(id).options.tuning.raft.log.checkpoint_after_bytes = 64UL * 1024;
            at(id).prepare = [this, id] {
                return testing::idle_if(!at(id).declare);
            };
        }
        world.run_for(1s);
    }

    void deploy(const std::vector<node_id>& ids, const release& next) {
        for (const node_id id : ids) {
            world.run_for(1200ms);
            at(id).declare = next;
            restart(at(id));
            world.run_for(1s);
        }
    }

    /// Returns the error of a release that must not start, and checks that it has changed no file.
    [[nodiscard]] std::string refusal_of(node_id id, const release& refused) {
        const file_hashes before = files_of(id);
        at(id).said.clear();
        deploy({id}, refused);
        BOOST_TEST_REQUIRE(!at(id).is_running());
        std::string failure = at(id).said.back();
        BOOST_TEST((files_of(id) == before));
        return failure;
    }

    /// Ends the node's process.
    [[nodiscard]] file_hashes files_of(node_id id) {
        deploy({id}, nullptr);
        return await(id, hash_files());
    }

    [[nodiscard]] std::string finalize(node_id id) {
        return text_of(id, node(id).admin().finalize_upgrade(10s));
    }

    template <class Feature>
    void put(node_id id, const std::string& key, const Feature& value) {
        unstable::objects(node(id)).edit<features<Feature>>(
            "all", [&](auto map) { map.put(key, value, node(id).stamp()); });
        world.run_for(50ms);
    }

    template <class Feature>
    [[nodiscard]] Feature get(node_id id, const std::string& key) {
        const Feature* const found = unstable::objects(node(id)).read<features<Feature>>("all").find(key);
        BOOST_TEST_REQUIRE((found != nullptr));
        return *found;
    }
};

} // namespace phoenix::replication::agents::releases
