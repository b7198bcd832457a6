#include "releases_program.hpp"

#include <phoenix/crdt/convert.hpp>
#include <phoenix/crdt/grow_set.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/memberwise.hpp>
#include <phoenix/crdt/record.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/agents/field.hpp>
#include <phoenix/replication/raft/kv.hpp>
#include <phoenix/replication/raft/kv_store.hpp>
#include <phoenix/replication/unstable.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <string_view>
#include <system_error>
#include <tuple>
#include <type_traits>
#include <vector>

namespace phoenix::simulation {

namespace releases {

using namespace std::chrono_literals;
using replication::result;
using replication::agents::field;
using replication::agents::policy;

template <int Width>
struct item;

template <>
struct item<1> {
    static constexpr bool is_memberwise = true;
    static constexpr std::string_view type_name = "item";
    std::uint64_t id = 0;
    int filled = 0;
    int edits = 0;
    bool operator==(const item&) const = default;
};

template <>
struct item<2> {
    static constexpr bool is_memberwise = true;
    static constexpr std::string_view type_name = "item";
    std::uint64_t id = 0;
    int filled = 0;
    int edits = 0;
    std::uint64_t second = 1;
    bool operator==(const item&) const = default;
};

template <>
struct item<3> {
    static constexpr bool is_memberwise = true;
    static constexpr std::string_view type_name = "item";
    std::uint64_t id = 0;
    int filled = 0;
    int edits = 0;
    std::uint64_t second = 1;
    std::string third = "none";
    bool operator==(const item&) const = default;
};

template <int Width>
[[nodiscard]] item<Width> item_of(std::uint64_t id, int filled = Width, int edits = 0) {
    item<Width> made{id, filled, edits};
    if constexpr (Width >= 2) {
        made.second = filled >= 2 ? 2 * id : made.second;
    }
    if constexpr (Width >= 3) {
        made.third = filled >= 3 ? std::to_string(id) : made.third;
    }
    return made;
}

struct narrow_account {
    crdt::grow_set<std::uint64_t> orders;

    static constexpr auto fields() { return std::tuple(crdt::field("orders", &narrow_account::orders)); }
};

struct wide_account {
    crdt::grow_set<std::uint64_t> orders;
    crdt::grow_set<std::uint64_t> refunds;

    static constexpr auto fields() {
        return std::tuple(crdt::field("orders", &wide_account::orders),
                          crdt::field("refunds", &wide_account::refunds));
    }
};

// Version 1 of an amount is a number. Version 2 is a text, which may have a fraction.
[[nodiscard]] std::string amount_up(std::uint64_t amount) {
    return std::to_string(amount);
}

[[nodiscard]] std::uint64_t amount_down(const std::string& amount) {
    return std::stoull(amount);
}

/// Version 2 also counts the sales since the upgrade.
class till final : public replication::raft::kv_store<std::uint64_t> {
public:
    explicit till(int release) : kv_store("till"), release_(release) {}

    replication::raft::version_range snapshot_versions() const override {
        return {release_ == 3 ? 2U : 1U, release_ == 1 ? 1U : 2U};
    }

    std::vector<std::byte> apply(const replication::raft::command& next) override {
        ++edit(crdt::decode<std::string>(next.data), next.index);
        late_sales += is_second_version() ? 1 : 0;
        return {};
    }

    void snapshot(crdt::byte_writer& out) const override {
        kv_store::snapshot(out);
        if (is_second_version()) {
            out.write_varint(late_sales);
        }
    }

    void restore(crdt::byte_reader& in) override {
        kv_store::restore(in);
        late_sales = is_second_version() ? in.read_varint() : 0;
    }

    std::uint64_t late_sales = 0;

private:
    [[nodiscard]] bool is_second_version() const {
        return release_ == 2 ? snapshot_version() == 2 : release_ == 3;
    }

    int release_;
};

template <int Release>
class program final : public release_program {
    static constexpr int map_width = Release == 3 ? 3 : 1;
    static constexpr int log_width = std::min(Release, 2);

    using setting = replication::value<item<Release>>;
    using flags = crdt::lww_map<std::string, item<map_width>>;
    using account_fields = std::conditional_t<Release == 1, narrow_account, wide_account>;
    using account = crdt::record<account_fields>;
    using amount = std::conditional_t<Release == 1, std::uint64_t, std::string>;
    using limits = replication::map<std::string, amount>;

public:
    struct worker {
        field<item<Release>> profile{policy::persistent};
        field<item<Release>> settings{policy::configuration};
        field<replication::agents::log<item<log_width>>> audit{policy::audit_log};
        field<amount> quota{policy::persistent};
        field<amount> price{policy::configuration};
    };

    program(replication::node& node, release_ledger& ledger)
        : ledger_(ledger), node_(node), group_(node_.open_group("till", till_)),
          worker_(node_.open_agent<worker>("shared")) {}

