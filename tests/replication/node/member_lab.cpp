#include "member_lab.hpp"

#include <phoenix/net/file.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>

namespace phoenix::replication::listed {

namespace {

[[nodiscard]] net::task<> run_until_signal(node* self) {
    co_await net::when_any(net::until_signal(), self->run());
}

} // namespace

void equip(test_node& which, equipment has) {
    const bool has_disk = has == disk || has == disk_with_data;
    node_options& options = which.options;
    options.directory = has == disk_with_data ? "/first-data" : "";
    options.raft = {.directory = has_disk ? "/first" : "", .voters_max = 3};
    if (has != no_service) {
        options.raft_members = {.directory = options.raft.directory, .may_vote = has_disk};
    }
}

net::task<> prepare_disk(node_options options, bool forgets_list) {
    const bool has_disk = !options.raft.directory.empty();
    const std::string directory = has_disk ? options.raft.directory : std::string("/first");
    const std::string data_directory = directory + "-data";
    const bool has_directory = co_await exists(directory + "/disk");
    if (has_disk && !has_directory) {
        co_await net::create_directory(directory);
        co_await net::create_directory(data_directory);
        co_await net::sync_directory("/");
    }
    if (has_directory && forgets_list) {
        co_await net::remove_file(directory + "/members");
    }
    if (!options.directory.empty() && options.directory != data_directory) {
        const bool has_data_directory = co_await exists(options.directory);
        if (!has_data_directory) {
            co_await net::create_directory(options.directory);
            co_await net::sync_directory("/");
        }
    }
}

test_node& lab::add_host(equipment has, const test_node* through) {
    test_node& added = add(common);
    const std::size_t number = nodes().size();
    added.options.id = node_id(number);
    added.options.cluster = "tea";
    if (through != nullptr) {
        added.options.peers = {through->address()};
    }
    added.options.tuning.durability.journal.segment_bytes = 32UL * 1024;
    added.options.tuning.raft.log.journal.segment_bytes = 16UL * 1024;
    equip(added, has);
    if (factor == 1 && !is_cache && added.options.directory.empty()) {
        added.options.directory = "/objects";
    }
    added.types = {};
    added.types.add<names>("names");
    if (can_count) {
        added.types.add<crdt::resettable_counter>("counter");
    }
    added.prepare = [&added] {
        return prepare_disk(added.options);
    };
    if (factor > 0) {
        added.on_start = [this, number, copies = factor, caches = is_cache](node& self) {
            placed_[number] = &at(number).keep<placed_counters>(self, copies, caches);
        };
    }
    added.serve = [](node& self) {
        return run_until_signal(&self);
    };
    world.run_for(1s);
    return added;
}

} // namespace phoenix::replication::listed
