#include <resp/keyspace/deadlines.hpp>

#include <algorithm>
#include <iterator>
#include <tuple>

namespace resp {

void deadlines::entry::join(const entry& theirs) noexcept {
    std::tie(number, at) = std::max(std::tuple(number, at), std::tuple(theirs.number, theirs.at));
    strings = std::max(strings, theirs.strings);
}

bool deadlines::entry::leq(const entry& theirs) const noexcept {
    return std::tie(number, at) <= std::tie(theirs.number, theirs.at) && strings <= theirs.strings;
}

deadlines::entry deadlines::entry::since(const entry& before) const noexcept {
    entry delta{replica};
    if (std::tie(number, at) > std::tie(before.number, before.at)) {
        delta.number = number;
        delta.at = at;
    }
    if (strings > before.strings) {
        delta.strings = strings;
    }
    return delta;
}

deadlines::deadlines(const deadlines& other)
    : entries_(other.entries_ != nullptr ? std::make_unique<table>(*other.entries_) : nullptr) {}

deadlines& deadlines::operator=(const deadlines& other) {
    if (&other != this) {
        *this = deadlines(other);
    }
    return *this;
}

const deadlines::entry* deadlines::find(const crdt::replica_id& replica) const noexcept {
    if (entries_ == nullptr) {
        return nullptr;
    }
    const auto index = std::ranges::lower_bound(*entries_, replica, {}, &entry::replica);
    return index != entries_->end() && index->replica == replica ? &*index : nullptr;
}

deadlines::entry& deadlines::entry_of(const crdt::replica_id& replica) {
    if (entries_ == nullptr) {
        entries_ = std::make_unique<table>();
    }
    const auto index = std::ranges::lower_bound(*entries_, replica, {}, &entry::replica);
    return index != entries_->end() && index->replica == replica ? *index
                                                                 : *entries_->insert(index, entry{replica});
}

unix_milliseconds deadlines::find(const crdt::replica_id& replica, std::uint64_t number) const noexcept {
    const entry* const found = find(replica);
    return found != nullptr && found->number == number ? found->at : never;
}

bool deadlines::covers(const crdt::dot& string) const noexcept {
    const entry* const found = find(string.replica);
    return found != nullptr && found->strings >= string.counter;
}

void deadlines::write(const crdt::replica_id& here, std::uint64_t number, unix_milliseconds at,
                      deadlines& delta) {
    const entry written{here, number, at};
    delta.entry_of(here).join(written);
    entry_of(here).join(written);
}

void deadlines::cover(const crdt::dot& string, deadlines& delta) {
    const entry covered{string.replica, 0, 0, string.counter};
    delta.entry_of(string.replica).join(covered);
    entry_of(string.replica).join(covered);
}

std::vector<crdt::replica_id> deadlines::writers() const {
    std::vector<crdt::replica_id> all;
    std::ranges::transform(entries(), std::back_inserter(all), &entry::replica);
    return all;
}

void deadlines::collect(const crdt::replica_id& replica, const deadlines& stable) noexcept {
    const entry* const mine = find(replica);
    const entry* const earlier = stable.find(replica);
    if (mine == nullptr || earlier == nullptr || !mine->leq(*earlier)) {
        return;
    }
    entries_->erase(entries_->begin() + (mine - entries_->data()));
    if (entries_->empty()) {
        entries_.reset();
    }
}

void deadlines::join(const deadlines& theirs) {
    if (&theirs == this) {
        return;
    }
    for (const entry& each : theirs.entries()) {
        entry_of(each.replica).join(each);
    }
}

deadlines deadlines::delta_and_merge(const deadlines& theirs) {
    deadlines fresh = theirs.delta_since(*this);
    join(fresh);
    return fresh;
}

deadlines deadlines::delta_since(const deadlines& theirs) const {
    deadlines missing;
    for (const entry& mine : entries()) {
        const entry* const found = theirs.find(mine.replica);
        const entry known = found != nullptr ? *found : entry{mine.replica};
        if (!mine.leq(known)) {
            missing.entry_of(mine.replica) = mine.since(known);
        }
    }
    return missing;
}

std::vector<deadlines> deadlines::decompose() const {
    std::vector<deadlines> parts;
    for (const entry& each : entries()) {
        if (each.number > 0) {
            parts.emplace_back().entry_of(each.replica) = {each.replica, each.number, each.at};
        }
        if (each.strings > 0) {
            parts.emplace_back().entry_of(each.replica) = {each.replica, 0, 0, each.strings};
        }
    }
    return parts;
}

bool deadlines::leq(const deadlines& theirs) const noexcept {
    return std::ranges::all_of(entries(), [&](const entry& mine) {
        const entry* const found = theirs.find(mine.replica);
        return found != nullptr && mine.leq(*found);
    });
}

void deadlines::write(crdt::byte_writer& out) const {
    out.write_varint(entries().size());
    for (const entry& each : entries()) {
        crdt::write_value(out, each.replica);
        out.write_varint(each.number);
        out.write_varint(each.at);
        out.write_varint(each.strings);
    }
}

deadlines deadlines::read(crdt::byte_reader& in) {
    deadlines made;
    for (std::size_t left = in.read_count(5, "deadlines"); left > 0; --left) {
        const std::size_t at = in.position();
        entry each{crdt::read_value<crdt::replica_id>(in)};
        each.number = in.read_varint();
        each.at = in.read_varint(last_deadline, "a deadline");
        each.strings = in.read_varint();
        if (made.entries_ != nullptr && each.replica <= made.entries_->back().replica) {
            crdt::byte_reader::fail_at(at, "replicas in ascending order, each once");
        }
        if ((each.number == 0) != (each.at == 0) || (each.at == 0 && each.strings == 0)) {
            crdt::byte_reader::fail_at(at, "a numbered deadline or the dot of a string");
        }
        made.entry_of(each.replica) = each;
    }
    return made;
}

} // namespace resp