    net::task<> write(net::sim::random_source* random) override {
        const std::uint64_t id = ++ledger_.writes;
        const bool is_rare = random->below(4) == 0;
        const std::uint64_t kind = random->below(11);
        std::string fact;
        result<> written;
        if (kind < 5) {
            try {
                write_object(kind, id, is_rare, fact);
            } catch (const std::system_error& e) {
                written = result<>::rejected(e.code(), e.what());
            }
            if (written) {
                written = co_await node_.until_durable();
            }
        } else if (kind < 7) {
            field<item<Release>>& target = kind == 5 ? worker_.profile : worker_.settings;
            const item<Release> fresh = item_of<Release>(id);
            const auto change = [this](item<Release>& value) {
                edit(value);
            };
            auto update = is_rare ? target.set(fresh, 1s) : target.update(change, 1s);
            written = co_await std::move(update);
            fact = !written ? "" : kind == 5 ? "profile exists" : "settings exists";
        } else if (kind == 7) {
            const auto append = [id](auto log) {
                log.append(item_of<log_width>(id));
            };
            written = co_await worker_.audit.update(append, 1s);
            fact = fmt::format("log has {}", id);
        } else if (kind < 10) {
            auto own = node_.open_agent<worker>(std::to_string(id));
            field<amount>& target = kind == 8 ? own.quota : own.price;
            const amount value = amount_of(id, is_rare);
            ledger_.agents.emplace(id, kind == 8);
            written = co_await target.set(value, 1s);
            fact = fmt::format("agent {} has {}", id, value);
        } else {
            const std::vector<std::byte> sale = crdt::encode(std::to_string(id));
            written = co_await group_.propose(sale, 1s);
            fact = fmt::format("till has {} 1 times", id);
        }
        if (!fact.empty() && (written || written.outcome == replication::outcome::rejected)) {
            (written ? ledger_.promised : ledger_.rejected).insert(fact);
        }
    }

    net::task<release_facts> read() override {
        release_facts facts = read_objects();
        const auto profile = co_await worker_.profile.read();
        describe(facts, "profile", profile.value_or_throw());
        const auto settings = co_await worker_.settings.read();
        describe(facts, "settings", settings.value_or_throw());
        const auto audit = co_await worker_.audit.read();
        for (const item<log_width>& each : audit.value_or_throw()) {
            check(each);
            facts.insert(fmt::format("log has {}", each.id));
        }
        for (const auto& each : ledger_.agents) {
            auto own = node_.open_agent<worker>(std::to_string(each.first));
            const field<amount>& source = each.second ? own.quota : own.price;
            const auto found = co_await source.read();
            facts.insert(fmt::format("agent {} has {}", each.first, found.value_or_throw()));
        }
        const result<> current = co_await group_.catch_up();
        current.throw_if_failed();
        for (const auto& [sale, count] : till_->records()) {
            facts.insert(fmt::format("till has {} {} times", sale, count.value));
        }
        facts.insert(fmt::format("till has {} late sales", till_->late_sales));
        co_return facts;
    }

    [[nodiscard]] static replication::agents::schema schema() {
        using replication::agents::version;
        replication::type_registry types;
        types.add<setting>("setting");
        types.add<flags>("flags");
        types.add<account>("account");
        if constexpr (Release == 2) {
            types.add<limits, replication::map<std::string, std::uint64_t>>("limits", 2, amount_up,
                                                                            amount_down);
        } else {
            types.add<limits>("limits", Release == 1 ? 1 : 2);
        }
        replication::agents::schema kinds(types);
        if constexpr (Release == 1) {
            return kinds.add<worker>("worker");
        } else if constexpr (Release == 2) {
            return kinds.add<worker>("worker",
                                     {version<std::uint64_t>(&worker::quota, 2, amount_up, amount_down),
                                      version<std::uint64_t>(&worker::price, 2, amount_up, amount_down)});
        } else {
            return kinds.add<worker>("worker", {version(&worker::quota, 2), version(&worker::price, 2)});
        }
    }

private:
    [[nodiscard]] static amount amount_of(std::uint64_t id, [[maybe_unused]] bool has_fraction) {
        if constexpr (Release == 1) {
            return id;
        } else {
            return std::to_string(id) + (has_fraction ? ".5" : "");
        }
    }

    /// Unlike node::open(), this does not add the type to the other releases in this executable.
    template <class T, class Edit>
    void edit_expiring(replication::object_store& objects, const Edit& change) {
        using stored = crdt::expiring<T>;
        objects.change<stored>("it", [&](stored& state, const crdt::replica_id& here) {
            stored delta;
            state.update(here, 0, delta, [&](T& value, T& part) {
                replication::detail::edit_with_clock(node_, value, here, part, change);
            });
            return delta;
        });
    }

