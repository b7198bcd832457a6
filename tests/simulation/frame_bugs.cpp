#include "frame_bugs.hpp"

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

struct frame_lie {
    const codec::frame& frame;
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
                       std::array{".key", ".keys", ".key_ends", ".deltas", ".bytes", ".states"}, is_column) &&
                   has_sound_data(frame);
        }
        return false;
    }

    /// True for a false vote, acknowledgement or commit, and for a valid entry or request that nobody has made.
    [[nodiscard]] bool misleads_raft() const {
        if (is_in({"raft_steps.steps."})) {
            return misleads_in_step();
        }
        if (field == "raft_steps.entries.kind") {
            return (wrong == right + 1 || wrong + 1 == right) && right > 16;
        }
        if (is_in({"raft_steps.entries.term", "raft_steps.entries.time"})) {
            return is_plausible();
        }
        return field == "raft_steps.data";
    }

    [[nodiscard]] bool misleads_in_step() const {
        enum : std::uint8_t {
            append_request = 1,
            append_reply,
            vote_request,
            vote_reply,
            refusal = 7,
            read_reply = 9
        };

        const std::string name = field.substr(field.rfind('.') + 1);
        const bool overstates = wrong > right && is_plausible();
        if (name == "kind") {
            return wrong == append_request || wrong == append_reply || wrong == vote_reply;
        }
        switch (fields.get("raft_steps.steps.kind", row)) {
        case append_request:
            return overstates && (name == "committed" || name == "term");
        case append_reply:
            return (overstates && (name == "index" || name == "round")) ||
                   (name == "flags" && right % 2 > wrong % 2);
        case vote_request:
            return overstates && name.starts_with("index");
        case vote_reply:
            return name == "flags" || (name == "term" && is_plausible());
        case refusal:
            return name == "session";
        case read_reply:
            return name == "session" || (name == "index" && wrong < right);
        default:
            return false;
        }
    }

    [[nodiscard]] bool is_plausible() const noexcept { return wrong < std::uint64_t{1} << 62; }
};

} // namespace

bool has_sound_data(const codec::frame& frame) {
    return replication::key_text(frame.payload()).find(sound_mark) != std::string_view::npos;
}

frame_bugs::frame_bugs(std::uint64_t seed, std::function<void(const std::string&)> note)
    : random_(seed, "frame bugs"), note_(std::move(note)) {
    // With bugs in many kinds, links end early. Only with few do they last long enough for the rare frames.
    const std::uint64_t rarity = random_.between(2, 10);
    for (std::uint8_t number = 0; codec::frame_kind{number} < codec::first_application_kind; ++number) {
        const bug drawn{.exists = random_.below(rarity) == 0, .repeats = random_.below(2) == 0};
        if (!codec::to_string(codec::frame_kind{number}).empty()) {
            bugs_[codec::frame_kind{number}] = drawn;
        }
    }
}

bool frame_bugs::strikes(codec::frame_kind kind) {
    bug& found = bugs_.at(kind);
    // The chance falls with each frame, so that the frequent kinds do not crowd out the others.
    return is_active_ && found.exists && random_.below(2 + found.seen++ / 4) == 0;
}

codec::frame frame_bugs::alter(const codec::frame& original) {
    constexpr int attempts_max = 8;
    bug& found = bugs_.at(original.kind());
    frame_fields fields(original);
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
        if (lie.wrong != right && !lie.forges_content() && !lie.misleads_raft()) {
            record(original.kind(), found.field + "[" + std::to_string(chosen.row) + "]", right, lie.wrong);
            fields.set(chosen, lie.wrong);
            return fields.encode();
        }
    }
    return original;
}

std::uint64_t frame_bugs::alter(codec::frame_kind kind, const std::string& field, std::uint64_t value,
                                std::size_t width) {
    std::uint64_t wrong = value;
    while (wrong == value) {
        wrong = mistaken(value, width, random(mistake_count));
    }
    record(kind, std::string(codec::to_string(kind)) + "." + field, value, wrong);
    return wrong;
}

void frame_bugs::record(codec::frame_kind kind, const std::string& field, std::uint64_t right,
                        std::uint64_t wrong) {
    ++bugs_.at(kind).altered;
    note_("alters " + field + " from " + std::to_string(right) + " to " + std::to_string(wrong));
}

std::map<std::string, std::uint64_t> frame_bugs::counts() const {
    std::map<std::string, std::uint64_t> all;
    for (const auto& [kind, each] : bugs_) {
        all.emplace(codec::to_string(kind), each.altered);
    }
    return all;
}

} // namespace phoenix::simulation
