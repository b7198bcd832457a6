#include "script.hpp"

#include "group_lab.hpp"
#include "script_text.hpp"

#include <algorithm>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <sstream>
#include <stdexcept>
#include <utility>
#include <vector>

namespace phoenix::replication::raft::testing {

namespace {

using words = std::vector<std::string>;

class interpreter {
public:
    std::string run(const std::string& line) {
        std::istringstream in(line);
        words given;
        for (std::string word; in >> word;) {
            given.push_back(word);
        }
        if (given.empty() || given.front().starts_with('#')) {
            return {};
        }
        out_.clear();
        const std::string name = given.front();
        given.erase(given.begin());
        const auto found = commands_.find(name);
        if (found == commands_.end()) {
            throw std::invalid_argument("unknown command: " + name);
        }
        found->second(given);
        report();
        return out_;
    }

private:
    using command = std::function<void(const words&)>;

    void print(const std::string& line) { out_ += line + "\n"; }

    [[nodiscard]] static std::uint64_t value(const words& given, std::size_t at) {
        return at < given.size() ? std::stoull(given[at])
                                 : throw std::invalid_argument("a number is missing");
    }

    lab_member& node(const words& given, std::size_t at = 0) { return lab_->at(node_id(value(given, at))); }

    /// Prints the outcomes of requests that have ended since the last command.
    void report() {
        if (!lab_) {
            return;
        }
        for (const read_outcome& each : std::exchange(lab_->reads, {})) {
            print("read " + number(each.id) +
                  (each.index != log_index() ? ": ready at " + number(each.index.value)
                                             : " refused: " + std::string(to_string(each.why))));
        }
        for (const proposal_refused& each : std::exchange(lab_->refused, {})) {
            print("proposal " + number(each.id) + " refused: " + std::string(to_string(each.why)));
        }
        for (const member_id& each : std::exchange(lab_->unreliable, {})) {
            print("node " + number(each.node) + " has lost durable entries");
        }
        if (!lab_->wrong.empty()) {
            print("VIOLATION: " + std::exchange(lab_->wrong, {}));
        }
    }

    /// Parses "1 2 3:9 learners 4", where 9 is a priority. Each member is identified by its node and its current disk.
    [[nodiscard]] configuration members_in(const words& given, std::size_t from = 0) const {
        configuration made;
        std::vector<member>* list = &made.voters;
        for (; from < given.size(); ++from) {
            if (given[from] == "learners") {
                list = &made.learners;
                continue;
            }
            const node_id id = node_id(value(given, from));
            member added{lab_ && lab_->hosts.contains(id) ? lab_->at(id).id : member_id(id, 1)};
            if (const std::size_t colon = given[from].find(':'); colon != std::string::npos) {
                added.priority = static_cast<std::uint32_t>(std::stoul(given[from].substr(colon + 1)));
            }
            list->push_back(added);
        }
        return made;
    }

    void set_option(const words& given) {
        const std::map<std::string, std::size_t*> limits{
            {"append_bytes_max", &options_.append_bytes_max},
            {"in_flight_messages_max", &options_.in_flight_messages_max},
            {"in_flight_bytes_max", &options_.in_flight_bytes_max},
            {"uncommitted_bytes_max", &options_.uncommitted_bytes_max},
            {"trailing_entries", &options_.trailing_entries},
        };
        const auto found = limits.find(given.at(0));
        if (found == limits.end()) {
            throw std::invalid_argument("unknown option: " + given.at(0));
        }
        *found->second = value(given, 1);
    }

    /// Removes and returns the messages that match a filter such as "1->2 append 3" (3 is the maximum count).
    std::vector<message> take(const words& wanted) {
        std::vector<message> taken;
        std::deque<message> left;
        std::uint64_t count = ~std::uint64_t{0};
        for (const std::string& each : wanted) {
            count = each.find_first_not_of("0123456789") == std::string::npos ? std::stoull(each) : count;
        }
        for (message& each : lab_->network) {
            const std::string text = " " + message_text(each) + " ";
            const bool matches = std::ranges::all_of(wanted, [&](const std::string& word) {
                return word.find_first_not_of("0123456789") == std::string::npos ||
                       text.contains(" " + word + (word.ends_with("->") ? "" : " "));
            });
            if (matches && taken.size() < count) {
                taken.push_back(std::move(each));
            } else {
                left.push_back(std::move(each));
            }
        }
        lab_->network = std::move(left);
        return taken;
    }

