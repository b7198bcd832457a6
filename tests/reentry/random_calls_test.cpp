// Random public calls from inside each kind of user's function, nested to some depth, against a plain model.
//
// PHOENIX_TEST_SEED sets the first seed, and PHOENIX_TEST_CASES the number of seeds.
#include <phoenix/crdt/operation_log.hpp>
#include <phoenix/replication/causal.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "../replication/from_environment.hpp"
#include "stage.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <deque>
#include <memory>
#include <optional>
#include <random>
#include <stdexcept>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(random_calls_test)

namespace {

using namespace std::chrono_literals;
using tally = causal::pure_store<crdt::pure_counter>;

constexpr rpc_method<int, int> echo{"echo"};
constexpr std::array<const char*, 2> object_keys = {"a", "b"};

/// The exception with which a user's function gives up halfway.
struct abandoned : std::runtime_error {
    abandoned() : runtime_error("abandoned") {}
};

/// The data that all nodes must have in the end.
struct model {
    std::map<std::string, plain_names> sets;
    std::map<std::string, plain_labels> maps;
    std::map<std::string, std::string> texts;
    std::map<std::string, std::int64_t> counts;
    plain_names placed;
    int tallied = 0;
    int shared_number = 0;
    int agreed_number = 0;
    plain_labels shared_labels;
    plain_labels common_labels;
};

/// The parts of a node that are opened before it runs.
struct services {
    keyspace* space = nullptr;
    tally* tallies = nullptr;
};

/// Makes the calls of one seed. Only one node at a time is active, so the model needs no merging.
class random_program {
public:
    explicit random_program(std::uint64_t seed)
        : random_(seed), all_(seed, [this](node& started) { open_services(started); }) {}

    random_program(const random_program&) = delete;
    random_program& operator=(const random_program&) = delete;

    void run() {
        for (std::size_t round = 0; round < 4; ++round) {
            active_ = 1 + below(3);
            agent_.emplace(here().open_agent<worker>("7"));
            calls_left_ = 150;
            for (std::size_t turn = 0; turn < 30; ++turn) {
                call_some();
                all_.world.run_for(std::chrono::microseconds(below(3000)));
            }
            calls_left_ = 0;
            all_.await([this] { return tasks_ == 0; });
            all_.world.run_for(500ms);
            check_watchers();
            watchers_.clear();
            entries_.clear();
            agent_.reset();
            check_nodes();
        }
    }

private:
    /// A subscription, and a check that it has reported the final value.
    struct watcher {
        subscription watching;
        std::function<void()> check;
    };

    /// Marks the call of a function that edits an object, or of a batch.
    class inside {
    public:
        inside(random_program& program, std::string name) : open_(program.open_) {
            open_.push_back(std::move(name));
        }

        inside(const inside&) = delete;
        inside& operator=(const inside&) = delete;

        ~inside() { open_.pop_back(); }

    private:
        std::vector<std::string>& open_;
    };

    [[nodiscard]] node& here() { return *all_[active_]; }

    [[nodiscard]] keyspace& space() { return *services_[active_].space; }

    [[nodiscard]] std::size_t below(std::size_t limit) { return random_() % limit; }

    [[nodiscard]] std::string any_key() { return object_keys[below(object_keys.size())]; }

    /// There are enough words for a collection to outgrow its small form, and some are too long for a short string.
    [[nodiscard]] std::string any_word() {
        const std::size_t number = below(24);
        return std::string(number, 'x') + std::to_string(number);
    }

    void open_services(node& started) {
        services& own = services_[started.self().node];
        own.space = &started.open_keyspace({.name = "space", .shards = 1});
        add_placed_ =
            own.space->define<names, std::string>("add", [this](auto edited, const std::string& word) {
                call_some();
                edited.add(word);
                expected_.placed.insert(word);
                call_some();
            });
        const auto on_delivery = [this, &started](std::string_view) {
            if (started.self().node == active_) {
                call_some();
            }
        };
        own.tallies = &started.open_causal<tally>(causal::pure_callbacks{.changed = on_delivery});
    }

    // --- The driver.

