// The per-replica shares of a counter that supports resetting, forgetting and folding (gc.hpp).
//
// Each replica has a share, with one total for its increments and one for its decrements. Think of a total `n` as `n`
// units, numbered from 1 to `n`. Two more numbers determine which units count towards the value:
//
// - The floor: units up to this number were removed by a reset. A join keeps the higher total and the higher floor.
// - The start: units up to this number have not arrived. The delta of an increment starts at the previous total, and a
//   join keeps the lower start. So if an increment arrives after its share was forgotten, only its own units count.
//
// A lane is one total with its floor. Only the first two lanes have starts and affect the value.
//
// Folding merges the shares of a node's former incarnations into one folded share. The key of that share is the folding
// replica's id, with the highest bit of the incarnation set. Folding takes two deltas. The first writes the totals of
// the folded share. The second writes that share's starts and resets the former shares. The second delta omits the
// folded totals, so it adds nothing if it arrives after the counter was reset and forgotten.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/detail/max_map.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/replica.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::crdt::detail {

template <std::size_t Lanes>
class share_table {
public:
    static constexpr std::size_t up = 0;
    static constexpr std::size_t down = 1;

    /// The plain form (plain_form.hpp): one share whose units count.
    class plain_form;

    /// The number of units that count towards the value, over all shares. `lane` is `up` or `down`.
    [[nodiscard]] wide_sum sum(std::size_t lane) const noexcept {
        wide_sum all = 0;
        for (const share& each : shares_) {
            all += rest(each.total, lane);
        }
        return all;
    }

    /// True if any units count, even if increments and decrements cancel out.
    [[nodiscard]] bool is_present() const noexcept { return std::ranges::any_of(shares_, counts); }

    /// Adds `units` to a lane of `here`, and joins the change into `delta`. If no units in the lane currently count,
    /// the new units get numbers greater than `above`. Returns the new total. If the total would overflow 64 bits,
    /// changes nothing and returns 0.
    std::uint64_t add(const replica_id& here, std::size_t lane, std::uint64_t units, std::uint64_t above,
                      share_table& delta);

    /// Raises the floors of a lane to their totals, and joins the change into `delta`.
    void reset(std::size_t lane, share_table& delta) {
        if (!shares_.empty()) {
            reset_if(lane, delta, [](const replica_id&) { return true; });
        }
    }

    /// Like reset(), but affects only the replicas for which `is_chosen` returns true.
    template <class Predicate>
    void reset_if(std::size_t lane, share_table& delta, Predicate is_chosen) {
        for (const share& each : shares_) {
            if (const std::uint64_t total = each.total[total_of(lane)];
                total > each.total[floor_of(lane)] && is_chosen(each.key)) {
                delta.remove_up_to(each.key, lane, total);
                remove_up_to(each.key, lane, total);
            }
        }
    }

    /// Calls visit(replica, total) for each share with units that count in this lane.
    template <class Visitor>
    void for_each_total(std::size_t lane, Visitor&& visit) const {
        for (const share& each : shares_) {
            if (rest(each.total, lane) > 0) {
                visit(each.key, each.total[total_of(lane)]);
            }
        }
    }

    /// Explains the units of one lane, which are called `units`. The dot of an entry names its last unit.
    void explain(explanation& facts, std::size_t lane, const std::string& units) const {
        for (const share& each : shares_) {
            const std::string why = is_folded(each.key) ? "folded " + units : units;
            const std::uint64_t total = each.total[total_of(lane)];
            const std::uint64_t floor = each.total[floor_of(lane)];
            if (total > floor) {
                facts.add(explanation::verdict::stands, std::to_string(rest(each.total, lane)), why,
                          {{writer_of(each.key), total}});
            }
            if (floor > 0) {
                facts.add(explanation::verdict::gone, {}, why + " up to this one",
                          {{writer_of(each.key), floor}});
            }
        }
    }

    // --- Forgetting (gc.hpp).

    [[nodiscard]] bool has_garbage() const noexcept { return std::ranges::any_of(shares_, is_reset); }

    [[nodiscard]] bool has_writes_of(const replica_id& writer) const noexcept {
        return std::ranges::any_of(shares_, [&](const share& each) { return writer_of(each.key) == writer; });
    }

    /// Drops each share that is reset in `stable` and has not changed since. New shares of `here` start counting from
    /// `above` (see add()). Returns the highest total in the dropped share of `here`, or 0 if none was dropped.
    std::uint64_t collect(const share_table& stable, const replica_id& here, std::uint64_t above);

