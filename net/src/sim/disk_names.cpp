#include "sim/disk_names.hpp"

#include <algorithm>
#include <cerrno>
#include <utility>

namespace phoenix::net::sim {

namespace {

constexpr std::size_t name_bytes_max = 255;
constexpr std::size_t path_bytes_max = 4'095;
constexpr std::size_t unsynced_max = 10'000;

} // namespace

/// The directories affected by a set of changes. any() returns true if the order between the given change and some
/// change of the set must be preserved. See disk_names.hpp for the rules.
class disk_names::concerned {
public:
    [[nodiscard]] bool any(const name_change& by) const {
        return (tree_ && by.is_of_tree()) || holds(by.from) || holds(by.to);
    }

    void add(const name_change& by) {
        tree_ = tree_ || by.is_of_tree();
        add(by.from);
        add(by.to);
    }

    void add(const disk_directory* which) {
        if (which != nullptr && !holds(which)) {
            met_.push_back(which);
        }
    }

private:
    [[nodiscard]] bool holds(const disk_directory* which) const {
        return which != nullptr && std::ranges::contains(met_, which);
    }

    std::vector<const disk_directory*> met_;
    bool tree_ = false;
};

disk_names::disk_names() : directories_(1) {}

int disk_names::step(std::string_view name, std::vector<disk_directory*>& way) const {
    if (name == "..") {
        if (way.size() > 1) {
            way.pop_back();
        }
        return 0;
    }
    if (name == ".") {
        return 0;
    }
    const auto& names = way.back()->now;
    const auto found = names.find(std::string(name));
    if (found == names.end()) {
        return -ENOENT;
    }
    if (found->second.directory == nullptr) {
        return -ENOTDIR;
    }
    way.push_back(found->second.directory);
    return 0;
}

int disk_names::locate(std::string_view path, position& found) {
    if (path.size() > path_bytes_max) {
        return -ENAMETOOLONG;
    }
    // Relative paths start at the root, too: it is the working directory of all processes.
    found.way.assign(1, &directories_.front());
    found.name.clear();
    found.wants_directory = path.ends_with('/');
    for (std::size_t at = 0; at < path.size();) {
        const std::size_t end = std::min(path.find('/', at), path.size());
        const std::string_view name = path.substr(at, end - at);
        at = end + 1;
        if (name.empty()) {
            continue;
        }
        if (name.size() > name_bytes_max) {
            return -ENAMETOOLONG;
        }
        const bool is_last = path.find_first_not_of('/', end) == std::string_view::npos;
        if (is_last && name != "." && name != "..") {
            found.name = name;
            return 0;
        }
        if (const int result = step(name, found.way); result < 0) {
            return result;
        }
    }
    return 0;
}

int disk_names::look(const position& where, disk_entry& found) const {
    if (where.name.empty()) {
        found = {.file = nullptr, .directory = &where.parent()};
        return 0;
    }
    const auto entry = where.parent().now.find(where.name);
    if (entry == where.parent().now.end()) {
        return -ENOENT;
    }
    if (where.wants_directory && entry->second.directory == nullptr) {
        return -ENOTDIR;
    }
    found = entry->second;
    return 0;
}

int disk_names::find(std::string_view path, disk_entry& found) {
    position where;
    const int result = locate(path, where);
    return result < 0 ? result : look(where, found);
}

void disk_names::change(name_change what) {
    if (what.from != nullptr) {
        what.from->now.erase(what.old_name);
    }
    if (what.to != nullptr) {
        what.to->now[what.new_name] = what.what;
    }
    unsynced_.push_back(std::move(what));
    if (unsynced_.size() > unsynced_max) {
        const auto half = unsynced_.begin() + unsynced_max / 2;
        std::for_each(unsynced_.begin(), half, &settle);
        unsynced_.erase(unsynced_.begin(), half);
    }
}

void disk_names::add_file(change_number number, const position& where,
                          const std::shared_ptr<disk_file>& file) {
    change({.number = number, .to = &where.parent(), .new_name = where.name, .what = {.file = file}});
}

int disk_names::make_directory(change_number number, std::string_view path) {
    position where;
    disk_entry there;
    const int result = locate(path, where);
    if (result < 0) {
        return result;
    }
    if (look(where, there) != -ENOENT) {
        return -EEXIST;
    }
    change({.number = number,
            .to = &where.parent(),
            .new_name = where.name,
            .what = {.file = nullptr, .directory = &directories_.emplace_back()}});
    return 0;
}

int disk_names::remove(change_number number, std::string_view path) {
    position where;
    disk_entry there;
    int result = locate(path, where);
    if (result == 0) {
        result = look(where, there);
    }
    if (result < 0) {
        return result;
    }
    if (there.directory != nullptr) {
        return -EISDIR;
    }
    remove_entry(number, where, there);
    return 0;
}

void disk_names::remove_entry(change_number number, const position& where, const disk_entry& there) {
    change({.number = number, .from = &where.parent(), .old_name = where.name, .what = there});
}

int disk_names::rename(change_number number, std::string_view from, std::string_view to) {
    // The checks have the same order as in Linux, so that the same error is returned if several apply.
    position origin;
    position goal;
    int result = locate(from, origin);
    if (result == 0) {
        result = locate(to, goal);
    }
    if (result < 0) {
        return result;
    }
    if (origin.name.empty() || goal.name.empty()) {
        return -EBUSY;
    }
    disk_entry moved;
    result = look(origin, moved);
    if (result < 0) {
        return result;
    }
    if (moved.directory == nullptr && goal.wants_directory) {
        return -ENOTDIR;
    }
    if (moved.directory != nullptr && std::ranges::contains(goal.way, moved.directory)) {
        return -EINVAL;
    }
    disk_entry replaced;
    result = look(goal, replaced);
    if (result < 0 && result != -ENOENT) {
        return result;
    }
    if (result == 0) {
        if (replaced.directory != nullptr && std::ranges::contains(origin.way, replaced.directory)) {
            // The target contains the entry to be moved.
            return -ENOTEMPTY;
        }
        if (replaced.file == moved.file && replaced.directory == moved.directory) {
            return 0;
        }
        if (moved.directory == nullptr && replaced.directory != nullptr) {
            return -EISDIR;
        }
        if (moved.directory != nullptr && replaced.directory == nullptr) {
            return -ENOTDIR;
        }
        if (replaced.directory != nullptr && !replaced.directory->now.empty()) {
            return -ENOTEMPTY;
        }
    }
    change({.number = number,
            .from = &origin.parent(),
            .old_name = origin.name,
            .to = &goal.parent(),
            .new_name = goal.name,
            .what = moved});
    return 0;
}

void disk_names::settle(const name_change& what) {
    if (what.from != nullptr) {
        what.from->durable.erase(what.old_name);
    }
    if (what.to != nullptr) {
        what.to->durable[what.new_name] = what.what;
    }
}

void disk_names::sync(const disk_directory& which, change_number until) {
    concerned directories;
    directories.add(&which);
    std::vector<bool> is_due(unsynced_.size());
    for (std::size_t at = unsynced_.size(); at-- > 0;) {
        const name_change& each = unsynced_[at];
        if (each.number <= until && directories.any(each)) {
            is_due[at] = true;
            directories.add(each);
        }
    }
    std::vector<name_change> rest;
    for (std::size_t at = 0; at < unsynced_.size(); ++at) {
        if (is_due[at]) {
            settle(unsynced_[at]);
        } else {
            rest.push_back(std::move(unsynced_[at]));
        }
    }
    unsynced_ = std::move(rest);
}

void disk_names::sync_all() {
    std::ranges::for_each(unsynced_, &settle);
    unsynced_.clear();
}

void disk_names::lose_power(random_source& random, disk_statistics& counted) {
    if (!unsynced_.empty()) {
        const luck drawn = draw_luck(random);
        concerned directories;
        for (const name_change& each : std::exchange(unsynced_, {})) {
            const bool is_lost = directories.any(each) || drawn == luck::nothing ||
                                 (drawn == luck::some && random.below(4) == 0);
            ++(is_lost ? counted.lost_names : counted.kept_names);
            if (is_lost) {
                directories.add(each);
            } else {
                settle(each);
            }
        }
    }
    return_to_durable();
    for_each_file([&](const std::shared_ptr<disk_file>& each) { each->lose_power(random, counted); });
}

void disk_names::return_to_durable() {
    for (disk_directory& each : directories_) {
        each.now.clear();
    }
    // Directories that are not reachable any more stay empty, so that their files take no space.
    std::vector<disk_directory*> found{&directories_.front()};
    for (std::size_t at = 0; at < found.size(); ++at) {
        found[at]->now = found[at]->durable;
        for (const auto& [name, entry] : found[at]->now) {
            if (entry.directory != nullptr) {
                found.push_back(entry.directory);
            }
        }
    }
    for (disk_directory& each : directories_) {
        each.durable = each.now;
    }
}

void disk_names::for_each_file(const std::function<void(const std::shared_ptr<disk_file>&)>& what) const {
    for (const disk_directory& directory : directories_) {
        for (const auto& [name, entry] : directory.now) {
            if (entry.file != nullptr) {
                what(entry.file);
            }
        }
    }
}

} // namespace phoenix::net::sim
