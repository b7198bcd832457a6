// The deadlines of an expiring state (expiring.hpp), their spares, and its restarts.
//
// Removing an object removes its deadline, so that nothing is left of it. A concurrent write survives the removal, and
// would then last forever. So each write under a deadline leaves a *spare* of that deadline, under a new dot. The latest
// spare applies if no other deadline is left.
//
// Deltas of different replicas arrive in any order, so no replica may replace the spare of another one, not even that
// of its node's earlier incarnation: a third replica could get the replacement before the write, and remove it with the
// object.
//
// A *restart* hides the content that an expired object had, for as long as a renewal of that content may be on its way.
// It is *void* once such a renewal has arrived. The content that began afterwards has renewals, too. So each renewal
// carries the time of the first renewal of its content, which for the old content precedes the old deadline. A restart
// also hides the renewals of that content which had ended. They must stay, since they can make an earlier restart void.
// tests/models has models of these rules.
#pragma once

#include <phoenix/crdt/detail/dotted_values.hpp>
#include <phoenix/crdt/dot_vector.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <memory>
#include <span>
#include <utility>
#include <vector>

namespace phoenix::crdt::detail {

inline constexpr std::uint64_t no_expiry = std::numeric_limits<std::uint64_t>::max();

enum class deadline_kind : std::uint8_t {
    /// A deadline that travels in the same delta as the object's first data.
    initial,
    /// Any later deadline. It can arrive before the data for which it is meant.
    renewal,
    spare,
    restart,
};

struct deadline_entry {
    static constexpr std::uint64_t since_max = no_expiry >> 2U;

    constexpr deadline_entry() = default;

    constexpr deadline_entry(deadline_kind of_kind, std::uint64_t at, std::uint64_t from = 0) noexcept
        : time(at), kind(of_kind), since(std::min(from, since_max) & since_max) {}

    /// For a restart, the time at which it was made.
    std::uint64_t time = no_expiry;
    // Every expiring state has room for one entry, so the next two share a word, as they do in the encoding.
    deadline_kind kind : 2 = deadline_kind::initial;
    /// For a renewal, the time of the first one that led to it; 0 if that is unknown. For a restart, the deadline that
    /// had passed. Otherwise 0.
    std::uint64_t since : 62 = 0;

    friend bool operator==(const deadline_entry&, const deadline_entry&) = default;

    /// The time is written plus 1, so that `no_expiry` takes one byte.
    void write(byte_writer& out) const {
        out.write_varint(std::uint64_t{since} << 2U | static_cast<std::uint64_t>(kind));
        out.write_varint(time + 1);
    }

    [[nodiscard]] static deadline_entry read(byte_reader& in);
};

/// Null, or bytes that are copied with the pointer. Takes half the room of a shared pointer.
struct mask_pointer : std::unique_ptr<const std::vector<std::byte>> {
    mask_pointer() = default;

    explicit mask_pointer(std::vector<std::byte> bytes)
        : unique_ptr(std::make_unique<const std::vector<std::byte>>(std::move(bytes))) {}

    mask_pointer(const mask_pointer& other)
        : mask_pointer(other != nullptr ? mask_pointer(*other) : mask_pointer()) {}

    mask_pointer(mask_pointer&&) noexcept = default;

    mask_pointer& operator=(const mask_pointer& other) { return *this = mask_pointer(other); }

    mask_pointer& operator=(mask_pointer&&) noexcept = default;
    ~mask_pointer() = default;
};

/// An entry of any kind. A restart has no plain form.
struct general_deadline : deadline_entry {
    /// The encoded mask (masks.hpp) of a restart; otherwise null.
    mask_pointer mask = {};

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const {
        return mask != nullptr ? meter(*mask) : 0;
    }

    friend bool operator==(const general_deadline& a, const general_deadline& b) noexcept;

    void write(byte_writer& out) const;
    [[nodiscard]] static general_deadline read(byte_reader& in);
};

/// Valid until the deadlines change.
struct restart_view {
    dot by;
    std::uint64_t time = 0;
    /// The deadline that had passed.
    std::uint64_t passed = 0;
    std::span<const std::byte> mask;
    bool is_void = false;
};

/// The plain form (plain_form.hpp) of `deadlines`. Its functions have the same results.
struct plain_deadlines {
    [[nodiscard]] std::uint64_t latest() const noexcept;
    [[nodiscard]] bool has_only_spares() const noexcept;
    [[nodiscard]] bool has_renewal() const noexcept;

    void renew(const replica_id& here, std::uint64_t time, plain_deadlines& delta);
    void leave_spare(const replica_id& here, plain_deadlines& delta);

    [[nodiscard]] bool is_bottom() const noexcept { return all.context().empty(); }

    [[nodiscard]] bool has_garbage() const noexcept;
    void join(const plain_deadlines& theirs);
    void write(byte_writer& out) const;
    [[nodiscard]] bool read(byte_reader& in);

    plain_causal<deadline_entry> all;
};

/// The mutators join their change into `delta`. The other functions are those of causal.hpp, compiled only once.
class deadlines {
public:
    /// Returns the deadline that applies; `no_expiry` if there is none.
    [[nodiscard]] std::uint64_t latest() const noexcept {
        const dot_fun<general_deadline>& all = entries_.store().values();
        return all.size() == 1 && all.begin()->value.kind != deadline_kind::restart ? all.begin()->value.time
                                                                                    : latest_of_many();
    }

