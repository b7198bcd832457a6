// Removed data stays removed, and no partition empties a node. Clients write and remove at all nodes, on both sides of
// partitions of up to ten minutes. Other data expires meanwhile, and most clusters have so little room for garbage that
// each side forgets without the other. Transfers break off, and logs overflow. Nodes restart with their disk, with an
// empty one, with an earlier state of it, or without any. They join, and are removed, so that shards move.
//
// removals_judge.hpp judges each copy after each event. In the end, all copies must be equal and free of garbage. An
// operator empties the nodes that the others refuse, but only after an old disk or a removed node has been used.
//
// Each seed also runs one of the trials of removals_trial.hpp: renewals, early writes, batches or suspensions.
#include <phoenix/net/file.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/unstable.hpp>

#include "node/node_impl.hpp"
#include "packing.hpp"
#include "removals_judge.hpp"
#include "removals_trial.hpp"
#include "scenario_nodes.hpp"
#include "scenarios.hpp"
#include "storage/file_io.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace phoenix::simulation {

namespace removals {

namespace {

using namespace std::chrono_literals;

constexpr std::uint32_t placed_shards = 2;
constexpr std::size_t disturbances = 12;
constexpr net::nanoseconds healing_time_max = 90s;
/// A node that has no link to another one for this long, although the network works, counts as refused.
constexpr net::nanoseconds refusal_time = 8s;

// --- Volumes.

struct volume_image {
    struct file {
        std::uint64_t size = 0;
        /// Without the zeros at the end.
        std::vector<std::byte> content;
    };

    std::string directory;
    std::map<std::string, file> files = {};
};

[[nodiscard]] net::task<volume_image> save_volume(std::string directory,
                                                  std::vector<net::sim::stored_file> present) {
    volume_image image{std::move(directory)};
    for (const net::sim::stored_file& each : present) {
        const net::file source = co_await net::file::open(each.path);
        volume_image::file& saved = image.files[each.path];
        const std::uint64_t size = co_await source.size();
        saved.size = size;
        saved.content.resize(each.used_bytes);
        [[maybe_unused]] const std::size_t taken = co_await source.read_at(0, saved.content);
    }
    co_return image;
}

/// Overwrites the files in place. Like a snapshot of a volume, this keeps the inodes by which a node recognizes a copy.
[[nodiscard]] net::task<> restore_volume(volume_image image, std::vector<net::sim::stored_file> present) {
    for (const net::sim::stored_file& each : present) {
        if (!image.files.contains(each.path)) {
            co_await net::remove_file(each.path);
        }
    }
    for (const auto& each : image.files) {
        net::file target = co_await net::file::open(each.first, replication::write_truncated);
        co_await target.write_at(0, each.second.content);
        co_await target.resize(each.second.size);
        co_await target.sync_data();
    }
    co_await net::sync_directory(image.directory);
}

// --- The cluster.

struct host : test_node {
    [[nodiscard]] bool has_disk() const noexcept { return !options.directory.empty(); }

    /// Returns nothing unless clients could read this node's copy of the shard.
    [[nodiscard]] std::optional<shard_copy> find_copy(std::size_t shard) const {
        namespace detail = replication::detail;
        if (!has_objects()) {
            return std::nullopt;
        }
        detail::shard* const found =
            shard == 0
                ? &detail::node_access::impl(**this).data()
                : replication::unstable::raw(*space).serving_copy(static_cast<std::uint32_t>(shard - 1));
        if (found == nullptr) {
            return std::nullopt;
        }
        return shard_copy{shard, found->objects(), found->subscribers().changes(), found->delta().joined()};
    }

    /// A placed shard that moves here again has a new incarnation. The ordinary objects last as long as the process.
    [[nodiscard]] copy_history& history_of(const shard_copy& copy) {
        return histories[{copy.shard, copy.shard == 0 ? 0 : copy.objects.self().incarnation}];
    }