    void keep_only(std::span<const replica_id> writers);

    /// The first step of a fold: writes the totals of the folded share. Acts only if the node's former incarnations
    /// have left an incomplete fold, or at least two shares whose units still count.
    void prepare_fold(const replica_id& here, share_table& delta);

    /// The second step of a fold. Returns true if the folded share has replaced the former shares.
    bool complete_fold(const replica_id& here, share_table& delta);

    // --- The requirements of delta_crdt and decomposable (lattice.hpp).

    void join(const share_table& theirs) { shares_.join(theirs.shares_); }

    void join(const plain_form& theirs) { shares_.join(theirs.only_); }

    [[nodiscard]] bool leq(const share_table& theirs) const noexcept { return shares_.leq(theirs.shares_); }

    [[nodiscard]] bool is_bottom() const noexcept { return shares_.empty(); }

    [[nodiscard]] share_table delta_since(const share_table& theirs) const;
    [[nodiscard]] std::vector<share_table> decompose() const;
    friend bool operator==(const share_table&, const share_table&) = default;

    /// Writes the number of shares, then each share: its replica, a bit mask of its nonzero totals and floors, and
    /// their values. If the mask contains `starts_flag`, one more number follows for each nonzero total in `up` and
    /// `down`: the number of units after the start, or 0 if none have arrived. Without this flag, the starts of these
    /// totals are 0. Two more bits (`bare_start_flag`) mark the lanes that have a start of 0 but no total.
    void write(byte_writer& out) const;
    [[nodiscard]] static share_table read(byte_reader& in);

    /// For each share that still counts, writes its replica and its ranges of counted units; forgetting changes
    /// neither. The amounts alone would not reveal that two copies have lost different increments of equal size.
    void write_content(byte_writer& out) const {
        out.write_varint(static_cast<std::uint64_t>(std::ranges::count_if(shares_, counts)));
        for (const share& each : shares_) {
            if (counts(each)) {
                write_content(out, each);
            }
        }
    }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(shares_); }

private:
    /// A share has the total and the floor of each lane, and then the two starts. Starts are stored bitwise inverted,
    /// so that taking the maximum keeps the lower start. A stored 0 means that no units have arrived.
    using table = max_map<replica_id, 2 * Lanes + 2>;
    using share = typename table::entry;
    using numbers = typename table::totals;

    static constexpr std::uint64_t highest = std::numeric_limits<std::uint64_t>::max();
    static constexpr std::uint64_t folded_bit = std::uint64_t{1} << 63;
    static constexpr std::uint64_t starts_flag = std::uint64_t{1} << 2 * Lanes;
    static constexpr std::uint64_t bare_start_flag = 2 * starts_flag;

    [[nodiscard]] static constexpr std::size_t total_of(std::size_t lane) noexcept { return 2 * lane; }

    [[nodiscard]] static constexpr std::size_t floor_of(std::size_t lane) noexcept { return 2 * lane + 1; }

    [[nodiscard]] static constexpr std::size_t start_of(std::size_t lane) noexcept {
        return 2 * Lanes + lane;
    }

    [[nodiscard]] static std::uint64_t start(const numbers& of, std::size_t lane) noexcept {
        return lane <= down ? ~of[start_of(lane)] : 0;
    }

    /// The number of units that count.
    [[nodiscard]] static std::uint64_t rest(const numbers& of, std::size_t lane) noexcept {
        const std::uint64_t total = of[total_of(lane)];
        return total - std::min(total, std::max(of[floor_of(lane)], start(of, lane)));
    }

    [[nodiscard]] static bool is_folded(const replica_id& key) noexcept {
        return key.incarnation >= folded_bit;
    }

    [[nodiscard]] static replica_id folded_by(const replica_id& writer) noexcept {
        return {writer.node, writer.incarnation | folded_bit};
    }

    [[nodiscard]] static replica_id writer_of(const replica_id& key) noexcept {
        return {key.node, key.incarnation & ~folded_bit};
    }

    /// True if the share with this key belongs to an earlier incarnation of `folder`'s node.
    [[nodiscard]] static bool is_former(const replica_id& key, const replica_id& folder) noexcept {
        return key.node == folder.node && writer_of(key).incarnation < folder.incarnation;
    }

    [[nodiscard]] static bool counts(const share& of) noexcept {
        return rest(of.total, up) > 0 || rest(of.total, down) > 0;
    }

    [[nodiscard]] static bool is_reset(const share& of) noexcept {
        bool is_all_reset = true;
        for (std::size_t lane = 0; lane < Lanes; ++lane) {
            is_all_reset = is_all_reset && of.total[total_of(lane)] == of.total[floor_of(lane)];
        }
        return is_all_reset;
    }

    /// The lowest total that is consistent with the start of a lane: one more than the start, or 0 if the start is 0 or
    /// absent.
    [[nodiscard]] static std::uint64_t total_min(const numbers& of, std::size_t lane) noexcept {
        return start(of, lane) == 0 ? 0 : start(of, lane) + 1;
    }

    /// Like sum(), but includes only the shares of earlier incarnations of `folder`'s node.
    [[nodiscard]] wide_sum former_sum(const replica_id& folder, std::size_t lane) const noexcept {
        wide_sum all = 0;
        for (const share& each : shares_) {
            all += is_former(each.key, folder) ? rest(each.total, lane) : 0;
        }
        return all;
    }

    void remove_up_to(const replica_id& key, std::size_t lane, std::uint64_t floor) {
        shares_.raise(key, total_of(lane), floor);
        shares_.raise(key, floor_of(lane), floor);
    }

    static void write(byte_writer& out, const share& one);
    static void write_content(byte_writer& out, const share& one);
    /// Precondition: `found` is all zeros.
    static void read_numbers(byte_reader& in, numbers& found);

    table shares_;
};