    /// True if there is no entry of any kind.
    [[nodiscard]] bool empty() const noexcept { return entries_.store().empty(); }

    /// True if there is no entry other than spares. A removal, but no other change, makes this true again.
    [[nodiscard]] bool has_only_spares() const noexcept;

    /// True if there is a renewal, and `joined` has the writes of all other replicas that have set a deadline. So the
    /// renewal has not overtaken the deadline that it replaces. False if `joined` has nothing from any of them.
    [[nodiscard]] bool has_renewal_after(const dot_vector& joined) const;

    [[nodiscard]] bool has_renewal_of(node_id node) const noexcept;

    [[nodiscard]] bool has_restarts() const noexcept {
        return std::ranges::any_of(entries_.store().values(), [](const auto& each) {
            return each.value.kind == deadline_kind::restart;
        });
    }

    /// Returns the restarts in the order of their dots.
    [[nodiscard]] std::vector<restart_view> restarts() const;

    /// Returns the time of the latest restart; 0 if there is none.
    [[nodiscard]] std::uint64_t latest_restart() const noexcept;

    /// Replaces all entries by `no_expiry`, for an object that starts anew. On a node, the running renewals stay.
    void start(const replica_id& here, deadlines& delta);

    /// Like start(), but keeps the entries that clear_visible() keeps. Adds a restart at `now` unless `mask` is empty.
    void restart(const replica_id& here, std::uint64_t now, std::vector<std::byte> mask, deadlines& delta);

    /// Removes the restarts up to this time, and the renewals that those in force hide.
    void drop_restarts(const replica_id& here, std::uint64_t time, deadlines& delta);

    /// Replaces the mask of each restart by convert(mask), for another version of the type.
    void convert_masks(const std::function<std::vector<std::byte>(std::span<const std::byte>)>& convert);

    /// Replaces the deadlines and the void restarts, but no spare and no hidden renewal. So the same restarts stay in
    /// force.
    void renew(const replica_id& here, std::uint64_t time, deadlines& delta);
    void renew(const replica_id& here, std::uint64_t time, plain_deadlines& delta);

    /// Replaces the spare of `here` by one of latest(). The dot is new even if the time is the same, since a concurrent
    /// removal may have seen the old one.
    void leave_spare(const replica_id& here, deadlines& delta);
    void leave_spare(const replica_id& here, plain_deadlines& delta);

    void clear(const replica_id& here, deadlines& delta);

    /// Removes everything but the restarts that are in force, and the renewals that they hide.
    void clear_visible(const replica_id& here, deadlines& delta);

    /// For an object that shows nothing. Removes everything but the renewals of other replicas, whose data may still be
    /// on its way.
    void tidy(const replica_id& here, deadlines& delta);

    /// Removes the spares of the replicas that are closed in `ended`, except for one that applies. All replicas have
    /// their writes, so no removal can miss these any more. If the object shows nothing, their deadlines go, too.
    void fold(const replica_id& here, const dot_vector& ended, bool shows_nothing, deadlines& delta);

    [[nodiscard]] bool has_garbage() const;
    void collect(const deadlines& stable, const replica_id& here);
    void forget(const deadlines& earlier, const dot_vector& watermark);
    [[nodiscard]] deadlines forgotten(const dot_vector& watermark) const;
    [[nodiscard]] deadlines forgotten(const dot_vector& watermark, const deadlines& other) const;

    void join(const deadlines& theirs) {
        if (!theirs.is_unwritten()) {
            join_written(theirs);
        }
    }

    void join(const plain_deadlines& theirs);

    [[nodiscard]] deadlines delta_and_merge(const deadlines& theirs);
    [[nodiscard]] bool leq(const deadlines& theirs) const;

    [[nodiscard]] bool is_bottom() const noexcept { return entries_.is_bottom(); }

    [[nodiscard]] causal_digest digest(std::uint64_t seed) const;
    [[nodiscard]] deadlines delta_since(const causal_digest& theirs) const;
    [[nodiscard]] std::vector<deadlines> decompose() const;
    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const;
    void explain(explanation& facts) const;

    friend bool operator==(const deadlines&, const deadlines&) = default;

    void write(byte_writer& out) const { is_unwritten() ? write_bottom(out) : write_written(out); }

    /// Writes a context without replicas, and no entries.
    static void write_bottom(byte_writer& out) {
        out.write_varint(0);
        out.write_varint(0);
    }

    [[nodiscard]] static deadlines read(byte_reader& in);

private:
    /// True for the deltas of most writes.
    [[nodiscard]] bool is_unwritten() const noexcept { return entries_.context().slot_count() == 0; }

    [[nodiscard, gnu::pure]] std::uint64_t latest_of_many() const noexcept;
    /// Returns the renewals that have not ended by a node's clock. In an object that starts anew, they have overtaken
    /// their data, and must still protect it.
    [[nodiscard]] std::vector<dot> running_renewals() const;
    /// Returns a predicate for the entries that clear_visible() removes.
    [[nodiscard]] auto visible_entries() const;
    template <class Delta>
    void renew_beside_restarts(const replica_id& here, std::uint64_t time, Delta& delta);
    void join_written(const deadlines& theirs);
    void write_written(byte_writer& out) const;
    [[nodiscard]] static deadlines with(dotted_values<general_deadline>&& entries);

    dotted_values<general_deadline> entries_;
};

} // namespace phoenix::crdt::detail