    void write_object(std::uint64_t kind, std::uint64_t id, bool is_rare, std::string& fact) {
        replication::object_store& objects = replication::unstable::objects(node_);
        const auto in_place = [this](auto& value) {
            this->edit(value);
        };
        const std::string key = std::to_string(id % 3);
        if (kind == 0) {
            edit_expiring<setting>(objects, [&](auto value) {
                is_rare ? value.set(item_of<Release>(id)) : value.update(in_place);
            });
            fact = "setting exists";
        } else if (kind == 1) {
            objects.edit<flags>("it", [&](auto map) {
                is_rare ? map.put(key, item_of<map_width>(id), node_.stamp())
                        : map.update(key, in_place, node_.stamp());
            });
            fact = "flag " + key + " exists";
        } else if (kind == 2) {
            fact = fmt::format("{} has {}", Release == 1 ? "orders" : "refunds", id);
            objects.edit<account>("it", [&](auto record) { book(record, id); });
        } else if (kind == 3) {
            const amount value = amount_of(id, is_rare);
            fact = fmt::format("limit {} is {}", id, value);
            edit_expiring<limits>(objects, [&](auto map) { map.put(std::to_string(id), value); });
        } else {
            plant(id);
        }
    }

    static void book(typename account::editor& record, std::uint64_t id) {
        const auto add = [id](auto set) {
            set.add(id);
        };
        record.update(&account_fields::orders, add);
        if constexpr (Release > 1) {
            record.update(&account_fields::refunds, add);
        }
    }

    /// Joins changes that are in no batch, so that only a repair spreads them.
    void plant(std::uint64_t id) {
        replication::object_store other(replication::unstable::objects(node_).types(), {99, id});
        other.edit<account>("it", [&](auto record) { book(record, id); });
        other.edit<flags>("it", [&](auto map) {
            map.put("planted " + std::to_string(id), item_of<map_width>(id), node_.stamp());
        });
        edit_expiring<limits>(other, [&](auto map) { map.put(std::to_string(id), amount_of(id, false)); });
        for (std::size_t index = 0; index < other.size(); ++index) {
            crdt::byte_writer state;
            const std::uint64_t type = other.write_state(other.at(index), state);
            replication::unstable::objects(node_).join_state(type, "it", state.bytes());
        }
    }

    [[nodiscard]] release_facts read_objects() {
        const replication::object_store& objects = replication::unstable::objects(node_);
        release_facts facts;
        describe(facts, "setting", objects.read<crdt::expiring<setting>>("it").at(0).get_or({}));
        for (const auto& each : objects.read<flags>("it")) {
            describe(facts, "flag " + each.key, each.value);
        }
        const account& record = objects.read<account>("it");
        for (const std::uint64_t id : record->orders) {
            facts.insert(fmt::format("orders has {}", id));
        }
        if constexpr (Release > 1) {
            for (const std::uint64_t id : record->refunds) {
                facts.insert(fmt::format("refunds has {}", id));
            }
        }
        for (const auto& [key, value] : objects.read<crdt::expiring<limits>>("it").at(0)) {
            facts.insert(fmt::format("limit {} is {}", key, value));
        }
        return facts;
    }

    template <int Width>
    void check(const item<Width>& value) {
        if (value != item_of<Width>(value.id, value.filled, value.edits)) {
            ledger_.blame(
                fmt::format("node {} in release {}: item {} of width {} has a wrong member after {} edits",
                            node_.self().node, Release, value.id, value.filled, value.edits));
        }
    }

    template <int Width>
    void edit(item<Width>& value) {
        check(value);
        value = item_of<Width>(value.id, std::max(value.filled, Width), value.edits + 1);
    }

    template <int Width>
    void describe(release_facts& facts, const std::string& name, const item<Width>& value) {
        check(value);
        if (value.filled > 0) {
            facts.insert(name + " exists");
            facts.insert(fmt::format("{} is item {} after {} edits", name, value.id, value.edits));
        }
    }

    release_ledger& ledger_;
    const std::shared_ptr<till> till_ = std::make_shared<till>(Release);
    replication::node& node_;
    replication::raft::group group_;
    replication::agents::agent<worker> worker_;
};

} // namespace releases

replication::agents::schema release_program::schema_of(int release) {
    return release == 1   ? releases::program<1>::schema()
           : release == 2 ? releases::program<2>::schema()
                          : releases::program<3>::schema();
}

std::unique_ptr<release_program> release_program::start(int release, replication::node& node,
                                                        release_ledger& ledger) {
    if (release == 1) {
        return std::make_unique<releases::program<1>>(node, ledger);
    }
    if (release == 2) {
        return std::make_unique<releases::program<2>>(node, ledger);
    }
    return std::make_unique<releases::program<3>>(node, ledger);
}

} // namespace phoenix::simulation