    /// The number of directories that the machine has lost.
    std::size_t volumes = 0;
    net::nanoseconds emptied_at{0};
    std::optional<volume_image> image;
    /// Work for the next start.
    bool saves_image = false;
    bool restores_image = false;
    /// True if the node was removed, or has an old disk, and has not been emptied since.
    bool is_removed = false;
    bool has_old_disk = false;
    /// These belong to the present process.
    replication::keyspace* space = nullptr;
    net::scope* tasks = nullptr;
    std::map<std::pair<std::size_t, std::uint64_t>, copy_history> histories;
};

enum class garbage_room : std::uint8_t {
    ample,
    bounded, ///< by gc.pinned_bytes_max
    scarce,  ///< also by a memory limit that is nearly reached
};

/// The properties of a run.
struct run_shape {
    explicit run_shape(std::uint64_t seed, net::sim::random_source& random)
        : room(seed % 5 == 0  ? garbage_room::ample
               : seed % 5 < 3 ? garbage_room::bounded
                              : garbage_room::scarce),
          founders(random.between(2, 4)), nodes(founders + random.below(2)),
          disk_percent(50 * random.below(3)),
          factor(random.below(2) == 0 ? static_cast<std::uint32_t>(random.between(2, 3)) : 0),
          has_short_logs(random.below(2) == 0), repairs(random.below(3) == 0),
          long_partition(random.below(8) == 0 ? std::chrono::seconds(random.between(30, 600)) : 0s) {}

    [[nodiscard]] std::size_t shards() const noexcept { return factor == 0 ? 1 : 1 + placed_shards; }

    [[nodiscard]] std::string describe() const {
        return fmt::format("{} nodes, {} % with disks, {} room for garbage{}{}{}", nodes, disk_percent,
                           room == garbage_room::ample     ? "ample"
                           : room == garbage_room::bounded ? "bounded"
                                                           : "scarce",
                           factor != 0 ? fmt::format(", a keyspace with factor {}", factor) : "",
                           has_short_logs ? ", short logs" : "", repairs ? ", repairs" : "");
    }

    garbage_room room;
    std::size_t founders;
    std::size_t nodes;
    std::uint64_t disk_percent;
    /// 0 without a keyspace.
    std::uint32_t factor;
    bool has_short_logs;
    /// Repairs follow rules of their own, but would also hide a difference.
    bool repairs;
    net::nanoseconds long_partition;
};

class deployment {
public:
    explicit deployment(const net::sim::run_options& run)
        : seed_(run.seed), random_(seed_, "removals"), shape_(seed_, random_),
          cluster_(seed_, run.adjusted(draw_plan()), run.journal) {
        while (cluster_.size() < shape_.founders) {
            add_machine();
        }
    }

