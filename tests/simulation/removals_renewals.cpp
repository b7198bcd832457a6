// The trial of renewals: one that a majority has confirmed in time is never lost to the old deadline.
//
// Objects get a deadline, and a minority is cut off. The majority renews some of them. After the old deadline, the
// minority writes to them, in one *window* or in several that expire in turn, like those of a rate limit. It must see
// only the writes of the present window. The majority must see the renewed content at all times. Once the network has
// healed, all nodes must show that together with the minority's writes, and no content that nobody has renewed.
#include "removals_objects.hpp"
#include "removals_trial.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>

namespace phoenix::simulation::removals {

namespace {

using namespace std::chrono_literals;

/// The part that the majority takes in the life of an object.
enum class renewal_plan : std::uint8_t {
    none,
    lapsing,   ///< a renewal that ends before the minority writes
    lasting,   ///< one that outlasts the trial
    chained,   ///< a lapsing one, and after the old deadline a lasting one
    permanent, ///< persist()
};

/// A counter, a set, a map or a value that holds units (removals_objects.hpp).
struct renewed_object {
    template <class Visitor>
    auto open(const test_node& own, Visitor visit) const {
        if (kind == object_kind::counter) {
            return visit(own->open<replication::counter>(key));
        }
        if (kind == object_kind::set) {
            return visit(own->open<replication::set<std::string>>(key));
        }
        if (kind == object_kind::map) {
            return visit(own->open<replication::map<std::string, std::string>>(key));
        }
        return visit(own->open<replication::value<std::string>>(key));
    }

    [[nodiscard]] reading read(const test_node& own) const {
        reading found;
        open(own, [&found](const auto& handle) { show(*handle, found); });
        return found;
    }

    void add(const test_node& own, std::size_t unit) const {
        const std::string text = std::to_string(unit);
        open(own, [&](auto handle) {
            handle.update([&](auto editor) {
                if constexpr (requires { editor.increment(); }) {
                    editor.increment(std::int64_t{1} << (2 * unit));
                } else if constexpr (requires { editor.put(text, text); }) {
                    editor.put(text, text);
                } else if constexpr (requires { editor.add(text); }) {
                    editor.add(text);
                } else if (is_edited) {
                    editor.update([&text](std::string& held) { held = text; });
                } else {
                    editor.set(text);
                }
            });
        });
    }

    [[nodiscard]] bool is_renewed() const noexcept { return plan >= renewal_plan::lasting; }

    object_kind kind;
    std::string key;
    renewal_plan plan;
    /// For a value: true if its writers use update(edit) in place of set().
    bool is_edited;
    /// The number of windows that the minority has yet to open.
    std::uint64_t windows_left;

    std::size_t units = 0;
    /// The units that all nodes had when the network was cut.
    unit_set old = 0;
    /// The units that the minority has written in the present window.
    unit_set window = 0;
    /// The units that all nodes must show in the end, and those that none may show then.
    unit_set required = 0;
    unit_set forbidden = 0;
};

class renewal_trial {
public:
    explicit renewal_trial(const net::sim::run_options& run)
        : trial_(run, "renewals", [this](const test_node& own) { judge(own); }) {}

    [[nodiscard]] net::sim::outcome run() {
        create_cluster();
        create_objects();
        cut_minority_off();
        renew(old_lifetime + lapse);
        pass_until(old_lifetime + margin);
        phase_ = phase::expired;
        renew_chains();
        pass_until(old_lifetime + lapse + margin);
        phase_ = phase::lapsed;
        restart_sometimes();
        open_windows();
        restart_sometimes();
        heal();
        return trial_.conclude();
    }

private:
    enum class phase : std::uint8_t { setup, cut, expired, lapsed, healing, healed };

    static constexpr std::chrono::milliseconds old_lifetime = 2s;
    static constexpr std::chrono::milliseconds lapse = 800ms;
    static constexpr std::chrono::milliseconds window_lifetime = 300ms;
    /// More than the cluster times of two nodes differ, and than a change takes to spread.
    static constexpr std::chrono::milliseconds margin = 150ms;

    // --- Steps.