    /// The body of every user's function.
    void call_some() {
        using action = void (random_program::*)();
        static constexpr std::array<action, 21> actions = {
            &random_program::edit_set,      &random_program::edit_set,     &random_program::edit_map,
            &random_program::edit_map,      &random_program::edit_text,    &random_program::edit_count,
            &random_program::remove_object, &random_program::set_deadline, &random_program::read_objects,
            &random_program::close_batch,   &random_program::make_batch,   &random_program::loop,
            &random_program::administer,    &random_program::watch_object, &random_program::watch_field,
            &random_program::watch_service, &random_program::end_watcher,  &random_program::update_field,
            &random_program::update_placed, &random_program::send_message, &random_program::open_service};
        ++depth_;
        for (std::size_t left = depth_ <= 4 ? below(3) : 0; left > 0 && calls_left_ > 0; --left) {
            --calls_left_;
            try {
                (this->*actions[below(actions.size())])();
            } catch (const abandoned&) { // NOLINT(bugprone-empty-catch)
                // The model has the changes that were made until then.
            } catch (const std::exception& e) {
                // The caller of a callback would only log this.
                BOOST_ERROR("unexpected exception: " << e.what());
            }
        }
        --depth_;
    }

    void call_some_or_abandon() {
        call_some();
        if (below(12) == 0) {
            throw abandoned();
        }
    }

    /// Changes an object, which is refused if and only if it is being edited.
    void change(const std::string& name, const std::function<void()>& call) {
        const bool is_open = std::ranges::contains(open_, name);
        const inside editing(*this, name);
        BOOST_TEST(error_of(call) == (is_open ? errc::invalid_request : std::error_code()));
    }

    template <class Result>
    void start(net::task<Result> work) {
        ++tasks_;
        all_.machine(active_).here().spawn(expect_ok(std::move(work)));
    }

    template <class Result>
    [[nodiscard]] net::task<> expect_ok(net::task<Result> work) {
        const Result ended = co_await std::move(work);
        BOOST_TEST(ended.is_ok(), ended.reason);
        --tasks_;
    }

    // --- Objects.

    void edit_set() {
        const std::string key = any_key();
        plain_names& expected = expected_.sets[key];
        change("set " + key, [&] {
            here().open<names>(key).update([&](auto edited) {
                for (std::size_t left = 1 + below(6); left > 0; --left) {
                    const std::string word = any_word();
                    if (const std::size_t kind = below(30); kind == 0) {
                        edited.clear();
                        expected.clear();
                    } else if (kind < 3) {
                        const auto is_long = [&](const std::string& each) {
                            return each.size() > word.size();
                        };
                        const std::size_t removed = edited.remove_if(is_long);
                        BOOST_TEST(removed == std::erase_if(expected, is_long));
                    } else if (kind < 7) {
                        edited.remove(word);
                        expected.erase(word);
                    } else {
                        edited.add(word);
                        expected.insert(word);
                    }
                    if (below(3) == 0) {
                        call_some_or_abandon();
                    }
                }
            });
        });
    }

    void edit_map() {
        const std::string key = any_key();
        plain_labels& expected = expected_.maps[key];
        change("map " + key, [&] {
            here().open<labels>(key).update([&](auto edited) {
                for (std::size_t left = 1 + below(6); left > 0; --left) {
                    const std::string word = any_word();
                    if (const std::size_t kind = below(12); kind == 0) {
                        const auto is_long = [&](const auto& each) {
                            return each.first.size() > word.size();
                        };
                        const std::size_t removed = edited.remove_if(is_long);
                        BOOST_TEST(removed == std::erase_if(expected, is_long));
                    } else if (kind == 1) {
                        edited.remove(word);
                        expected.erase(word);
                    } else if (kind < 5) {
                        edited.update(word, [&](std::string& label) {
                            label += "+";
                            call_some_or_abandon();
                            BOOST_TEST(error_of([&] { edited.put(any_word(), "never"); }) ==
                                       crdt::errc::invalid_operation);
                        });
                        expected[word] += "+";
                    } else {
                        edited.put(word, expected[word] = any_word());
                    }
                }
                call_some_or_abandon();
            });
        });
    }

    void edit_text() {
        const std::string key = any_key();
        std::string& expected = expected_.texts[key];
        change("text " + key, [&] {
            here().open<text>(key).update([&](auto edited) {
                for (std::size_t left = 1 + below(2); left > 0; --left) {
                    if (below(2) == 0) {
                        edited.set(expected = any_word());
                    } else {
                        edited.update([&](std::string& held) {
                            held += "+";
                            call_some_or_abandon();
                        });
                        expected += "+";
                    }
                    call_some_or_abandon();
                }
            });
        });
    }

    void edit_count() {
        const std::string key = any_key();
        std::int64_t& expected = expected_.counts[key];
        change("count " + key, [&] {
            if (below(2) == 0) {
                return here().open<counter>(key).update([&](auto edited) {
                    edited.increment();
                    ++expected;
                    call_some_or_abandon();
                    edited.increment();
                    ++expected;
                });
            }
            here().open<counter>(key).update([&](counter& state, const crdt::replica_id& self) {
                counter delta = state.increment(self);
                ++expected;
                call_some_or_abandon();
                return delta;
            });
        });
    }