    [[nodiscard]] net::sim::outcome run() {
        world_.note(shape_.describe());
        begin_judging();
        mend();
        is_writing_ = true;
        pass(1s, 2s);
        for (std::size_t step = 0; step < disturbances && !cluster_.has_failed(); ++step) {
            if (step == disturbances / 2 && shape_.long_partition > 0s) {
                stay_apart();
            }
            disturb();
            pass(50ms, 1500ms);
        }
        is_writing_ = false;
        world_.calm();
        set_memory_short(false);
        mend();
        cluster_.blame(cluster_.repeat(healing_time_max, [this] {
            attend();
            pass(500ms, 500ms);
            return find_unfinished();
        }));
        std::ranges::for_each(cluster_, [this](const host& each) { count_events(each); });
        tallies_["judged_reads"] = judge_->reads();
        net::sim::outcome found = cluster_.conclude();
        found.about = shape_.describe() + (may_refuse_ ? ", an old disk or a removed node" : "");
        found.operations = judge_->writes();
        found.tallies = tallies_;
        return found;
    }

private:
    [[nodiscard]] net::sim::plan draw_plan() {
        // The scenario causes its own faults, and never sets a clock.
        net::sim::plan plan;
        plan.latency = plan.jitter = std::chrono::microseconds(random_.between(100, 5'000));
        plan.disk.sync = std::chrono::microseconds(random_.between(200, 10'000));
        plan.connect_retry = plan.retransmit_max = 500ms;
        return plan;
    }

    // --- Processes.

    void add_machine() {
        host& own = cluster_.add();
        const node_id id(cluster_.size());
        own.options = scenario_options("removals", id,
                                       test_cluster::addresses(std::max(cluster_.size(), shape_.founders)));
        configure(own.options);
        own.types = types_;
        own.prepare = [this, &own] {
            return prepare(own);
        };
        own.serve = [this, &own](replication::node& peer) {
            if (shape_.factor != 0) {
                own.space =
                    &peer.open_keyspace({.name = "placed", .shards = placed_shards, .factor = shape_.factor});
            }
            fill_memory(own);
            return net::with_scope(&deployment::serve, &own);
        };
        own.on_end = [this, &own] {
            count_events(own);
            own.histories.clear();
            own.tasks = nullptr;
        };
    }

    void configure(replication::node_options& options) {
        vary_packing(options);
        options.directory = random_.below(100) < shape_.disk_percent ? "/volume0" : "";
        options.links.silence_max = 1200ms;
        options.links.compression = replication::link_compression::none;
        options.life.handover_max = 300ms;
        options.repair.interval = shape_.repairs ? 2s : 0s;
        options.updates_kept = 0;
        options.memory_max = shape_.room == garbage_room::scarce ? 16UL << 20 : 0;
        options.gc.pinned_bytes_max =
            shape_.room == garbage_room::ample ? 0 : std::size_t{1} << random_.below(13);
        replication::node_tuning& tuning = options.tuning;
        tuning.session.ping_interval = tuning.session.longest_pause = 500ms;
        tuning.loading = {.links_max = 1s, .links_max_beside_open = 300ms};
        tuning.keyspaces.load_timeout = 500ms;
        tuning.repair.scrub_interval = {};
        tuning.gc = {.interval = 400ms, .search_interval = 800ms};
        tuning.durability.journal.first_segment_bytes = tuning.durability.journal.segment_bytes = 16UL * 1024;
        tuning.durability.snapshot_after_bytes = 4096 * random_.between(2, 32);
        // A transfer takes many round trips, so that other events can fall between its objects.
        replication::delta_tuning& delta = tuning.delta;
        delta.acks.repeat_interval = 1s;
        delta.frames.entries_max = 4;
        delta.step_bytes = delta.transfer_window_bytes = delta.frames.frame_bytes_max = 4096;
        tuning.store.key_bytes_max = delta.frames.key_bytes_max = 64;
        if (shape_.has_short_logs) {
            delta.buffer_batches_max = random_.between(2, 30);
        }
        // The logs of shards take room from the objects.
        if (shape_.has_short_logs || shape_.room == garbage_room::scarce) {
            tuning.keyspaces.log_bytes_max = 0;
        }
    }

    [[nodiscard]] net::task<> prepare(host& own) {
        if (!own.has_disk()) {
            co_return;
        }
        const std::string directory = own.options.directory;
        co_await ensure_directory(directory);
        const std::vector<net::sim::stored_file> present = world_.list_files(own.machine(), directory);
        if (own.restores_image) {
            const volume_image image = *own.image;
            co_await restore_volume(image, present);
            own.restores_image = false;
        } else if (own.saves_image) {
            volume_image image = co_await save_volume(directory, present);
            own.image = std::move(image);
            own.saves_image = false;
        }
    }

    [[nodiscard]] static net::task<> serve(net::scope& children, host* own) {
        own->tasks = &children;
        co_await own->get()->run();
    }

    /// Takes up nearly all memory, in place of the megabytes of live data that would slow a run down.
    void fill_memory(const host& own) {
        if (shape_.room == garbage_room::scarce && own.is_running()) {
            const std::size_t share = own->status(replication::status_scope::brief).memory.objects_share;
            replication::detail::node_access::set_view_bytes(
                *own, is_memory_short_ ? share - 1024 * random_.between(32, 128) : 0);
        }
    }

    void set_memory_short(bool is_short) {
        is_memory_short_ = is_short;
        for (const host& each : cluster_) {
            each.post([this, &each] { fill_memory(each); });
        }
    }

    void count_events(const host& own) {
        if (own.is_running()) {
            const replication::node_status status = own->status();
            tallies_["transfers"] += status.delta.transfers_joined;
            tallies_["collected_objects"] += status.gc.collected_objects;
            tallies_["folded_objects"] += status.gc.folded_objects;
            tallies_["moved_copies"] +=
                status.keyspaces.empty() ? 0 : status.keyspaces.front().counters.dropped;
        }
    }

    // --- Clients.

    void begin_judging() {
        std::vector<std::string> prefixes(shape_.shards());
        if (shape_.factor != 0 && world_.run_until([this] { return cluster_[1].is_running(); }, 10s)) {
            for (int tag = 0; std::ranges::count(prefixes, "") > 1; ++tag) {
                const std::string prefix = "{" + std::to_string(tag) + "}";
                prefixes[1 + cluster_[1].space->shard_of(prefix)] = prefix;
            }
        }
        std::function<void(const std::string&)> note;
        if (world_.keeps_journal()) {
            note = [this](const std::string& text) {
                world_.note(text);
            };
        }
        prefixes_ = prefixes;
        judge_.emplace(seed_, std::move(prefixes), std::move(note));
    }

    void write(host& own) {
        const std::optional<shard_copy> copy = own.find_copy(random_.below(shape_.shards()));
        if (!copy) {
            return;
        }
        try {
            judge_->inspect(*copy, own.history_of(*copy));
            for (std::uint64_t left = random_.between(1, 3); left > 0; --left) {
                judge_->write(*copy, own.history_of(*copy));
            }
            if (random_.below(3) == 0 && !copy->objects.is_time_provisional()) {
                replication::object<replication::value<std::string>> page(
                    copy->objects, copy->changes, fmt::format("{}page:{}", prefixes_[copy->shard], ++pages_));
                page.update([this](auto text) { text.set(std::string(random_.between(100, 3'000), 'x')); });
                page.expire_after(std::chrono::milliseconds(random_.between(50, 1'500)));
            }
        } catch (const std::system_error& e) {
            if (e.code().category() != replication::category()) {
                throw;
            }
            ++tallies_[e.code() == replication::errc::memory_full ? "writes_without_memory"
                                                                  : "refused_writes"];
        }
    }

    /// Judges all copies. Returns true if the world must pause.
    [[nodiscard]] bool look() {
        for (host& each : cluster_) {
            for (std::size_t shard = 0; shard < shape_.shards(); ++shard) {
                const std::optional<shard_copy> copy = each.find_copy(shard);
                if (copy && judge_->look(*copy, each.history_of(*copy)) && is_writing_ &&
                    random_.below(12) == 0) {
                    receiver_ = &each;
                }
            }
        }
        return receiver_ != nullptr || !judge_->failure().empty();
    }

    /// Lets a random time pass, in which clients write and transfers break off.
    void pass(net::nanoseconds shortest, net::nanoseconds longest) {
        const net::nanoseconds end =
            world_.elapsed() + shortest +
            net::nanoseconds(random_.between(0, static_cast<std::uint64_t>((longest - shortest).count())));
        while (world_.elapsed() < end && !cluster_.has_failed()) {
            net::nanoseconds step = end - world_.elapsed();
            if (is_writing_) {
                host& writer = cluster_.any(random_);
                writer.post([this, &writer] { write(writer); });
                step = std::chrono::milliseconds(1 + random_.below(20) * random_.below(20));
            }
            // The timer keeps the world going if all machines are down.
            world_.after(step, [] {});
            static_cast<void>(world_.run_until([this] { return look(); }, step));
            cluster_.blame(judge_->failure());
            if (host* const receiver = std::exchange(receiver_, nullptr)) {
                break_transfer(*receiver);
            }
        }
        for (host& each : cluster_) {
            for (std::size_t shard = 0; shard < shape_.shards(); ++shard) {
                if (const std::optional<shard_copy> copy = each.find_copy(shard)) {
                    judge_->inspect(*copy, each.history_of(*copy));
                }
            }
        }
        cluster_.blame(judge_->failure());
    }

    // --- Faults.

    void disturb() {
        host& chosen = cluster_.any(random_);
        const host& other = any_other(chosen);
        const std::uint64_t event = random_.below(24);
        if (event < 5) {
            partition();
            pass(2s, 4s);
        } else if (event < 8) {
            heal_links(cuts_.size());
        } else if (event < 10) {
            // Batches and transfers then take a detour.
            heal_links(1);
        } else if (event < 11) {
            cut(chosen, other);
        } else if (event < 13) {
            // Removals then overtake the writes that they remove.
            world_.clog(chosen.machine(), other.machine());
            world_.after(900ms,
                         [this, &chosen, &other] { world_.unclog(chosen.machine(), other.machine()); });
        } else if (event < 16) {
            restart(chosen);
        } else if (event < 17) {
            empty(chosen);
        } else if (event < 19) {
            chosen.image ? roll_back(chosen) : restart(chosen);
        } else if (event < 20) {
            remove(chosen);
        } else if (event < 22 && cluster_.size() < shape_.nodes) {
            add_machine();
        } else {
            // Closings need all members.
            mend();
            pass(1s, 2s);
        }
    }

    [[nodiscard]] host& any_other(const host& own) {
        return cluster_[(own.options.id - 1 + random_.between(1, cluster_.size() - 1)) % cluster_.size() + 1];
    }

    void cut(const host& one, const host& other) {
        world_.cut(one.machine(), other.machine());
        cuts_.emplace_back(&one, &other);
    }

    void heal_links(std::size_t count) {
        for (; count > 0 && !cuts_.empty(); --count, cuts_.pop_back()) {
            std::swap(cuts_[random_.below(cuts_.size())], cuts_.back());
            world_.heal(cuts_.back().first->machine(), cuts_.back().second->machine());
        }
    }

    /// Divides the cluster anew. A node may change sides without ever meeting all others.
    void partition() {
        ++tallies_["partitions"];
        heal_links(cuts_.size());
        const std::uint64_t side = random_.between(1, (std::uint64_t{1} << cluster_.size()) - 2);
        for (const host& one : cluster_) {
            for (const host& other : cluster_) {
                if ((side >> (one.options.id - 1) & 1) > (side >> (other.options.id - 1) & 1)) {
                    cut(one, other);
                }
            }
        }
    }

    /// The clients rest for most of the time, and the memory is not short then, since idle nodes are cheap to simulate.
    void stay_apart() {
        ++tallies_["long_partitions"];
        partition();
        pass(2s, 4s);
        is_writing_ = false;
        set_memory_short(false);
        pass(shape_.long_partition - 6s, shape_.long_partition - 6s);
        set_memory_short(true);
        is_writing_ = true;
        pass(1s, 2s);
    }

    void break_transfer(host& receiver) {
        ++tallies_["broken_transfers"];
        receiver.note("its transfer breaks off");
        const std::uint64_t cause = random_.below(4);
        if (cause == 0) {
            world_.kill(receiver.machine());
            world_.after(50ms, [this, &receiver] { world_.start(receiver.machine()); });
        }
        for (const host& each : cluster_) {
            if (cause == 1 && &each != &receiver && random_.below(2) == 0) {
                cut(receiver, each);
            } else if (cause > 1 && &each != &receiver) {
                static_cast<void>(world_.reset_connection(receiver.machine(), each.machine()));
            }
        }
    }

    void end_process(const host& own) {
        const std::uint64_t ending = random_.below(3);
        if (ending == 0) {
            world_.stop(own.machine());
            pass(400ms, 500ms);
        }
        ending == 1 ? world_.kill(own.machine()) : world_.lose_power(own.machine());
        pass(10ms, 400ms);
    }

    /// Ends the present process, and starts the next one.
    void start_anew(const host& own) {
        world_.kill(own.machine());
        world_.start(own.machine());
    }

    void restart(host& own) {
        ++tallies_["restarts"];
        end_process(own);
        own.saves_image = !own.restores_image;
        start_anew(own);
    }

    void empty(host& own) {
        ++tallies_["emptied_nodes"];
        end_process(own);
        own.note("is emptied");
        own.emptied_at = world_.elapsed();
        if (own.has_disk()) {
            own.options.directory = "/volume" + std::to_string(++own.volumes);
        }
        own.restores_image = own.is_removed = own.has_old_disk = false;
        start_anew(own);
    }

    void roll_back(host& own) {
        ++tallies_["restored_volumes"];
        end_process(own);
        own.note("gets an earlier state of its volume");
        own.options.directory = own.image->directory;
        own.restores_image = own.has_old_disk = may_refuse_ = true;
        start_anew(own);
    }

    /// Removes a node that is cut off, and whose clients go on. It may return before the operator empties it.
    void remove(host& gone) {
        world_.isolate(gone.machine());
        pass(1500ms, 2s);
        host& asked = any_other(gone);
        asked.post([this, &asked, &gone] {
            if (asked.tasks != nullptr && !asked->is_loading()) {
                asked.tasks->spawn(ask_to_remove(&asked, &gone));
            }
        });
        pass(1s, 2s);
        if (gone.is_removed && random_.below(2) == 0) {
            empty(gone);
        }
        world_.rejoin(gone.machine());
    }

    [[nodiscard]] net::task<> ask_to_remove(host* asked, host* gone) {
        const std::chrono::milliseconds timeout(500);
        const replication::result<> removed = co_await asked->get()->admin().remove_member(
            gone->options.id, replication::departure::with_loss, timeout, replication::removal_mode::forced);
        asked->note(fmt::format("removes node {}: {}", gone->options.id, to_string(removed)));
        // A removal that has timed out may still take effect.
        if (removed.outcome != replication::outcome::rejected) {
            ++tallies_["removed_nodes"];
            gone->is_removed = may_refuse_ = true;
        }
    }

    // --- The operator.

    [[nodiscard]] std::string find_unlinked() const {
        const auto found = std::ranges::find_if(
            cluster_, [this](const host& each) { return each.links() + 1 < cluster_.size(); });
        return found == cluster_.end()
                   ? ""
                   : fmt::format("node {} lacks a link {}", found->options.id, found->machine().failure());
    }

    /// Repairs the network, and waits until all nodes are linked.
    void mend() {
        const bool was_writing = std::exchange(is_writing_, false);
        heal_links(cuts_.size());
        linked_at_ = world_.elapsed();
        cluster_.blame(cluster_.repeat(healing_time_max, [this] {
            empty_refused();
            pass(250ms, 250ms);
            return find_unlinked();
        }));
        is_writing_ = was_writing;
    }

    /// A node that has taken data from a refused one can be refused, too. It then has the fewest links.
    void empty_refused() {
        for (host& each : cluster_) {
            if (each.is_removed) {
                empty(each);
            }
        }
        if (!may_refuse_ || find_unlinked().empty()) {
            linked_at_ = world_.elapsed();
        } else if (world_.elapsed() > linked_at_ + refusal_time) {
            ++tallies_["refused_nodes"];
            const auto rank = [](const host& each) {
                const bool is_open = each.is_running() && !each->is_loading();
                return std::tuple(each.links(), is_open, !each.has_old_disk, each.emptied_at);
            };
            empty(*std::ranges::min_element(cluster_, {}, rank));
            linked_at_ = world_.elapsed();
        }
    }

    /// Also accepts the loss of a shard whose copies were all emptied.
    void attend() {
        empty_refused();
        for (const host& each : cluster_) {
            for (std::uint32_t shard = 0; each.is_running() && shard + 1 < shape_.shards(); ++shard) {
                if (const node_id named = each.space->status(shard).lost_with) {
                    ++tallies_["lost_shards"];
                    remove(cluster_[named]);
                    return mend();
                }
            }
        }
    }

    // --- The end.

    [[nodiscard]] std::string find_difference(std::size_t shard) const {
        std::vector<shard_copy> copies;
        for (const host& each : cluster_) {
            if (const std::optional<shard_copy> copy = each.find_copy(shard)) {
                copies.push_back(*copy);
            }
        }
        return copies.empty() ? fmt::format("no node serves shard {}", shard) : compare_at_rest(copies);
    }

    [[nodiscard]] std::string find_unfinished() const {
        for (const host& each : cluster_) {
            if (!each.is_running() || each->is_loading() ||
                (each.space != nullptr && !each.space->status().is_settled())) {
                return fmt::format("node {} does not settle {}", each.options.id, each.machine().failure());
            }
        }
        std::string unfinished = find_unlinked();
        for (std::size_t shard = 0; unfinished.empty() && shard < shape_.shards(); ++shard) {
            unfinished = find_difference(shard);
        }
        return unfinished;
    }

    const std::uint64_t seed_;
    net::sim::random_source random_;
    const run_shape shape_;
    const replication::type_registry types_ = object_types();
    /// For each shard, a beginning of keys that leads there.
    std::vector<std::string> prefixes_;
    std::optional<judge> judge_;
    std::vector<std::pair<const host*, const host*>> cuts_;
    /// A node whose transfer is to break off at once.
    host* receiver_ = nullptr;
    bool is_writing_ = false;
    bool is_memory_short_ = true;
    /// True once an old disk has been used, or a node has been removed.
    bool may_refuse_ = false;
    /// The time from which the operator waits for missing links.
    net::nanoseconds linked_at_{0};
    std::uint64_t pages_ = 0;
    std::map<std::string, std::uint64_t> tallies_;
    scenario_cluster<host> cluster_;
    net::sim::world& world_ = cluster_.world;
};

} // namespace

} // namespace removals

net::sim::outcome run_removals(const net::sim::run_options& options) {
    constexpr std::array trials{&removals::try_renewals, &removals::try_early_writes, &removals::try_batches,
                                &removals::try_suspensions};
    const auto run_trial = trials.at(options.seed % trials.size());
    // A journal has the story of one world, so the trial writes to it only if it fails.
    net::sim::run_options quiet = options;
    quiet.journal = {};
    const net::sim::outcome tried = run_trial(quiet);
    if (!tried.failure.empty()) {
        return options.journal ? run_trial(options) : tried;
    }
    net::sim::outcome found = removals::deployment(options).run();
    found.trace ^= tried.trace;
    found.simulated += tried.simulated;
    for (const auto& [name, count] : tried.tallies) {
        found.tallies[name] += count;
    }
    return found;
}

} // namespace phoenix::simulation
