// The trial of early writes: a node that has no data yet guesses nothing.
//
// A node joins, or returns without its data, perhaps with a clock that is hours off. It writes while it is loading.
// Writes that merge must succeed, show at once, and reach all nodes. An edit of a value that the node lacks must be
// refused, so that no node ever shows a changed default. Once the node is ready, no early timestamp may beat a write.
#include <phoenix/crdt/lww_register.hpp>

#include "removals_trial.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

namespace phoenix::simulation::removals {

namespace {

using namespace std::chrono_literals;

struct early_account {
    static constexpr bool is_memberwise = true;

    std::string owner;
    std::int64_t balance = 0;

    bool operator==(const early_account&) const = default;
};

/// The objects of the trial on one node.
struct early_objects {
    explicit early_objects(const test_node& own)
        : hits(own->open<replication::counter>("hits")),
          names(own->open<replication::set<std::string>>("names")),
          motto(own->open<replication::value<std::string>>("motto")),
          title(own->open<crdt::lww_register<std::string>>("title")),
          account(own->open<replication::value<early_account>>("account")),
          accounts(own->open<replication::map<std::string, early_account>>("accounts")) {}

    replication::object<replication::counter> hits;
    replication::object<replication::set<std::string>> names;
    replication::object<replication::value<std::string>> motto;
    replication::object<crdt::lww_register<std::string>> title;
    replication::object<replication::value<early_account>> account;
    replication::object<replication::map<std::string, early_account>> accounts;
};

class early_write_trial {
public:
    explicit early_write_trial(const net::sim::run_options& run)
        : trial_(run, "early writes", [this](const test_node& own) { judge(own); }) {}

    [[nodiscard]] net::sim::outcome run() {
        const std::size_t founders = random_.between(2, 3);
        while (cluster_.size() < founders) {
            add_node(founders);
        }
        trial_.settle();
        call("account", cluster_.any(random_), [this](const test_node& own) { create_objects(own); });
        trial_.settle();
        exists_ = true;
        start_newcomer(founders);
        write_while_loading();
        write_when_ready();
        trial_.settle();
        has_ended_ = true;
        trial_.pass(1s);
        return trial_.conclude();
    }

private:
    static constexpr std::int64_t first_count = 100;
    static constexpr std::int64_t first_balance = 200;

    // --- Steps.

    test_node& add_node(std::size_t count) {
        test_node& own = trial_.add_node(count);
        own.types.add<crdt::lww_register<std::string>>("title");
        own.types.add<replication::value<early_account>>("account");
        own.types.add<replication::map<std::string, early_account>>("accounts");
        // The objects then arrive one by one.
        own.options.tuning.delta.frames.entries_max = 1;
        return own;
    }

    void create_objects(const test_node& own) {
        early_objects all(own);
        all.hits.update([](auto hits) { hits.increment(first_count); });
        all.names.update([](auto names) { names.add("ann"); });
        all.motto.update([](auto motto) { motto.set("first"); });
        all.title.update([&own](auto title) { title.set("first", own->stamp()); });
        all.account.update([](auto account) { account.set({"Ann", first_balance}); });
        all.accounts.update([](auto accounts) { accounts.put("ann", {"Ann", first_balance}); });
        trial_.record("account", own, "sets it to {Ann, 200}");
        trial_.record("accounts", own, "sets the entry of Ann to {Ann, 200}");
    }