    template <class Type, class Plain>
    void remove(const std::string& kind, const std::string& key, Plain& expected) {
        change(kind + key, [&] {
            here().open<Type>(key).remove();
            expected = {};
        });
    }

    void remove_object() {
        const std::string key = any_key();
        switch (below(4)) {
        case 0:
            return remove<names>("set ", key, expected_.sets[key]);
        case 1:
            return remove<labels>("map ", key, expected_.maps[key]);
        case 2:
            return remove<text>("text ", key, expected_.texts[key]);
        default:
            return remove<counter>("count ", key, expected_.counts[key]);
        }
    }

    template <class Type>
    void renew(bool has_content) {
        auto target = here().open<Type>(object_keys[0]);
        const bool is_limited = below(3) != 0;
        const bool is_set = is_limited ? target.expire_after(1h) : target.persist();
        BOOST_TEST(is_set == has_content);
        BOOST_TEST(target.deadline().has_value() == (is_set && is_limited));
    }

    void set_deadline() {
        const std::string key = object_keys[0];
        renew<names>(!expected_.sets[key].empty());
        renew<labels>(!expected_.maps[key].empty());
        renew<text>(!expected_.texts[key].empty());
        renew<counter>(expected_.counts[key] != 0);
    }

    void read_objects() { check_objects(here()); }

    void close_batch() {
        const call_options everywhere(consistency_level::all.durable(), 20s);
        const std::error_code found = error_of([&] {
            switch (below(4)) {
            case 0:
                return start(here().reach(here().token()));
            case 1:
                return start(here().until_acknowledged(here().mark(), everywhere));
            case 2:
                return start(here().write_barrier(everywhere));
            default:
                start(here()
                          .open<counter>("confirmed")
                          .update([](auto edited) { edited.increment(); }, everywhere));
                ++expected_.counts["confirmed"];
            }
        });
        BOOST_TEST(found == (open_.empty() ? std::error_code() : errc::invalid_request));
    }

    void make_batch() {
        const inside batch(*this, "batch");
        here().batch([&] { call_some_or_abandon(); });
    }

    /// A loop either visits the content that it began with, or throws.
    void loop() {
        const std::string key = any_key();
        const auto elements = here().open<names>(key);
        const auto entries = here().open<labels>(key);
        const std::size_t kind = below(3);
        const std::size_t size = kind == 0 ? expected_.maps[key].size() : expected_.sets[key].size();
        plain_names visited;
        const auto visit = [&](const std::string& word) {
            BOOST_TEST(visited.insert(word).second);
            if (below(4) == 0) {
                call_some();
            }
        };
        const std::error_code found = error_of([&] {
            if (kind == 0) {
                for (const auto& [word, label] : *entries) {
                    visit(word);
                }
            } else if (kind == 1) {
                std::ranges::for_each(*elements, visit);
            } else {
                BOOST_TEST(elements->scan(0, 1000, visit) == 0U);
            }
        });
        BOOST_TEST((found ? found == crdt::errc::invalid_operation : visited.size() == size));
    }

    // --- The node and its services.

    void administer() {
        node_admin& admin = here().admin();
        switch (below(6)) {
        case 0:
            BOOST_TEST(here().status().peers.size() == 2U);
            break;
        case 1:
            static_cast<void>(admin.lag());
            static_cast<void>(admin.recent_updates(10));
            break;
        case 2:
            admin.repair_now();
            break;
        case 3:
            admin.set_memory_max((1 + below(2)) << 30U);
            break;
        case 4:
            static_cast<void>(space().status());
            static_cast<void>(space().status(0));
            break;
        default:
            BOOST_TEST(admin.members()->status().members.size() == 3U);
        }
    }

    void open_service() {
        switch (below(4)) {
        case 0:
            static_cast<void>(here().open_kv("kv " + any_key()));
            break;
        case 1:
            static_cast<void>(space().define<names, std::string>(
                "operation " + std::to_string(++operations_),
                [](auto edited, const std::string& word) { edited.add(word); }));
            break;
        case 2:
            BOOST_TEST(here().open_agent<worker>(any_word()).shared_number.replicas().size() == 3U);
            break;
        default:
            start(here().list<names>(""));
        }
    }