template <std::size_t Lanes>
class share_table<Lanes>::plain_form {
public:
    [[nodiscard, gnu::always_inline]] bool read(byte_reader& in) {
        if (in.read_varint() != 1) {
            return false;
        }
        only_.key.node = node_id(in.read_varint());
        only_.key.incarnation = in.read_varint();
        read_numbers(in, only_.total);
        return counts(only_);
    }

    [[nodiscard]] bool join(const plain_form& delta) noexcept {
        only_.join(delta.only_);
        return only_.key == delta.only_.key && counts(only_);
    }

    void write(byte_writer& out) const {
        out.write_varint(1);
        share_table::write(out, only_);
    }

    void write_content(byte_writer& out) const {
        out.write_varint(1);
        share_table::write_content(out, only_);
    }

private:
    friend share_table;

    share only_;
};

template <std::size_t Lanes>
std::uint64_t share_table<Lanes>::add(const replica_id& here, std::size_t lane, std::uint64_t units,
                                      std::uint64_t above, share_table& delta) {
    share* const known = shares_.entry_of(here);
    const bool begins = known == nullptr || rest(known->total, lane) == 0;
    const std::uint64_t before =
        std::max(known != nullptr ? known->total[total_of(lane)] : 0, begins ? above : 0);
    if (before > highest - units) {
        return 0;
    }
    if (known == nullptr) {
        // A failure between the two insertions below would leave an empty share, which no decoder accepts.
        shares_.reserve(shares_.size() + 1);
    }
    numbers& in_delta = delta.shares_.all_of(here);
    numbers& mine = known != nullptr ? known->total : shares_.all_of(here);
    in_delta[total_of(lane)] = mine[total_of(lane)] = before + units;
    in_delta[floor_of(lane)] = mine[floor_of(lane)] = begins ? before : mine[floor_of(lane)];
    if (lane <= down) {
        // If the floor covers all earlier units, the start can be 0, which takes no space when it is encoded.
        const std::uint64_t inverted = begins ? highest : ~before;
        in_delta[start_of(lane)] = std::max(in_delta[start_of(lane)], inverted);
        mine[start_of(lane)] = std::max(mine[start_of(lane)], inverted);
    }
    return before + units;
}

template <std::size_t Lanes>
std::uint64_t share_table<Lanes>::collect(const share_table& stable, const replica_id& here,
                                          std::uint64_t above) {
    // Once this replica drops one of its own totals, its new shares in all counters start above that total. Dropping a
    // few huge totals would thus exhaust the 64-bit range everywhere, so they are kept until this incarnation ends.
    constexpr std::uint64_t step_max = std::uint64_t{1} << 40;
    const std::uint64_t own_max = std::min(above + step_max, highest / 4);
    std::uint64_t used = 0;
    table kept;
    const share* earlier = stable.shares_.begin();
    for (const share& each : shares_) {
        earlier = std::find_if(earlier, stable.shares_.end(),
                               [&](const share& one) { return one.key >= each.key; });
        const std::uint64_t own =
            each.key == here ? *std::max_element(each.total.begin(), each.total.begin() + 2 * Lanes) : 0;
        if (earlier != stable.shares_.end() && *earlier == each && is_reset(each) && own <= own_max) {
            used = std::max(used, own);
        } else {
            kept.append(each.key, each.total);
        }
    }
    shares_ = std::move(kept);
    return used;
}