    void start_newcomer(std::size_t founders) {
        const bool is_new = random_.below(2) == 0;
        test_node& own = is_new ? add_node(founders) : cluster_.any(random_);
        cluster_.world.kill(own.machine());
        trial_.pass(10ms, 200ms);
        own.options.directory += trial_.has_disks() ? "-new" : "";
        const std::chrono::hours error(random_.below(3) == 0 ? 0 : random_.between(1, 30));
        const std::chrono::hours ahead = random_.below(2) == 0 ? error : -error;
        cluster_.world.jump_clock(own.machine(), ahead);
        for (const char* const key : {"hits", "names", "motto", "title", "account", "accounts"}) {
            trial_.record(key, own,
                          fmt::format("starts without data, with a clock that is {} h ahead", ahead.count()));
        }
        newcomer_ = &own;
        edits_early_ = random_.below(2) == 0;
        if (random_.below(2) == 0) {
            cluster_.partition({own.options.id});
            cluster_.world.after(std::chrono::milliseconds(random_.between(1, 2'000)),
                                 [this] { cluster_.heal(); });
        }
        if (!trial_.has_disks()) {
            // As in the tutorial, before run().
            own.on_start = [this, &own](replication::node& /*started*/) {
                write_early(own);
            };
        }
        cluster_.world.start(own.machine());
        trial_.await("a start", [&own] { return own.has_objects(); });
    }

    void write_while_loading() {
        const auto is_ready = [this] {
            return !(*newcomer_)->is_loading();
        };
        for (int round = 0; round < 12 && !cluster_.has_failed() && !is_ready(); ++round) {
            call("hits", *newcomer_, [this](const test_node& own) { write_early(own); });
            const net::nanoseconds next = cluster_.world.elapsed() + 1ms * (1U << random_.below(9));
            cluster_.world.after(next - cluster_.world.elapsed(), [] {});
            trial_.await("the next write", [&] { return is_ready() || cluster_.world.elapsed() >= next; });
        }
        trial_.await("the end of loading", is_ready);
    }

    void write_when_ready() {
        const test_node& writer = cluster_.any(random_);
        if (&writer != newcomer_) {
            // The cluster times of two nodes differ a little. The writer may still lack the early writes.
            if (random_.below(2) == 0) {
                cluster_.cut_link(writer.options.id, newcomer_->options.id);
            }
            trial_.pass(50ms, 500ms);
        }
        call("title", writer, [this](const test_node& own) {
            early_objects all(own);
            all.motto.update([](auto motto) { motto.set("last"); });
            all.title.update([&own](auto title) { title.set("last", own->stamp()); });
            trial_.record("motto", own, "sets it to `last`");
            trial_.record("title", own, "sets it to `last`");
        });
        call("account", *newcomer_, [this](const test_node& own) {
            edit_account(own);
            edit_entry(own);
        });
        cluster_.heal();
    }

    // --- Calls.

    void call(const std::string& key, const test_node& own,
              const std::function<void(const test_node&)>& action) {
        if (const std::error_code error = trial_.run_on(own, [&] { action(own); })) {
            trial_.fail(key, own, "refuses a write: " + error.message());
        }
    }

    void write_early(const test_node& own) {
        for (std::uint64_t left = random_.between(1, 3); left > 0 && own->is_loading(); --left) {
            ++trial_.tallies["early_writes"];
            const std::uint64_t action = random_.below(edits_early_ ? 7 : 5);
            if (action == 5) {
                edit_account(own);
            } else if (action == 6) {
                edit_entry(own);
            } else {
                merge(own, action);
            }
        }
    }

    void merge(const test_node& own, std::uint64_t action) {
        constexpr std::array<const char*, 5> keys{"hits", "names", "accounts", "motto", "title"};
        const std::string text = fmt::format("early {}", ++texts_);
        early_objects all(own);
        bool shows = true;
        trial_.record(keys.at(action), own, action == 0 ? "adds 1" : "writes `" + text + "`");
        if (action == 0) {
            const std::int64_t before = all.hits->value();
            all.hits.update([](auto hits) { hits.increment(); });
            shows = all.hits->value() == before + 1;
            ++increments_;
        } else if (action == 1) {
            all.names.update([&text](auto names) { names.add(text); });
            names_.push_back(text);
        } else if (action == 2) {
            all.accounts.update([&text](auto accounts) { accounts.put(text, {"Bob", 1}); });
            entries_.push_back(text);
        } else if (action == 3) {
            all.motto.update([&text](auto motto) { motto.set(text); });
            shows = all.motto->get_or("") == text;
        } else {
            // An lww_register goes by the time alone, so the write may lose to the value that has arrived.
            const bool has_arrived = all.title->value() == "first";
            all.title.update([&](auto title) { title.set(text, own->stamp()); });
            shows = has_arrived || all.title->value() == text;
        }
        if (!shows) {
            trial_.fail(keys.at(action), own, "does not show an early write at once");
        }
    }

    void edit_account(const test_node& own) {
        auto handle = early_objects(own).account;
        account_edits_ += edit("account", own, handle->empty(), [&handle] {
            handle.update([](auto account) { account.update([](early_account& held) { ++held.balance; }); });
        });
    }

    void edit_entry(const test_node& own) {
        auto handle = early_objects(own).accounts;
        entry_edits_ += edit("accounts", own, !handle->contains("ann"), [&handle] {
            handle.update(
                [](auto accounts) { accounts.update("ann", [](early_account& held) { ++held.balance; }); });
        });
    }

    /// Returns the number of edits that have taken effect.
    [[nodiscard]] int edit(const std::string& key, const test_node& own, bool is_absent,
                           const std::function<void()>& change) {
        trial_.record(key, own, is_absent ? "edits a value that it lacks" : "adds 1 to the balance");
        try {
            change();
        } catch (const std::system_error& e) {
            if (e.code() != replication::errc::not_ready || !own->is_loading()) {
                throw;
            }
            trial_.record(key, own, "gets not_ready");
            ++trial_.tallies["refused_edits"];
            return 0;
        }
        if (is_absent) {
            trial_.fail(key, own, "edits a default in place of a value that it has not loaded");
        }
        return 1;
    }

    // --- Reads.

    void judge(const test_node& own) {
        if (!exists_) {
            return;
        }
        const early_objects all(own);
        const bool is_ready = !own->is_loading();
        const bool has_early = &own == newcomer_ || has_ended_;
        judge_account("account", own, all.account->get(), account_edits_);
        judge_account("accounts", own, all.accounts->find("ann"), entry_edits_);
        const std::int64_t count = all.hits->value();
        if (count < (is_ready ? first_count : 0) + (has_early ? increments_ : 0) ||
            count > first_count + increments_) {
            trial_.fail(
                "hits", own,
                fmt::format("counts {}, after {} and {} early increments", count, first_count, increments_));
        }
        const auto has_name = [&all](const std::string& name) {
            return all.names->contains(name);
        };
        if ((is_ready && !has_name("ann")) || (has_early && !std::ranges::all_of(names_, has_name))) {
            trial_.fail("names", own, "lacks an element");
        }
        const auto has_entry = [&all](const std::string& name) {
            return all.accounts->contains(name);
        };
        if (has_early && !std::ranges::all_of(entries_, has_entry)) {
            trial_.fail("accounts", own, "lacks an early entry");
        }
        if (has_ended_ && all.title->value() != "last") {
            trial_.fail("title", own, "lets an early timestamp beat a later write");
        }
        if (has_ended_ && all.motto->get_or("") != "last") {
            trial_.fail("motto", own, "lets an early timestamp beat a later write");
        }
    }

    void judge_account(const std::string& key, const test_node& own, const early_account* found, int edits) {
        if (found == nullptr) {
            if (!own->is_loading()) {
                trial_.fail(key, own, "is ready, and lacks a struct");
            }
        } else if (found->owner != "Ann" || found->balance < first_balance + (has_ended_ ? edits : 0) ||
                   found->balance > first_balance + edits) {
            trial_.fail(key, own,
                        fmt::format("shows the struct {{{}, {}}} after {} edits", found->owner,
                                    found->balance, edits));
        }
    }

    const test_node* newcomer_ = nullptr;
    bool edits_early_ = false;
    /// True once all founders have the objects, and once all nodes have all writes.
    bool exists_ = false;
    bool has_ended_ = false;
    /// The newcomer's writes.
    std::uint64_t texts_ = 0;
    std::int64_t increments_ = 0;
    int account_edits_ = 0;
    int entry_edits_ = 0;
    std::vector<std::string> names_;
    std::vector<std::string> entries_;
    trial trial_;
    scenario_cluster<>& cluster_ = trial_.cluster;
    net::sim::random_source& random_ = trial_.random;
};

} // namespace

net::sim::outcome try_early_writes(const net::sim::run_options& run) {
    return early_write_trial(run).run();
}

} // namespace phoenix::simulation::removals
