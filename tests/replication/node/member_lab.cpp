#include "member_lab.hpp"

#include <phoenix/net/file.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>
#include <phoenix/replication/protocol.hpp>

#include "set_options.hpp"

#include <utility>

namespace phoenix::replication::listed {

net::task<> run_host(net::loop& here, host* own) {
    const bool has_disk = own->has_disk();
    const bool has_directory = co_await exists(own->directory + "/disk");
    if (has_disk && !has_directory) {
        co_await net::create_directory(own->directory);
        co_await net::create_directory(own->directory + "-data");
        co_await net::sync_directory("/");
    }
    if (has_directory && own->forgets_list) {
        co_await net::remove_file(own->directory + "/members");
    }
    if (!own->data_directory.empty()) {
        const bool has_data_directory = co_await exists(own->data_directory);
        if (!has_data_directory) {
            co_await net::create_directory(own->data_directory);
            co_await net::sync_directory("/");
        }
    }
    type_registry types;
    types.add<names>("names");
    if (own->can_count) {
        types.add<crdt::folding_counter>("counter");
    }
    std::optional<placed_counters> placed;
    node_options options{.id = own->id,
                         .cluster = "tea",
                         .secret = "a secret of some length",
                         .listen = net::endpoint::any_v4(own->port),
                         .peers = own->peers};
    testing::set_options(options, own->delta);
    options.memory_max = own->memory_max;
    options.members = own->configured;
    options.incarnation = own->incarnation;
    options.admits_restrictive_nodes = own->admits_restrictive_nodes;
    options.life.starts_leniently = own->starts_leniently;
    options.directory =
        own->has == equipment::disk_with_data ? own->directory + "-data" : own->data_directory;
    options.tuning.durability.journal.segment_bytes = 32UL * 1024;
    options.raft = {.directory = has_disk ? own->directory : "", .voters_max = 3};
    options.tuning.raft.log.journal.segment_bytes = 16UL * 1024;
    if (own->has != equipment::no_service) {
        options.raft_members = {.address = own->address(),
                                .directory = options.raft.directory,
                                .before_leaving = own->before_leaving,
                                .may_vote = has_disk};
    }
    node self(here, std::move(types), options);
    if (own->factor > 0) {
        own->placed = &placed.emplace(self, own->factor, own->is_cache);
    }
    if (own->own_protocol != nullptr) {
        self.admin().add_service(*std::exchange(own->own_protocol, nullptr));
    }
    own->self = &self;
    own->members = self.admin().members();
    const scope_exit at_end([own] { own->self = nullptr; });
    co_await net::when_any(net::until_signal(), self.run());
}

} // namespace phoenix::replication::listed