    /// Subscribes with `subscribe(callback)`. In the end, the last value must be `expected`.
    template <class Type, class Plain, class Subscribe>
    void watch(const Plain& expected, Subscribe subscribe) {
        const auto seen = std::make_shared<Plain>();
        const std::function callback = [this, seen](const Type& now, const change_event<Type>&) {
            if constexpr (std::is_same_v<Type, text>) {
                *seen = now.get_or("");
            } else if constexpr (std::is_same_v<Type, counter>) {
                *seen = now.value();
            } else if constexpr (std::is_same_v<Type, int>) {
                *seen = now;
            } else {
                *seen = to_plain(now);
                BOOST_TEST(now.size() == seen->size());
            }
            call_some();
        };
        watchers_.push_back({subscribe(callback), [seen, &expected] { BOOST_TEST((*seen == expected)); }});
    }

    template <class Type, class Plain>
    void watch_key(const std::string& key, const Plain& expected) {
        watch<Type>(expected, [&](const auto& callback) {
            return below(2) == 0 ? here().open<Type>(key).on_change(callback)
                                 : here().on_change_prefix<Type>(key, callback);
        });
    }

    void watch_object() {
        const std::string key = any_key();
        switch (below(5)) {
        case 0:
            return watch_key<names>(key, expected_.sets[key]);
        case 1:
            return watch_key<labels>(key, expected_.maps[key]);
        case 2:
            return watch_key<text>(key, expected_.texts[key]);
        case 3:
            return watch_key<counter>(key, expected_.counts[key]);
        default:
            return watch<names>(expected_.placed,
                                [&](const auto& callback) { return space().on_change<names>("", callback); });
        }
    }

    template <class Type, class Plain>
    void watch_one(const agents::field<Type>& field, const Plain& expected) {
        watch<Type>(expected, [&](const auto& callback) { return field.on_change(callback); });
    }

    void watch_field() {
        switch (below(6)) {
        case 0:
            return watch_one(agent_->local_number, local_number_);
        case 1:
            return watch_one(agent_->shared_number, expected_.shared_number);
        case 2:
            return watch_one(agent_->agreed_number, expected_.agreed_number);
        case 3:
            return watch_one(agent_->local_labels, local_labels_);
        case 4:
            return watch_one(agent_->shared_labels, expected_.shared_labels);
        default:
            return watch_one(agent_->common_labels, expected_.common_labels);
        }
    }

    void watch_service() {
        const auto callback = [this](const auto&...) {
            call_some();
        };
        subscription watching;
        switch (below(4)) {
        case 0:
            watching = here().channels().subscribe("news", callback);
            break;
        case 1:
            watching = here().open_presence<int>("room").on_change(callback);
            break;
        case 2:
            watching = here().on_any_change(callback);
            break;
        default:
            watching =
                here().open<names>(any_key()).on_change([this](const names&) { call_some(); }, callback);
        }
        watchers_.push_back({std::move(watching), {}});
    }

    void end_watcher() {
        if (!watchers_.empty()) {
            watchers_[below(watchers_.size())] = {};
        }
    }

    /// The function may be called more than once, so the model counts the call of update().
    void update_number(agents::field<int>& field, int& expected) {
        ++expected;
        start(field.update(
            [this](int& number) {
                ++number;
                call_some();
            },
            20s));
    }

    /// `is_ordinary` is true if the field lies among the node's own objects.
    void update_labels(agents::field<labels>& field, plain_labels& expected, bool is_ordinary) {
        const std::string word = any_word();
        expected[word] += "+";
        start(field.update([this, word, is_ordinary](auto edited) {
            std::optional<inside> editing;
            if (is_ordinary) {
                editing.emplace(*this, "field");
            }
            call_some();
            edited.update(word, [this](std::string& label) {
                label += "+";
                call_some();
            });
        }));
    }

    void update_field() {
        switch (below(6)) {
        case 0:
            return update_number(agent_->local_number, local_number_);
        case 1:
            return update_number(agent_->shared_number, expected_.shared_number);
        case 2:
            return update_number(agent_->agreed_number, expected_.agreed_number);
        case 3:
            return update_labels(agent_->local_labels, local_labels_, false);
        case 4:
            return update_labels(agent_->shared_labels, expected_.shared_labels, false);
        default:
            return update_labels(agent_->common_labels, expected_.common_labels, true);
        }
    }

    void update_placed() {
        const names* const found = space().find_here<names>("");
        BOOST_TEST(((found != nullptr ? to_plain(*found) : plain_names()) == expected_.placed));
        start(space().update(*add_placed_, "", any_word(), consistency_level::majority));
    }