    void wait(const words& given) {
        const std::chrono::milliseconds time(value(given, 0));
        for (auto& [id, each] : lab_->hosts) {
            const bool is_chosen = given.size() == 1 || std::ranges::find(given.begin() + 1, given.end(),
                                                                          number(id)) != given.end();
            if (is_chosen) {
                each.now += time;
                if (each.core && each.core->next_tick() <= each.now) {
                    lab_->turn(each);
                }
            }
        }
    }

    /// Advances the time of all nodes in small steps, and calls settle() after each step.
    void run_for(const words& given) {
        constexpr std::uint64_t step_ms = 10;
        for (std::uint64_t passed = 0; passed < value(given, 0); passed += step_ms) {
            wait({number(step_ms)});
            lab_->settle();
        }
    }

    /// Runs an election, and stops before the winner's first turn as the leader.
    void elect(lab_member& candidate) {
        candidate.core->campaign(candidate.now);
        lab_->settle([&] { return candidate.core->leading() != nullptr; });
    }

    /// "1" cuts all links of node 1, "1 2 3" cuts its links to nodes 2 and 3, and "1->2" cuts one direction only.
    void cut(const words& given) {
        const std::uint64_t from = value(given, 0);
        if (const std::size_t arrow = given[0].find("->"); arrow != std::string::npos) {
            lab_->cut_links.emplace(from, std::stoull(given[0].substr(arrow + 2)));
            return;
        }
        each_host(words(given.begin() + 1, given.end()), [&](lab_member& each) {
            lab_->cut_links.insert({{from, each.id.node}, {each.id.node, from}});
        });
    }

    /// Restarts a node with an empty disk, which makes the node a new member.
    void wipe(lab_member& which) {
        lab_->crash(which, 0);
        ++which.id.disk;
        which.disk = {};
        which.saved_state_hash = 0;
        lab_->start(which);
    }

    void print_each(const words& given, std::string (*text)(const lab_member&)) {
        each_host(given, [&](const lab_member& each) { print(text(each)); });
    }

    void each_host(const words& given, const std::function<void(lab_member&)>& call) {
        for (auto& [id, each] : lab_->hosts) {
            if (given.empty() || std::ranges::contains(given, number(id))) {
                call(each);
            }
        }
    }

    void propose(const words& given) {
        lab_member& at = node(given);
        std::string text = given.at(1);
        text.resize(given.size() > 2 ? value(given, 2) : text.size(), '.');
        at.core->propose(at.now, {++proposals_, first_group_kind,
                                  shared_bytes::copy_of(std::as_bytes(std::span(text.data(), text.size())))});
    }

    std::string out_;
    raft_options options_;
    std::unique_ptr<group_lab> lab_;
    std::vector<message> held_;
    std::uint64_t proposals_ = 0;

