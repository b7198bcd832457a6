#include "service_lab.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/file.hpp>

#include "../node/set_options.hpp"

#include <algorithm>
#include <stdexcept>

namespace phoenix::replication::raft::testing {

namespace {

[[nodiscard]] std::string text_in(std::span<const std::byte> bytes) {
    return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

[[nodiscard]] net::task<disk_image> read_disk() {
    disk_image image;
    const texts names = co_await net::list_directory("/");
    for (const std::string& name : names) {
        const net::file from = co_await net::file::open("/" + name);
        const std::uint64_t size = co_await from.size();
        image[name].resize(size);
        co_await from.read_at(0, image[name]);
    }
    co_return image;
}

[[nodiscard]] net::task<> replace_disk(std::optional<disk_image>* image) {
    if (!*image) {
        co_return;
    }
    const disk_image files = image->value();
    const texts names = co_await net::list_directory("/");
    for (const std::string& name : names) {
        co_await net::remove_file("/" + name);
    }
    net::file_options options;
    options.access = net::file_access::read_write;
    options.creation = net::file_creation::if_missing;
    for (const auto& [name, content] : files) {
        net::file made = co_await net::file::open("/" + name, options);
        co_await made.write_at(0, content);
        co_await made.sync_data();
    }
    co_await net::sync_directory("/");
    image->reset();
}

[[nodiscard]] net::sim::plan plan_of(const lab_options& options) {
    net::sim::plan made;
    made.latency = options.latency;
    made.bytes_per_second = options.bytes_per_second;
    return made;
}

[[nodiscard]] net::task<> collect_changes(raft::watch changes, texts* seen) {
    try {
        for (;;) {
            const change next = co_await changes.next();
            seen->push_back(text_in(next.data));
        }
    } catch (const std::system_error& e) {
        seen->emplace_back(e.what());
    }
}

} // namespace

std::vector<std::byte> bytes_of(std::string_view text) {
    const std::span<const std::byte> bytes = std::as_bytes(std::span(text));
    return {bytes.begin(), bytes.end()};
}

// --- The state machine.

std::vector<std::byte> text_list::apply(const command& next) {
    const std::string text = text_in(next.data);
    if (is_broken || text == "poison") {
        throw std::runtime_error("the state machine has a bug");
    }
    if (on_apply) {
        on_apply();
    }
    if (text == "lease") {
        leases.acquire(next, leases.grant(next, 5s), "lock");
    }
    list.edit(std::uint64_t{list.size()}) = text;
    return bytes_of(std::to_string(list.size()));
}

void text_list::validate(std::span<const std::byte> data) const {
    if (text_in(data) == invalid) {
        throw std::invalid_argument("expected a drink");
    }
}

void text_list::restore(crdt::byte_reader& in) {
    leases.restore(in);
    list.clear();
}

void text_list::restore_part(crdt::byte_reader& in) {
    largest_part = std::max(largest_part, in.remaining());
    list.restore_part(in);
}

texts text_list::all() const {
    texts found;
    for (const auto& [index, each] : list) {
        found.push_back(each);
    }
    return found;
}

// --- Nodes.

lab_process::lab_process(node& running, bool has_kv, std::size_t lists) : self(running) {
    if (has_kv) {
        groups.push_back(self.open_group("map", map));
        groups.back().follow_members(0);
        map_handle.emplace(groups.back(), map);
    }
    while (states.size() < lists) {
        open_group();
    }
    self.admin().add_service(forger);
}

void lab_process::open_group() {
    states.push_back(std::make_shared<text_list>());
    groups.push_back(self.open_group("texts" + std::to_string(groups.size()), states.back()));
    if (self.admin().options().bootstrap_expect == 0) {
        groups.back().follow_members(0);
    }
}

service_lab::service_lab(const lab_options& options) : test_cluster(options.seed, plan_of(options)) {
    task_patience = 30s;
    for (replication::testing::test_node& added : add_mesh(options.nodes)) {
        const node_id id = added.options.id;
        added.options.links.silence_max = 20s;
        added.options.bootstrap_expect = options.bootstrap_expect;
        added.options.bootstrap_delay = options.bootstrap_expect != 0 ? 2s : 100ms;
        added.options.raft.directory = options.has_disks ? "/" : "";
        added.options.tuning.raft.log.journal.segment_bytes = 65'536;
        if (options.snapshot_after != 0) {
            added.options.tuning.raft.snapshot_after_entries = options.snapshot_after;
            added.options.tuning.raft_group.trailing_entries = 5;
        }
        if (options.adjust) {
            service_options adjusted = service_options_of(added.options);
            options.adjust(adjusted);
            replication::testing::set_options(added.options, adjusted);
        }
        added.types = {};
        processes_[id] = nullptr;
        groups_at_start[id] = options.groups;
        added.prepare = [this, id] {
            return replace_disk(&next_disk[id]);
        };
        added.on_start = [this, id, has_kv = options.has_kv](node& self) {
            processes_[id] = &at(id).keep<lab_process>(self, has_kv, groups_at_start.at(id));
        };
    }
    world.run_for(1s);
    if (options.is_bootstrapped) {
        bootstrap();
    }
}

bool service_lab::has_started(node_id id) const {
    return at(id).is_running() &&
           (process(id).groups.empty() || process(id).groups.front().core() != nullptr);
}

void service_lab::bootstrap(std::size_t which) {
    await(1, group(1, which).bootstrap());
    for (node_id id = 2; id <= nodes().size(); ++id) {
        await(1, group(1, which).add_member(id));
    }
}

void service_lab::restart(node_id id, std::optional<disk_image> with) {
    kill(id);
    next_disk[id] = std::move(with);
    world.start(machine(id));
    if (!world.run_until([&] { return has_started(id); }, 30s)) {
        throw std::runtime_error("node " + std::to_string(id) + " did not start: " + machine(id).failure());
    }
}

disk_image service_lab::copy_disk(node_id id) {
    return await(id, read_disk());
}

// --- Requests.

std::system_error service_lab::failure_of(std::uint64_t on, net::task<> work) {
    try {
        await(on, std::move(work));
    } catch (const std::system_error& e) {
        return e;
    }
    throw std::runtime_error("a task on node " + std::to_string(on) + " did not fail");
}

std::optional<result<receipt>>& service_lab::offer(node_id on, std::string_view text) {
    spawn(at(on), group(on).propose(bytes_of(text)), &offers_.emplace_back());
    return offers_.back();
}

void service_lab::write(std::uint64_t on, const std::string& text, int count) {
    for (; count > 0; --count) {
        const result<receipt> added = propose(node_id(on), text);
        if (!added.is_ok()) {
            throw std::runtime_error("a command was not committed: " + added.reason);
        }
        written.push_back(text);
    }
}

const texts& service_lab::watch(node_id on, log_index from) {
    machine(on).here().spawn(collect_changes(group(on).watch(from), &watches_.emplace_back()));
    return watches_.back();
}

// --- Observations.

node_id service_lab::leader() {
    const auto find = [this]() -> std::uint64_t {
        for (node_id id = 1; id <= nodes().size(); ++id) {
            if (has_started(id) && !process(id).groups.empty() && group(id).core()->leading() != nullptr) {
                return at(id).options.id;
            }
        }
        return 0;
    };
    static_cast<void>(world.run_until([&] { return find() != 0; }, 5s));
    return node_id(find());
}

bool service_lab::has_converged() {
    const auto is_equal = [this](const auto& each) {
        if (!has_started(each.first)) {
            return false;
        }
        const group_status now = status(each.first);
        return now.applied == now.last && now.members.is_voter(now.self) && !now.members.is_joint() &&
               state(each.first).all() == written;
    };
    for (int round = 0; round < 2000 && !std::ranges::all_of(processes_, is_equal); ++round) {
        world.run_for(10ms);
    }
    return std::ranges::all_of(processes_, is_equal);
}

net::nanoseconds service_lab::time_of(const std::function<void()>& work) {
    const net::nanoseconds begin = world.elapsed();
    work();
    return world.elapsed() - begin;
}

} // namespace phoenix::replication::raft::testing