    void send_message() {
        switch (below(5)) {
        case 0:
            here().channels().publish("news", any_word());
            break;
        case 1:
            entries_.push_back(here().open_presence<int>("room").join(1));
            break;
        case 2:
            entries_.clear();
            break;
        case 3:
            static_cast<void>(services_[active_].tallies->open<crdt::pure_counter>("").publish(
                crdt::counter_operations::increment{1}));
            ++expected_.tallied;
            break;
        default:
            start(call_handler());
        }
    }

    /// Lets the active node call a handler of its own.
    [[nodiscard]] net::task<result<int>> call_handler() {
        if (!serving_[active_].is_active()) {
            serving_[active_] = here().rpc().serve(echo, [this](int number) {
                call_some();
                return number;
            });
        }
        return here().rpc().call(here().self().node, echo, 1, 20s);
    }

    // --- Checks.

    void check_objects(node& reader) {
        for (const auto& [key, expected] : expected_.sets) {
            BOOST_TEST((to_plain(*reader.open<names>(key)) == expected));
        }
        for (const auto& [key, expected] : expected_.maps) {
            BOOST_TEST((to_plain(*reader.open<labels>(key)) == expected));
            BOOST_TEST(reader.open<labels>(key)->size() == expected.size());
        }
        for (const auto& [key, expected] : expected_.texts) {
            BOOST_TEST(reader.open<text>(key)->get_or("") == expected);
        }
        for (const auto& [key, expected] : expected_.counts) {
            BOOST_TEST(reader.open<counter>(key)->value() == expected);
        }
    }

    void check_watchers() {
        for (const watcher& each : watchers_) {
            if (each.check) {
                each.check();
            }
        }
        BOOST_TEST(all_.await(active_, agent_->local_number.read()).value == std::exchange(local_number_, 0));
        BOOST_TEST((to_plain(all_.await(active_, agent_->local_labels.read()).value) ==
                    std::exchange(local_labels_, {})));
    }

    void check_nodes() {
        const std::string key = object_keys[0];
        for (std::size_t id = 1; id <= 3; ++id) {
            node& reader = *all_[id];
            check_objects(reader);
            BOOST_TEST((reader.open<names>(key).deadline() == here().open<names>(key).deadline()));
            BOOST_TEST((reader.open<labels>(key).deadline() == here().open<labels>(key).deadline()));
            BOOST_TEST((reader.open<text>(key).deadline() == here().open<text>(key).deadline()));
            BOOST_TEST((reader.open<counter>(key).deadline() == here().open<counter>(key).deadline()));
            BOOST_TEST(
                (to_plain(all_.await(id, services_[id].space->read<names>("")).value) == expected_.placed));
            BOOST_TEST(services_[id].tallies->open<crdt::pure_counter>("").value() == expected_.tallied);
            const auto agent = reader.open_agent<worker>("7");
            BOOST_TEST(all_.await(id, agent.shared_number.read()).value == expected_.shared_number);
            BOOST_TEST(all_.await(id, agent.agreed_number.read()).value == expected_.agreed_number);
            BOOST_TEST(
                (to_plain(all_.await(id, agent.shared_labels.read()).value) == expected_.shared_labels));
            BOOST_TEST(
                (to_plain(all_.await(id, agent.common_labels.read()).value) == expected_.common_labels));
        }
    }

    std::mt19937_64 random_;
    model expected_;
    int local_number_ = 0;
    plain_labels local_labels_;

    std::size_t active_ = 1;
    std::size_t calls_left_ = 0;
    std::size_t depth_ = 0;
    std::size_t tasks_ = 0;
    std::size_t operations_ = 0;
    /// The objects that are being edited, and the open batches, outermost first.
    std::vector<std::string> open_;

    /// By node id.
    std::array<services, 4> services_;
    std::optional<keyspace_operation<names, std::string>> add_placed_;
    /// Its nodes use the members above, and the members below use its nodes.
    stage all_;

    std::array<subscription, 4> serving_;
    std::optional<agents::agent<worker>> agent_;
    std::deque<watcher> watchers_;
    std::vector<presence_handle<int>> entries_;
};

} // namespace

BOOST_AUTO_TEST_CASE(each_call_works_or_is_refused_and_all_nodes_end_equal) {
    const std::uint64_t first = from_environment("PHOENIX_TEST_SEED", 1);
    for (std::uint64_t seed = first; seed < first + from_environment("PHOENIX_TEST_CASES", 10); ++seed) {
        BOOST_TEST_MESSAGE("PHOENIX_TEST_SEED=" << seed);
        BOOST_TEST_CONTEXT("PHOENIX_TEST_SEED=" << seed) {
            random_program(seed).run();
        }
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