    const std::map<std::string, command> commands_{
        {"set", [this](const words& given) { set_option(given); }},
        {"leases", [this](const words& /*given*/) { options_.uses_leases = true; }},
        {"members",
         [this](const words& given) {
             lab_.reset();
             held_.clear();
             lab_ = std::make_unique<group_lab>(members_in(given), options_);
         }},
        {"add", [this](const words& given) { lab_->start(lab_->add(node_id(value(given, 0)))); }},
        {"wait", [this](const words& given) { wait(given); }},
        {"run", [this](const words& given) { run_for(given); }},
        {"turn",
         [this](const words& given) {
             each_host(given, [&](lab_member& each) {
                 if (each.core) {
                     lab_->turn(each);
                 }
             });
         }},
        {"write",
         [this](const words& given) {
             each_host(given, [&](lab_member& each) {
                 while (!each.writes.empty()) {
                     lab_->complete_write(each);
                 }
             });
         }},
        {"write_next",
         [this](const words& given) {
             if (node(given).writes.empty()) {
                 throw std::invalid_argument("expected a queued write, found none");
             }
             lab_->complete_write(node(given));
         }},
        {"settle", [this](const words& /*given*/) { lab_->settle(); }},
        {"deliver",
         [this](const words& given) {
             for (const message& each : take(given)) {
                 print(message_text(each));
                 lab_->deliver(each);
             }
         }},
        {"pass",
         [this](const words& given) {
             for (const message& each : take(given)) {
                 lab_->deliver(each);
             }
         }},
        {"drop",
         [this](const words& given) {
             for (const message& each : take(given)) {
                 print(message_text(each));
             }
         }},
        {"hold",
         [this](const words& given) {
             for (message& each : take(given)) {
                 print("held: " + message_text(each));
                 held_.push_back(std::move(each));
             }
         }},
        {"release",
         [this](const words& /*given*/) {
             for (const message& each : std::exchange(held_, {})) {
                 lab_->deliver(each);
             }
         }},
        {"cut", [this](const words& given) { cut(given); }},
        {"heal", [this](const words& /*given*/) { lab_->cut_links.clear(); }},
        {"network",
         [this](const words& /*given*/) {
             for (const message& each : lab_->network) {
                 print(message_text(each));
             }
         }},
        {"campaign", [this](const words& given) { node(given).core->campaign(node(given).now); }},
        {"elect", [this](const words& given) { elect(node(given)); }},
        {"propose", [this](const words& given) { propose(given); }},
        {"read", [this](const words& given) { lab_->read(node(given), node_id(value(given, 1))); }},
        {"change",
         [this](const words& given) {
             node(given).core->change(node(given).now, ++proposals_, members_in(given, 1));
         }},
        {"transfer",
         [this](const words& given) {
             node(given).core->transfer(node(given).now, node_id(value(given, 1)));
         }},
        {"resign", [this](const words& given) { node(given).core->resign(node(given).now); }},
        {"lost", [this](const words& given) { node(given).core->lost(node(given).now, node(given, 1).id); }},
        {"crash",
         [this](const words& given) { lab_->crash(node(given), given.size() > 1 ? value(given, 1) : 0); }},
        {"start", [this](const words& given) { lab_->start(node(given)); }},
        {"wipe", [this](const words& given) { wipe(node(given)); }},
        {"forget",
         [this](const words& given) {
             std::vector<entry>& entries = node(given).disk.entries;
             entries.resize(entries.size() - value(given, 1));
         }},
        {"snapshot", [this](const words& given) { lab_->take_snapshot(node(given)); }},
        {"restoring", [this](const words& given) { node(given).core->set_unfit(true); }},
        {"restore",
         [this](const words& /*given*/) {
             for (const pending_snapshot& each : std::exchange(lab_->snapshots, {})) {
                 print(number(each.from.node) + "->" + number(each.task.to.node) + " snapshot " +
                       describe_entry(each.point.index, each.point.term));
                 lab_->deliver(each);
             }
         }},
        {"status", [this](const words& given) { print_each(given, status_text); }},
        {"roles", [this](const words& given) { print_each(given, role_text); }},
        {"disk", [this](const words& given) { print_each(given, disk_text); }},
        {"log",
         [this](const words& given) {
             const entry_log& log = node(given).core->log();
             for (log_index at = log.base().next(); at <= log.last(); at = at.next()) {
                 print("  " + entry_text(log, at));
             }
         }},
        {"applied",
         [this](const words& given) {
             each_host(given, [&](lab_member& each) {
                 std::string line = number(each.id.node) + ":";
                 for (const std::string& text : each.commands) {
                     line += " " + text;
                 }
                 print(line);
             });
         }},
    };
};

} // namespace

std::string run_script(std::string_view script) {
    std::istringstream in{std::string(script)};
    std::string result;
    std::string output;
    bool is_expected = false;
    interpreter all;
    for (std::string line; std::getline(in, line);) {
        if (is_expected) {
            // The expected output ends with an empty line.
            is_expected = !line.empty();
            result += is_expected ? "" : "\n";
            continue;
        }
        result += line + "\n";
        if (line == "----") {
            result += std::exchange(output, {});
            is_expected = true;
        } else {
            output += all.run(line);
        }
    }
    return result;
}

} // namespace phoenix::replication::raft::testing
