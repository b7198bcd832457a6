#include "frame_bugs.hpp"

#include <phoenix/codec/detail/generated/catalog.hpp>
#include <phoenix/codec/detail/generated/raft.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "frame_fields.hpp"

#include <algorithm>
#include <array>
#include <initializer_list>
#include <iterator>
#include <utility>

namespace phoenix::simulation {

namespace {

constexpr std::uint64_t mistake_count = 12;

[[nodiscard]] std::uint64_t mistaken(std::uint64_t value, std::size_t width, std::uint64_t mistake) noexcept {
    const std::uint64_t highest = ~std::uint64_t{0} >> (64 - 8 * width);
    const std::array<std::uint64_t, mistake_count> wrong{value + 1, value + 1,       value + 1,    value - 1,
                                                         value - 1, value * 1000,    value / 1000, 0,
                                                         1,         highest / 4 + 1, highest / 2,  highest};
    return wrong[mistake] & highest;
}

[[nodiscard]] bool has_sound_mark(std::span<const std::byte> payload) {
    return replication::key_text(payload).contains(sound_mark);
}

struct frame_lie {
    std::span<const std::byte> payload;
    const frame_fields& fields;
    const std::string& field;
    std::size_t row;
    std::uint64_t right;
    std::uint64_t wrong;

    [[nodiscard]] bool is_in(std::initializer_list<std::string_view> prefixes) const {
        return std::ranges::any_of(prefixes,
                                   [this](std::string_view each) { return field.starts_with(each); });
    }

    /// True if the member passes on the data of others with different content.
    [[nodiscard]] bool forges_content() const {
        const auto is_column = [this](std::string_view name) {
            return field.ends_with(name);
        };
        if (is_in({"batch.", "batch_part.", "packed_", "transfer_", "object_copies."})) {
            return std::ranges::any_of(
                       std::array{".key", ".keys", ".key_end", ".key_ends", ".deltas", ".bytes", ".states"},
                       is_column) &&
                   has_sound_mark(payload);
        }
        // A blind change of a body can hit the same columns.
        return field == "rpc_reply.body" && has_sound_mark(payload) &&
               replication::key_text(payload).contains("phoenix.objects");
    }

    /// True if the member misstates which dots are joined, forgotten or closed. The receiver would take live data for
    /// removed, or itself for outdated.
    [[nodiscard]] bool forges_removal() const {
        return field.ends_with(".last_dot") || field.ends_with(".has_states") ||
               field.contains(".restored") ||
               is_in({"transfer_begin.dots", "transfer_begin.mark_", "transfer_begin.is_complete",
                      "closing_report.state", "closing_report.has_more"});
    }

    /// True if a new node would adopt a wrong id of its cluster.
    [[nodiscard]] bool forges_origin() const {
        return field == "hello.list_id" || field.starts_with("welcome.list");
    }

    /// True for a false vote, acknowledgement or commit, and for a valid entry or request that nobody has made.
    [[nodiscard]] bool misleads_raft() const {
        constexpr std::string_view prefix = "raft_steps.";
        if (!field.starts_with(prefix)) {
            return false;
        }
        const auto is = [name = std::string_view(field).substr(prefix.size())](auto... names) {
            return ((name == names) || ...);
        };
        const bool overstates = wrong > right && is_plausible();
        if (is("steps.term")) {
            const auto kind = static_cast<codec::raft_kind>(fields.get("raft_steps.steps.kind", row));
            return kind == codec::raft_kind::append_entries
                       ? overstates
                       : kind == codec::raft_kind::request_vote_reply && is_plausible();
        }
        if (is("entries.kind", "proposals.kind")) {
            return (wrong == right + 1 || wrong + 1 == right) && right > 16;
        }
        if (is("entries.term", "entries.time")) {
            return is_plausible();
        }
        if (is("appends.entries_end")) {
            // Entries would move to the log of another group.
            return row + 1 < fields.all().at(field).size() &&
                   wrong <= fields.all().at("raft_steps.entries.term").size();
        }
        if (is("appends.leader_commit", "append_replies.match_index", "append_replies.round",
               "append_refusals.prev_log_index", "append_refusals.round", "vote_requests.last_log_index",
               "vote_requests.last_log_term")) {
            return overstates;
        }
        return is("data", "proposed_data", "configurations", "vote_replies.is_pre_vote",
                  "vote_replies.vote_granted", "proposal_refusals.id", "read_replies.id") ||
               (is("read_replies.index") && wrong < right);
    }