template <std::size_t Lanes>
void share_table<Lanes>::keep_only(std::span<const replica_id> writers) {
    share_table kept;
    for (const share& each : shares_) {
        if (std::ranges::binary_search(writers, writer_of(each.key))) {
            kept.shares_.all_of(each.key) = each.total;
            continue;
        }
        for (std::size_t lane = 0; lane < Lanes; ++lane) {
            kept.remove_up_to(each.key, lane, each.total[floor_of(lane)]);
        }
    }
    *this = std::move(kept);
}

template <std::size_t Lanes>
void share_table<Lanes>::prepare_fold(const replica_id& here, share_table& delta) {
    const replica_id target = folded_by(here);
    std::size_t sources = 0;
    for (const share& each : shares_) {
        const bool is_prepared = is_folded(each.key) && !is_reset(each) && !counts(each);
        sources += !is_former(each.key, here) ? 0 : is_prepared ? 2 : counts(each) ? 1 : 0;
    }
    const std::array moved{former_sum(here, up), former_sum(here, down)};
    if (sources < 2 || std::max(moved[up], moved[down]) > highest || shares_.find(target) != numbers{}) {
        return;
    }
    for (const std::size_t lane : {up, down}) {
        if (moved == std::array<wide_sum, 2>{}) {
            // Only an incomplete fold is left, and it has nothing to move.
            reset_if(lane, delta, [&](const replica_id& key) { return is_former(key, here); });
        }
        delta.shares_.raise(target, total_of(lane), static_cast<std::uint64_t>(moved[lane]));
        shares_.raise(target, total_of(lane), static_cast<std::uint64_t>(moved[lane]));
    }
}

template <std::size_t Lanes>
bool share_table<Lanes>::complete_fold(const replica_id& here, share_table& delta) {
    const replica_id target = folded_by(here);
    const share prepared(target, shares_.find(target));
    if (is_reset(prepared) || counts(prepared)) {
        return false;
    }
    const bool is_unchanged = std::ranges::all_of(std::array{up, down}, [&](std::size_t lane) {
        return prepared.total[floor_of(lane)] == 0 &&
               prepared.total[total_of(lane)] == former_sum(here, lane);
    });
    // Replace the state in one step, so that an exception cannot leave any units counted twice.
    share_table change;
    share_table after = *this;
    for (const std::size_t lane : {up, down}) {
        after.reset_if(lane, change, [&](const replica_id& key) {
            return is_unchanged ? is_former(key, here) : key == target;
        });
        change.shares_.raise(target, start_of(lane),
                             is_unchanged && prepared.total[total_of(lane)] > 0 ? highest : 0);
    }
    after.join(change);
    delta.join(change);
    *this = std::move(after);
    return is_unchanged;
}

template <std::size_t Lanes>
share_table<Lanes> share_table<Lanes>::delta_since(const share_table& theirs) const {
    share_table missing;
    for (const share& each : shares_.newer_than(theirs.shares_)) {
        numbers news = each.total;
        const numbers mine = shares_.find(each.key);
        for (const std::size_t lane : {up, down}) {
            // As in decompose(), a start is always sent together with the first unit after it.
            if (total_min(mine, lane) > theirs.shares_.find(each.key)[total_of(lane)]) {
                news[start_of(lane)] = mine[start_of(lane)];
            }
        }
        // Raise each total to the minimum that its floor and start imply. This never exceeds the true total.
        for (std::size_t lane = 0; lane < Lanes; ++lane) {
            news[total_of(lane)] =
                std::max({news[total_of(lane)], news[floor_of(lane)], total_min(news, lane)});
        }
        missing.shares_.append(each.key, news);
    }
    return missing;
}

template <std::size_t Lanes>
std::vector<share_table<Lanes>> share_table<Lanes>::decompose() const {
    std::vector<share_table> parts;
    for (const share& each : shares_) {
        for (std::size_t lane = 0; lane < Lanes; ++lane) {
            const std::uint64_t floor = each.total[floor_of(lane)];
            const std::uint64_t first = total_min(each.total, lane);
            if (floor > 0) {
                parts.emplace_back().remove_up_to(each.key, lane, floor);
            }
            if (lane <= down && each.total[start_of(lane)] != 0) {
                numbers& part = parts.emplace_back().shares_.all_of(each.key);
                part[total_of(lane)] = first;
                part[start_of(lane)] = each.total[start_of(lane)];
            }
            if (each.total[total_of(lane)] > std::max(floor, first)) {
                parts.emplace_back().shares_.raise(each.key, total_of(lane), each.total[total_of(lane)]);
            }
        }
    }
    return parts;
}