    void create_cluster() {
        const std::size_t count = random_.between(3, 5);
        const bool has_short_logs = random_.below(2) == 0;
        const bool keeps_garbage = random_.below(2) == 0;
        while (cluster_.size() < count) {
            replication::node_options& options = trial_.add_node(count).options;
            if (has_short_logs) {
                options.tuning.delta.buffer_batches_max = 2;
            }
            if (!keeps_garbage) {
                options.gc.pinned_bytes_max = 1;
            }
        }
        const std::size_t first = random_.below(count);
        for (std::uint64_t left = random_.between(1, (count - 1) / 2); left > 0; --left) {
            minority_.push_back((first + left) % count + 1);
        }
        trial_.settle();
    }

    void create_objects() {
        began_ = cluster_.world.elapsed();
        while (objects_.size() < 6 && !cluster_.has_failed()) {
            const auto kind = static_cast<object_kind>(random_.below(4));
            renewed_object& object =
                objects_.emplace_back(kind, fmt::format("{}:{}", name_of(kind), objects_.size()),
                                      static_cast<renewal_plan>(random_.below(5)), random_.below(2) == 0,
                                      random_.below(24) == 0 ? 11 : random_.between(0, 3));
            // Only the first deadline can travel with the object's first data.
            object.old = write(cluster_.any(random_), object, old_lifetime);
        }
        trial_.pass(margin);
        for (renewed_object& object : objects_) {
            for (std::uint64_t left = random_.below(3); left > 0 && object.kind != object_kind::value;
                 --left) {
                object.old |= write(cluster_.any(random_), object);
            }
            if (random_.below(2) == 0) {
                set_deadline(cluster_.any(random_), object, old_lifetime);
            }
        }
        trial_.pass(margin);
    }

    void cut_minority_off() {
        cluster_.partition(minority_);
        phase_ = phase::cut;
        for (renewed_object& object : objects_) {
            (object.is_renewed() ? object.required : object.forbidden) = object.old;
            if (object.kind != object_kind::value && random_.below(3) == 0) {
                // The other side misses this write. Nobody hides it if it arrives after the object has started anew.
                const unit_set late = write(cluster_.any(random_), object);
                object.required |= object.is_renewed() ? late : 0;
            }
        }
    }

    void renew(std::chrono::milliseconds lapsing_end) {
        trial_.pass(0ms, 1s);
        const test_node& own = any_of_side(false);
        for (const renewed_object& object : objects_) {
            if (object.plan == renewal_plan::permanent) {
                set_deadline(own, object, std::nullopt);
            } else if (object.plan != renewal_plan::none) {
                set_deadline(own, object, object.plan == renewal_plan::lasting ? 1h : lapsing_end);
            }
        }
        confirm(own, old_lifetime);
    }

    void renew_chains() {
        const test_node& own = any_of_side(false);
        for (const renewed_object& object : objects_) {
            if (object.plan == renewal_plan::chained) {
                set_deadline(own, object, 1h);
            }
        }
        confirm(own, old_lifetime + lapse);
    }

    void confirm(const test_node& own, std::chrono::milliseconds deadline) {
        if (cluster_.has_failed()) {
            return;
        }
        constexpr replication::consistency_level level = replication::consistency_level::majority;
        const auto answer =
            cluster_.spawn(own, own->write_barrier({trial_.has_disks() ? level.durable() : level, 5s}));
        trial_.await("a confirmation", [&answer] { return answer->has_value(); });
        if (!answer->has_value() || !(*answer)->is_ok() ||
            cluster_.world.elapsed() + margin > began_ + deadline) {
            cluster_.blame("renewals: the majority does not confirm a renewal in time");
        }
    }

    /// Restarts a node from its disk. One that is cut off cannot confirm its time then.
    void restart_sometimes() {
        if (trial_.has_disks() && random_.below(4) == 0 && !cluster_.has_failed()) {
            const test_node& own = cluster_.any(random_);
            cluster_.world.stop(own.machine());
            trial_.await("a stop", [&own] { return !own.machine().is_up(); });
            cluster_.world.start(own.machine());
            const std::size_t side = is_cut_off(own) ? minority_.size() : cluster_.size() - minority_.size();
            trial_.await("a start", [&own, side] { return own.has_objects() && own.links() + 1 == side; });
            trial_.pass(margin);
        }
    }

