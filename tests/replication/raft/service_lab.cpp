#include "service_lab.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "../node/set_options.hpp"
#include "../node/sim_lab.hpp"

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

[[nodiscard]] net::task<> replace_disk(disk_image image) {
    const texts names = co_await net::list_directory("/");
    for (const std::string& name : names) {
        co_await net::remove_file("/" + name);
    }
    net::file_options options;
    options.access = net::file_access::read_write;
    options.creation = net::file_creation::if_missing;
    for (const auto& [name, content] : image) {
        net::file made = co_await net::file::open("/" + name, options);
        co_await made.write_at(0, content);
        co_await made.sync_data();
    }
    co_await net::sync_directory("/");
}

[[nodiscard]] net::task<> run_process(net::sim::node* machine, lab_node* of) {
    if (of->next_disk) {
        co_await replace_disk(*of->next_disk);
        of->next_disk.reset();
    }
    lab_node::process own(machine->here(), *of);
    of->running = &own;
    const scope_exit guard([of] { of->running = nullptr; });
    co_await own.self.run();
}

[[nodiscard]] net::sim::plan plan_of(const lab_options& options) {
    net::sim::plan made;
    made.latency = options.latency;
    made.bytes_per_second = options.bytes_per_second;
    return made;
}

class position_draft final : public draft {
public:
    explicit position_draft(std::size_t size) noexcept : size_(size) {}

    [[nodiscard]] std::vector<std::vector<std::byte>> prepare(const command& next) override {
        const std::string text = text_in(next.data);
        std::vector<std::vector<std::byte>> made;
        if (text.ends_with("@@")) {
            made.push_back(bytes_of("preamble"));
            ++size_;
        }
        if (text.ends_with('@')) {
            made.push_back(bytes_of(text + std::to_string(size_)));
        }
        ++size_;
        return made;
    }

private:
    std::size_t size_;
};

struct task_end {
    bool is_done = false;
    std::exception_ptr failure;
};

[[nodiscard]] net::task<> note_end(net::task<> work, std::shared_ptr<task_end> end) {
    try {
        co_await std::move(work);
    } catch (...) {
        end->failure = std::current_exception();
    }
    end->is_done = true;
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

std::unique_ptr<draft> text_list::begin_draft() const {
    return std::make_unique<position_draft>(list.size());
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

lab_node::process::process(net::loop& here, const lab_node& of) : self(here, {}, of.node_settings) {
    if (of.has_kv) {
        groups.push_back(self.open_group("map", map));
        groups.back().follow_members(0);
    }
    while (states.size() < of.groups) {
        open_group();
    }
    self.admin().add_service(forger);
}

void lab_node::process::open_group() {
    states.push_back(std::make_shared<text_list>());
    groups.push_back(self.open_group("texts" + std::to_string(groups.size()), states.back()));
    if (self.admin().options().bootstrap_expect == 0) {
        groups.back().follow_members(0);
    }
}

bool lab_node::has_said(std::string_view text) const {
    return std::ranges::any_of(said, [&](const std::string& each) { return mentions(each, text); });
}

service_lab::service_lab(const lab_options& options) : all(options.seed, plan_of(options)) {
    texts addresses;
    for (node_id id = 1; id <= options.nodes; ++id) {
        addresses.push_back("10.0.0." + std::to_string(id) + ":7000");
    }
    for (node_id id = 1; id <= options.nodes; ++id) {
        lab_node& added = nodes_.emplace_back();
        added.node_settings = replication::testing::sim_lab::options(id, addresses);
        added.node_settings.links.silence_max = 20s;
        added.node_settings.bootstrap_expect = options.bootstrap_expect;
        added.node_settings.bootstrap_delay = 2s;
        added.groups = options.groups;
        added.has_kv = options.has_kv;
        added.node_settings.raft.directory = options.has_disks ? "/" : "";
        added.node_settings.tuning.raft.log.journal.segment_bytes = 65'536;
        if (options.snapshot_after != 0) {
            added.node_settings.tuning.raft.snapshot_after_entries = options.snapshot_after;
            added.node_settings.tuning.raft_group.trailing_entries = 5;
        }
        if (options.adjust) {
            service_options adjusted = service_options_of(added.node_settings);
            options.adjust(adjusted);
            replication::testing::set_options(added.node_settings, adjusted);
        }
        net::loop_options logged;
        logged.log.sink = [&added](const net::log_record& each) {
            added.said.push_back(to_json_line(each));
        };
        added.machine = &all.add_node(
            [&added](net::sim::node& machine) { return run_process(&machine, &added); }, logged);
    }
    all.run_for(1s);
    if (options.is_bootstrapped) {
        bootstrap();
    }
}

void service_lab::bootstrap(std::size_t which) {
    await(1, group(1, which).bootstrap());
    for (node_id id = 2; id <= nodes_.size(); ++id) {
        await(1, group(1, which).add_member(id));
    }
}

void service_lab::restart(node_id id, std::optional<disk_image> with) {
    kill(id);
    at(id).next_disk = std::move(with);
    all.start(machine(id));
    if (!all.run_until([&] { return at(id).is_running(); }, 30s)) {
        throw std::runtime_error("node " + std::to_string(id) + " did not start: " + machine(id).failure());
    }
}

disk_image service_lab::copy_disk(node_id id) {
    return await(id, read_disk());
}

// --- Requests.

void service_lab::run_to_end(node_id on, net::task<> work) {
    const auto end = std::make_shared<task_end>();
    machine(on).here().spawn(note_end(std::move(work), end));
    if (!all.run_until([&] { return end->is_done; }, 30s)) {
        kill(on); // the task uses the caller's variables, so it must not outlive them
        throw std::runtime_error("a task on node " + std::to_string(on) + " did not end");
    }
    if (end->failure) {
        std::rethrow_exception(end->failure);
    }
}

std::system_error service_lab::failure_of(std::uint64_t on, net::task<> work) {
    try {
        run_to_end(node_id(on), std::move(work));
    } catch (const std::system_error& e) {
        return e;
    }
    throw std::runtime_error("a task on node " + std::to_string(on) + " did not fail");
}

std::optional<result<receipt>>& service_lab::offer(node_id on, std::string_view text) {
    begin(on, group(on).propose(bytes_of(text)), &offers_.emplace_back());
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
        const auto found = std::ranges::find_if(nodes_, [](const lab_node& each) {
            return each.is_running() && !each.running->groups.empty() &&
                   each.running->groups.front().core()->leading() != nullptr;
        });
        return found != nodes_.end() ? found->node_settings.id : node_id();
    };
    static_cast<void>(all.run_until([&] { return find() != 0; }, 5s));
    return node_id(find());
}

bool service_lab::has_converged() {
    const auto is_equal = [this](const lab_node& each) {
        if (!each.is_running()) {
            return false;
        }
        const group_status now = each.running->groups.front().status();
        return now.applied == now.last && now.members.is_voter(now.self) && !now.members.is_joint() &&
               each.running->states.front()->all() == written;
    };
    for (int round = 0; round < 2000 && !std::ranges::all_of(nodes_, is_equal); ++round) {
        all.run_for(10ms);
    }
    return std::ranges::all_of(nodes_, is_equal);
}

net::nanoseconds service_lab::time_of(const std::function<void()>& work) {
    const net::nanoseconds begin = all.elapsed();
    work();
    return all.elapsed() - begin;
}

} // namespace phoenix::replication::raft::testing