template <std::size_t Lanes>
void share_table<Lanes>::write(byte_writer& out) const {
    out.write_varint(shares_.size());
    for (const share& each : shares_) {
        write(out, each);
    }
}

template <std::size_t Lanes>
void share_table<Lanes>::write(byte_writer& out, const share& one) {
    const numbers& all = one.total;
    out.write_varint(one.key.node);
    out.write_varint(one.key.incarnation);
    std::uint64_t flags = 0;
#pragma GCC unroll 8
    for (std::size_t index = 0; index < 2 * Lanes; ++index) {
        flags |= std::uint64_t(all[index] > 0) << index;
    }
#pragma GCC unroll 2
    for (std::size_t lane = up; lane <= down; ++lane) {
        flags |= all[total_of(lane)] > 0 && start(all, lane) != 0 ? starts_flag : 0;
        flags |= all[total_of(lane)] == 0 && start(all, lane) == 0 ? bare_start_flag << lane : 0;
    }
    out.write_varint(flags);
#pragma GCC unroll 8
    for (std::size_t index = 0; index < 2 * Lanes; ++index) {
        if (all[index] > 0) {
            out.write_varint(all[index]);
        }
    }
#pragma GCC unroll 2
    for (std::size_t lane = up; lane <= down; ++lane) {
        if (const std::uint64_t total = all[total_of(lane)]; total > 0 && (flags & starts_flag) != 0) {
            out.write_varint(total - std::min(total, start(all, lane)));
        }
    }
}

template <std::size_t Lanes>
void share_table<Lanes>::write_content(byte_writer& out, const share& one) {
    write_value(out, one.key);
    for (const std::size_t lane : {up, down}) {
        const std::uint64_t units = rest(one.total, lane);
        out.write_varint(units);
        out.write_varint(units > 0 ? one.total[total_of(lane)] : 0);
    }
}

template <std::size_t Lanes>
void share_table<Lanes>::read_numbers(byte_reader& in, numbers& found) {
    const std::size_t at = in.position();
    const std::uint64_t flags = in.read_varint(4 * bare_start_flag - 1, "flags of a replica");
    if ((flags & ~starts_flag) == 0) {
        byte_reader::fail_at(at, "a total above zero");
    }
#pragma GCC unroll 8
    for (std::size_t index = 0; index < 2 * Lanes; ++index) {
        if ((flags >> index & 1) == 0) {
            continue;
        }
        const std::size_t number_at = in.position();
        found[index] = index % 2 == 0 ? in.read_varint() : in.read_varint(found[index - 1], "a floor");
        if (found[index] == 0) {
            byte_reader::fail_at(number_at, "a number above 0, since its flag is set");
        }
    }
    bool has_start = false;
#pragma GCC unroll 2
    for (std::size_t lane = up; lane <= down; ++lane) {
        const std::uint64_t total = found[total_of(lane)];
        if ((flags & bare_start_flag << lane) != 0) {
            if (total > 0) {
                byte_reader::fail_at(at, "no total beside a start that is marked as having none");
            }
            found[start_of(lane)] = highest;
        } else if (total > 0) {
            const std::uint64_t units =
                (flags & starts_flag) != 0 ? in.read_varint(total, "a number of units") : total;
            found[start_of(lane)] = units > 0 ? ~(total - units) : 0;
            has_start = has_start || units != total;
        }
    }
    if ((flags & starts_flag) != 0 && !has_start) {
        byte_reader::fail_at(at, "a start other than 0, since its flag is set");
    }
}

template <std::size_t Lanes>
share_table<Lanes> share_table<Lanes>::read(byte_reader& in) {
    share_table made;
    replica_id previous;
    for (std::size_t left = in.read_count(3, "replicas of a counter"); left > 0; --left) {
        const std::size_t at = in.position();
        const auto replica = read_value<replica_id>(in);
        if (!made.shares_.empty() && replica <= previous) {
            byte_reader::fail_at(at, "replicas in ascending order, each once");
        }
        numbers found{};
        read_numbers(in, found);
        made.shares_.append(replica, found);
        previous = replica;
    }
    return made;
}

} // namespace phoenix::crdt::detail