    void open_windows() {
        while (std::ranges::any_of(objects_, &renewed_object::windows_left) && !cluster_.has_failed()) {
            for (renewed_object& object : objects_) {
                if (object.windows_left > 0) {
                    open_window(any_of_side(true), object);
                }
            }
            trial_.pass(window_lifetime + margin);
        }
        for (renewed_object& object : objects_) {
            if (object.kind != object_kind::value && random_.below(3) == 0) {
                // Without a renewal, the majority starts the object anew, too.
                object.required |= write(any_of_side(false), object);
            }
        }
        trial_.pass(0ms, 1s);
    }

    void open_window(const test_node& own, renewed_object& object) {
        const bool is_last = --object.windows_left == 0;
        std::optional<std::chrono::milliseconds> lifetime;
        if (!is_last || random_.below(2) == 0) {
            lifetime = is_last ? 1h : window_lifetime;
        }
        const unit_set previous = std::exchange(object.window, unit_set{1} << object.units);
        unit_set written = write(own, object, lifetime, true);
        if (written == 0) {
            object.window = previous;
            object.windows_left = 0;
            return;
        }
        ++trial_.tallies["minority_windows"];
        if (is_last && object.kind != object_kind::value && random_.below(2) == 0) {
            object.window |= unit_set{1} << object.units;
            written |= write(own, object);
        }
        if (object.read(own).shown != written) {
            trial_.fail(object.key, own, "does not show exactly the writes of its new window");
        }
        expect_at_end(object, previous, is_last);
    }

    /// Notes the fate of a new window, and of the previous one. That may return together with renewed content.
    static void expect_at_end(renewed_object& object, unit_set previous, bool is_last) {
        const unit_set lasting = is_last ? object.window : 0;
        const bool is_value = object.kind == object_kind::value;
        if (!object.is_renewed()) {
            object.required |= lasting;
            object.forbidden |= previous;
        } else if (is_value && !object.is_edited) {
            object.required = lasting;
        } else if (!is_value) {
            object.required |= lasting;
        }
    }

    /// One link may return later than the others, so that changes take detours.
    void heal() {
        phase_ = phase::healing;
        const test_node& first = any_of_side(true);
        const test_node& second = any_of_side(false);
        cluster_.heal();
        if (random_.below(2) == 0) {
            cluster_.cut_link(first.options.id, second.options.id);
        }
        // Each object gets one write. A second writer could have the first write, but not yet the start before it, and
        // would take it for old content (tests/models/restarts.py, "Limits of the rules").
        for (renewed_object& object : objects_) {
            trial_.pass(1ms, 350ms);
            if (const test_node& own = cluster_.any(random_);
                object.kind != object_kind::value && object.required != 0) {
                object.required |= write(own, object);
            }
        }
        cluster_.heal();
        trial_.settle();
        phase_ = phase::healed;
        // The background work that follows must change nothing.
        trial_.pass(2s);
    }

    // --- Calls.

    [[nodiscard]] bool is_cut_off(const test_node& own) const {
        return std::ranges::contains(minority_, own.options.id);
    }

    [[nodiscard]] const test_node& any_of_side(bool is_minority) {
        for (;;) {
            if (const test_node& own = cluster_.any(random_); is_cut_off(own) == is_minority) {
                return own;
            }
        }
    }

    void pass_until(std::chrono::milliseconds time) { trial_.pass(began_ + time - cluster_.world.elapsed()); }

