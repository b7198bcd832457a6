#include <phoenix/crdt/core/graft.hpp>

#include <map>
#include <string_view>

namespace phoenix::crdt::detail {

namespace {

class element_matcher {
public:
    using list = std::span<const std::vector<std::byte>>;

    element_matcher(list before, list after)
        : before_(before), after_(after), origins_(after.size()), is_taken_(before.size()) {}

    [[nodiscard]] std::vector<std::optional<std::size_t>> run() && {
        match_unmoved();
        match_moved();
        match_changed();
        return std::move(origins_);
    }

private:
    /// Elements that look equal may differ in unknown members, so their positions decide first.
    void match_unmoved() {
        const std::size_t shorter = std::min(before_.size(), after_.size());
        for (std::size_t index = 0; index < shorter; ++index) {
            if (!match_if_equal(index, index) && before_.size() != after_.size()) {
                break;
            }
        }
        for (std::size_t back = 1; back <= shorter; ++back) {
            if (!match_if_equal(before_.size() - back, after_.size() - back)) {
                break;
            }
        }
    }

    void match_moved() {
        const auto text = [](const std::vector<std::byte>& bytes) {
            return std::string_view(reinterpret_cast<const char*>(bytes.data()), bytes.size());
        };
        std::multimap<std::string_view, std::size_t> unmatched;
        for (std::size_t from = 0; from < before_.size(); ++from) {
            if (!is_taken_[from]) {
                unmatched.emplace(text(before_[from]), from);
            }
        }
        for (std::size_t to = 0; to < after_.size(); ++to) {
            const auto found = unmatched.lower_bound(text(after_[to]));
            if (found != unmatched.end() && match_if_equal(found->second, to)) {
                unmatched.erase(found);
            }
        }
    }

    /// Pairs runs of unmatched elements that have the same length and the same neighbours.
    void match_changed() {
        std::size_t from = 0;
        std::size_t to = 0;
        for (std::size_t end = 0; end <= after_.size(); ++end) {
            const std::optional<std::size_t> old_end = end < after_.size() ? origins_[end] : before_.size();
            if (!old_end) {
                continue;
            }
            bool is_same_run = from + (end - to) == *old_end;
            for (std::size_t index = from; is_same_run && index < *old_end; ++index) {
                is_same_run = !is_taken_[index];
            }
            while (is_same_run && to < end) {
                origins_[to++] = from++;
            }
            from = *old_end + 1;
            to = end + 1;
        }
    }

    bool match_if_equal(std::size_t from, std::size_t to) {
        if (is_taken_[from] || origins_[to] || before_[from] != after_[to]) {
            return false;
        }
        origins_[to] = from;
        is_taken_[from] = true;
        return true;
    }

    list before_;
    list after_;
    std::vector<std::optional<std::size_t>> origins_;
    std::vector<bool> is_taken_;
};

} // namespace

std::vector<std::optional<std::size_t>> match_elements(std::span<const std::vector<std::byte>> before,
                                                       std::span<const std::vector<std::byte>> after) {
    return element_matcher(before, after).run();
}

void refuse_graft() {
    throw_error(
        errc::invalid_operation,
        "editing a value in place: expected a class whose write() reproduces the bytes that its read() got, "
        "found bytes of another release that the edit would lose: replace the whole value instead");
}

} // namespace phoenix::crdt::detail