    [[nodiscard]] bool is_plausible() const noexcept { return wrong < std::uint64_t{1} << 62; }
};

} // namespace

bool has_sound_data(const codec::frame& frame) {
    return has_sound_mark(frame.payload());
}

frame_bugs::frame_bugs(std::uint64_t seed, std::function<void(const std::string&)> note)
    : random_(seed, "frame bugs"), note_(std::move(note)) {
    // With bugs in many kinds, links end early. Only with few do they last long enough for the rare frames.
    const std::uint64_t rarity = random_.between(2, 10);
    const auto draw = [&](std::string_view kind) {
        bugs_[std::string(kind)] = {.exists = random_.below(rarity) == 0, .repeats = random_.below(2) == 0};
    };
    std::ranges::for_each(codec::detail::known_kinds, draw, &codec::detail::kind_traits::name);
    std::ranges::for_each(codec::detail::body_uses, draw, &codec::detail::body_use::table);
    // Most runs have no such frame. If these were drawn too, even a hundred runs could miss one of them.
    for (const char* const kind : {"cache_revocation", "conflict_reply", "conflict_request", "route",
                                   "rpc_cancel", "transfer_cancel"}) {
        bugs_.at(kind).exists = true;
    }
}

bool frame_bugs::strikes(std::string_view kind) {
    bug& found = bugs_.at(std::string(kind));
    // The chance falls with each frame, so that the frequent kinds do not crowd out the others.
    return is_active_ && found.exists && random_.below(2 + found.seen++ / 4) == 0;
}

codec::frame frame_bugs::alter(const codec::frame& original) {
    const std::string kind(codec::to_string(original.kind()));
    return codec::frame::of(original.kind(), original.on(), alter(kind, original.payload()));
}

std::vector<std::byte> frame_bugs::alter(const std::string& kind, std::span<const std::byte> original) {
    constexpr int attempts_max = 8;
    bug& found = bugs_.at(kind);
    frame_fields fields(kind, original);
    for (int attempt = 0; attempt < attempts_max; ++attempt) {
        if (!found.repeats || found.field.empty() || attempt > 0) {
            found.field =
                std::next(fields.all().begin(), static_cast<std::ptrdiff_t>(random(fields.all().size())))
                    ->first;
            found.mistake = random(mistake_count);
        }
        const std::vector<frame_fields::number>& rows = fields.all().at(found.field);
        const frame_fields::number& chosen = rows[random(rows.size())];
        const std::uint64_t right = fields.get(chosen);
        const frame_lie lie{original,   fields, found.field,
                            chosen.row, right,  mistaken(right, chosen.width, found.mistake)};
        if (lie.wrong != right && !lie.forges_content() && !lie.forges_removal() && !lie.forges_origin() &&
            !lie.misleads_raft()) {
            record(kind, found.field + "[" + std::to_string(chosen.row) + "]", right, lie.wrong);
            fields.set(chosen, lie.wrong);
            return fields.encode();
        }
    }
    return {original.begin(), original.end()};
}

std::uint64_t frame_bugs::alter(codec::frame_kind kind, const std::string& field, std::uint64_t value,
                                std::size_t width) {
    std::uint64_t wrong = value;
    while (wrong == value) {
        wrong = mistaken(value, width, random(mistake_count));
    }
    const std::string name(codec::to_string(kind));
    record(name, name + "." + field, value, wrong);
    return wrong;
}

void frame_bugs::record(const std::string& kind, const std::string& field, std::uint64_t right,
                        std::uint64_t wrong) {
    ++bugs_.at(kind).altered;
    note_("alters " + field + " from " + std::to_string(right) + " to " + std::to_string(wrong));
}

std::map<std::string, std::uint64_t> frame_bugs::counts() const {
    std::map<std::string, std::uint64_t> all;
    for (const auto& [kind, each] : bugs_) {
        all.emplace(kind, each.altered);
    }
    all.erase("moved"); // it has no fields
    return all;
}

} // namespace phoenix::simulation