    /// Returns the new unit; none if the node is unsure of the time. `lifetime` counts from the creation of the
    /// objects, unless `is_from_now` is set.
    unit_set write(const test_node& own, renewed_object& object,
                   std::optional<std::chrono::milliseconds> lifetime = {}, bool is_from_now = false) {
        const std::error_code error = trial_.run_on(own, [&] {
            object.add(own, object.units);
            trial_.record(
                object.key, own,
                fmt::format("{} unit {}",
                            object.is_edited && object.kind == object_kind::value ? "edits it to" : "writes",
                            object.units));
            ++object.units;
            if (lifetime) {
                expire(own, object, is_from_now ? *lifetime : began_ + *lifetime - cluster_.world.elapsed());
            }
        });
        if (error && (error != replication::errc::provisional_time || !own->admin().is_time_provisional())) {
            trial_.fail(object.key, own, "refuses a write: " + error.message());
        }
        return error || cluster_.has_failed() ? 0 : unit_set{1} << (object.units - 1);
    }

    /// `end` counts from the creation of the objects.
    void set_deadline(const test_node& own, const renewed_object& object,
                      std::optional<std::chrono::milliseconds> end) {
        const std::error_code error = trial_.run_on(own, [&] {
            expire(own, object, end ? std::optional(began_ + *end - cluster_.world.elapsed()) : std::nullopt);
        });
        if (error) {
            trial_.fail(object.key, own, "refuses a deadline: " + error.message());
        }
    }

    void expire(const test_node& own, const renewed_object& object,
                std::optional<net::nanoseconds> lifetime) {
        trial_.record(object.key, own,
                      lifetime ? fmt::format("makes it expire in {} ms", *lifetime / 1ms)
                               : "makes it permanent");
        const bool exists = object.open(own, [lifetime](auto handle) {
            return lifetime ? handle.expire_after(std::chrono::ceil<std::chrono::microseconds>(*lifetime))
                            : handle.persist();
        });
        if (!exists) {
            trial_.fail(object.key, own, "finds nothing to give a deadline");
        }
    }

    // --- Reads.

    void judge(const test_node& own) {
        for (const renewed_object& object : objects_) {
            const reading found = object.read(own);
            if (const char* const fault = find_fault(own, object, found)) {
                trial_.record(object.key, own,
                              fmt::format("shows {}; in the end, all must show {} and none of {}",
                                          text_of(found.shown), text_of(object.required),
                                          text_of(object.forbidden)));
                trial_.fail(object.key, own, fault);
            }
        }
    }

    [[nodiscard]] const char* find_fault(const test_node& own, const renewed_object& object,
                                         const reading& found) const {
        if (!found.is_valid || found.shown >> object.units != 0) {
            return "counts a write twice, or subtracts one that it lacks";
        }
        if (phase_ == phase::setup) {
            return nullptr;
        }
        const bool is_apart = phase_ < phase::healing;
        // The minority's set() replaces a value.
        const bool is_replaced = object.kind == object_kind::value && !object.is_edited && !is_apart;
        const bool keeps_old =
            object.is_renewed() && !is_replaced && (!is_cut_off(own) || phase_ == phase::healed);
        if (keeps_old && (object.old & ~found.shown) != 0) {
            return "has lost content whose renewal a majority had confirmed";
        }
        if (is_apart && phase_ >= phase::expired && is_cut_off(own) && (found.shown & ~object.window) != 0) {
            return "is cut off, and shows expired content";
        }
        if (phase_ == phase::lapsed && !object.is_renewed() && (found.shown & object.old) != 0) {
            return "shows content after its deadline";
        }
        if (phase_ != phase::healed) {
            return nullptr;
        }
        if ((found.shown & object.forbidden) != 0) {
            return "shows expired content again that nobody has renewed";
        }
        if ((object.required & ~found.shown) != 0) {
            return "has lost a write that has not expired";
        }
        return found.shown != object.read(cluster_[1]).shown ? "differs from node 1" : nullptr;
    }

    std::vector<renewed_object> objects_;
    std::vector<std::size_t> minority_;
    phase phase_ = phase::setup;
    /// The time at which the objects were created.
    net::nanoseconds began_{0};
    trial trial_;
    scenario_cluster<>& cluster_ = trial_.cluster;
    net::sim::random_source& random_ = trial_.random;
};

} // namespace

net::sim::outcome try_renewals(const net::sim::run_options& run) {
    return renewal_trial(run).run();
}

} // namespace phoenix::simulation::removals
