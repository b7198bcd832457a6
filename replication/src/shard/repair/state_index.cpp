#include "shard/repair/state_index.hpp"

#include <phoenix/config.hpp>
#include <phoenix/crdt/detail/join_audit.hpp>

#include <algorithm>
#include <bit>
#include <cstring>
#include <utility>

namespace phoenix::replication {

namespace {

/// Hashing an object above this size can take many milliseconds, since its elements must be sorted first.
constexpr std::size_t large_bytes = 64UL * 1024;

/// The tree gets this share of each update(), in bytes, even if the objects have used up the budget.
constexpr std::size_t tree_bytes_min = 4096;

/// The bytes that are hashed between two looks at the clock, in about 25 us.
constexpr std::size_t unchecked_hash_bytes = 16UL * 1024;

[[nodiscard]] std::uint64_t first_word(const digest256& hash) noexcept {
    std::uint64_t word = 0;
    std::memcpy(&word, hash.data(), sizeof(word));
    return word;
}

/// Converts a hash to a field element that is never 0.
[[nodiscard]] field_element to_element(const digest256& hash) noexcept {
    const field_element made(first_word(hash));
    return made == field_element() ? field_element(1) : made;
}

} // namespace

state_index::state_index(object_store& objects, std::span<const std::byte> key, repair_method method,
                         std::optional<std::vector<std::uint64_t>> types)
    : objects_(objects), has_sketches_(method == repair_method::tree_and_sketches), types_(std::move(types)),
      hash_(key, method), key_check_(first_word(hash_({})) ^ version),
      tree_(has_sketches_ ? sizeof(field_element) : sizeof(digest256)) {
    objects_.add_erasure_observer(*this);
}

state_index::~state_index() {
    objects_.remove_erasure_observer(*this);
}

void state_index::erasing(const stored_object& object) noexcept {
    const std::size_t index = object.index();
    if (!is_known(index)) {
        return;
    }
    large_.erase(index);
    checks_.erase(index);
    failed_checks_.erase(index);
    if (partial_ && partial_->index() == index) {
        partial_.reset();
    }
    set_value(index, {});
    tree_.detach(index);
    if (rows_[index].is_deferred) {
        std::erase(deferred_, index);
    }
    rows_.erase(index);
}

bool state_index::covers(const object_type& type) const noexcept {
    return objects_.is_comparable(type) && (!types_ || std::ranges::count(*types_, type.id()) > 0);
}

std::uint64_t state_index::find_scope() const {
    // The ids are sorted, since nodes may register the same types in different orders.
    std::vector<std::uint64_t> types;
    for (const auto& each : objects_.types().all()) {
        if (covers(*each)) {
            types.push_back(each->id());
        }
    }
    std::ranges::sort(types);
    crdt::byte_writer out;
    out.write_fixed64(key_check_);
    std::ranges::for_each(types, [&out](std::uint64_t each) { out.write_fixed64(each); });
    return first_word(hash_(out.bytes()));
}

bool state_index::update(std::size_t bytes, std::uint64_t changes) {
    if (const std::uint64_t scope = find_scope(); scope != scope_) {
        scope_ = scope;
        covered_ = index_ = 0;
        partial_.reset();
        std::ranges::fill(reviewed_, 0U);
    }
    budget left(bytes, work_);
    if (!hash_partial(left) || !hash_changed(left, changes) || !hash_deferred(left) || partial_) {
        return false;
    }
    PHOENIX_ASSERT(tree_.size() <= rows_.size(), "each object is counted once", tree_.size(), rows_.size());
    left.spend(tree_.update(std::max(left.bytes(), tree_bytes_min)));
    return tree_.is_up_to_date();
}

bool state_index::update(net::background_slice& time, std::uint64_t changes) {
    for (time.begin();;) {
        const std::uint64_t before = work_;
        const bool is_done = update(unchecked_hash_bytes, changes);
        if (time.spend(steps_for_hashing(work_ - before)) || is_done) {
            return is_done;
        }
    }
}

bool state_index::update_tree(net::background_slice& time) {
    while (!tree_.is_up_to_date() && !time.spend(steps_for_hashing(tree_.update(unchecked_hash_bytes)))) {
    }
    return tree_.is_up_to_date();
}

void state_index::begin_round(bool is_thorough) noexcept {
    const std::uint64_t previous = std::exchange(round_began_, objects_.changes());
    quiet_since_ = is_thorough ? std::max(previous, round_began_) : previous;
}

bool state_index::is_busy(std::size_t index) const noexcept {
    return bytes(index) >= large_bytes && objects_.at(index).changed() > quiet_since_;
}

bool state_index::hash_deferred(budget& left) {
    for (std::size_t at = 0; at < deferred_.size();) {
        const std::size_t index = deferred_[at];
        if (is_busy(index)) {
            ++at;
            continue;
        }
        if (left.is_spent()) {
            return false;
        }
        if (!is_current(index)) {
            hash_object(index, left);
        }
        rows_.at(index).is_deferred = false;
        deferred_[at] = deferred_.back();
        deferred_.pop_back();
    }
    return true;
}

bool state_index::hash_changed(budget& left, std::uint64_t changes) {
    while (covered_ < std::min(changes, objects_.changes())) {
        if (index_ == 0) {
            next_covered_ = objects_.changes();
            indices_ = objects_.indices();
        }
        while ((index_ = objects_.table().find_changed(index_, covered_)) < indices_) {
            if (left.is_spent()) {
                return false;
            }
            constexpr std::size_t bytes_a_visit = 32;
            left.spend(bytes_a_visit);
            // The previous pass may already have hashed the latest change.
            if (!is_current(index_)) {
                if (!is_busy(index_)) {
                    hash_object(index_, left);
                } else if (!rows_[index_].is_deferred) {
                    deferred_.push_back(index_);
                    rows_.at(index_).is_deferred = true;
                }
            }
            ++index_;
        }
        covered_ = next_covered_;
        index_ = 0;
    }
    return true;
}

field_element state_index::find_key_hash(const stored_object& object) {
    return key_hash_of(object.type().id(), object.key());
}

field_element state_index::key_hash_of(std::uint64_t type, std::string_view key) {
    content_.clear();
    content_.write_fixed64(type);
    content_.write_string(key);
    return to_element(hash_(content_.bytes()));
}

field_element state_index::hash(const stored_object& object) {
    const field_element key_hash =
        is_known(object.index()) ? this->key_hash(object.index()) : find_key_hash(object);
    crdt::byte_rope content;
    if (!is_sliced(object)) {
        if (!write_content(object)) {
            return {};
        }
        if (content_.is_flat()) {
            return to_element(to_value(key_hash, hash_(content_.bytes())));
        }
        content = content_.split_off();
    } else if (is_known(object.index()) && is_current(object.index())) {
        return value_hash(object.index());
    }
    content_hasher whole(object, hash_, std::move(content));
    whole.advance(object, std::numeric_limits<std::size_t>::max());
    return field_element(first_word(finish(key_hash, whole).value));
}

bool state_index::is_sliced(const stored_object& object) const {
    return object.is_large(crdt::slice_purpose::hash) && covers(object.type());
}

bool state_index::write_content(const stored_object& object) {
    return covers(object.type()) && object.write_content(content_);
}

digest256 state_index::to_value(field_element key_hash, const digest256& content) {
    content_.clear();
    content_.write_fixed64(key_hash.value());
    content_.write_raw(std::span(content).first(hash_.size()));
    digest256 value = hash_(content_.bytes());
    const std::uint64_t value_hash = to_element(value).value();
    std::memcpy(value.data(), &value_hash, sizeof(value_hash));
    return value;
}

state_index::hashed_content state_index::finish(field_element key_hash, content_hasher& pass) {
    // The object is newer than an interrupted hash, so no repair acts on that hash.
    const std::size_t size = pass.is_interrupted() ? large_bytes : pass.bytes();
    return {size > 0 ? to_value(key_hash, pass.finish()) : digest256(), size};
}

bool state_index::prepare_check(std::size_t index) {
    const stored_object* const object = is_known(index) ? &objects_.at(index) : nullptr;
    if (object == nullptr || !is_sliced(*object) || !is_current(index) ||
        value_hash(index) == field_element()) {
        checks_.erase(index);
        return true;
    }
    content_hasher& pass = checks_.try_emplace(index, *object, hash_).first->second;
    pass.advance(*object, large_bytes);
    if (!pass.is_done()) {
        return false;
    }
    // A caller may have abandoned this pass before the object's last change.
    const bool is_current = pass.changed() == object->changed();
    if (is_current && field_element(first_word(finish(key_hash(index), pass).value)) != value_hash(index)) {
        failed_checks_.insert(index);
    }
    checks_.erase(index);
    return is_current;
}

template <class Work>
auto state_index::with_audit(const stored_object& object, budget& left, Work work) {
    constexpr std::size_t bytes_a_write = 256;
    constexpr std::size_t reported_max = 16;
    crdt::detail::join_audit audit;
    const auto result = work();
    left.spend(audit.writes * bytes_a_write);
    if (audit.has_failed && wrong_joins_.size() < reported_max &&
        !std::ranges::contains(wrong_joins_, object.key())) {
        wrong_joins_.emplace_back(object.key());
    }
    return result;
}

bool state_index::hash_partial(budget& left) {
    if (!partial_) {
        return true;
    }
    const std::size_t index = partial_->index();
    const stored_object& object = objects_.at(index);
    left.spend(with_audit(object, left, [&] { return partial_->advance(object, left.bytes()); }));
    if (!partial_->is_done()) {
        return false;
    }
    content_hasher whole = *std::exchange(partial_, std::nullopt);
    set_hashed(index, whole.changed(), finish(key_hash(index), whole));
    return true;
}

void state_index::hash_object(std::size_t index, budget& left) {
    const stored_object& object = objects_.at(index);
    if (!is_known(index)) {
        add_row(index, find_key_hash(object));
        if (objects_.find_object(object.type(), object.key()) != &object) {
            abandon(index);
            damaged_keys_.push_back(index);
        }
    }
    constexpr std::size_t bytes_an_object = 256;
    left.spend(bytes_an_object);
    if (object.is_large(crdt::slice_purpose::transfer) && covers(object.type())) {
        large_.insert(index);
    } else {
        large_.erase(index);
    }
    if (is_sliced(object)) {
        partial_.emplace(object, hash_);
        hash_partial(left);
    } else if (!with_audit(object, left, [&] { return write_content(object); })) {
        set_hashed(index, object.changed(), {});
    } else if (const std::size_t bytes = content_.size(); content_.is_flat()) {
        left.spend(bytes);
        set_hashed(index, object.changed(), {to_value(key_hash(index), hash_(content_.bytes())), bytes});
    } else {
        partial_.emplace(object, hash_, content_.split_off());
        hash_partial(left);
    }
}

void state_index::set_hashed(std::size_t index, std::uint64_t changed, const hashed_content& found) {
    row& known = rows_.at(index);
    // A corrupt copy stays corrupt even if it is written to later.
    set_value(index, known.is_corrupt ? digest256() : found.value);
    if (std::uint64_t& reviewed = reviewed_[index / group_size]; reviewed < changed) {
        const std::size_t first = index - index % group_size;
        for (std::size_t each = first; each < first + group_size; ++each) {
            if (rows_[each].was_current) {
                rows_.at(each).was_current = is_current(each);
            }
        }
        reviewed = objects_.changes();
    }
    known.was_current = objects_.at(index).changed() == changed;
    known.size_bits =
        static_cast<unsigned>(std::bit_width(std::min(found.bytes, std::size_t{1} << 30))) & 31U;
}

void state_index::add_row(std::size_t index, field_element key_hash) {
    reviewed_.resize(std::max(reviewed_.size(), index / group_size + 1));
    rows_.insert(index);
    try {
        tree_.attach(index, tree_key(key_hash));
    } catch (...) {
        rows_.erase(index);
        throw;
    }
}

void state_index::set_value(std::size_t index, const digest256& value) {
    const field_element before = value_hash(index);
    const field_element after = value_hash_in(value);
    tree_.assign(index, after != field_element() ? std::optional(value) : std::nullopt);
    sketches_.change(key_hash(index), before, after);
}

bool state_index::is_corrupt(std::size_t index) {
    if (!is_known(index)) {
        return false;
    }
    const stored_object& object = objects_.at(index);
    row& known = rows_.at(index);
    if (!known.is_corrupt && find_key_hash(object) != key_hash(index)) {
        abandon(index);
    }
    const bool is_changed = !known.is_corrupt && is_current(index) && hash(object) != value_hash(index);
    // If the scope has changed, the index covers other types, so a different hash does not mean damage.
    if ((failed_checks_.erase(index) > 0 || is_changed) && find_scope() == scope_) {
        known.is_corrupt = true;
        set_value(index, {});
    }
    return known.is_corrupt;
}

void state_index::abandon(std::size_t index) {
    set_value(index, {});
    rows_.at(index).is_corrupt = true;
    // Frees the key hash for the repaired object. Squaring gives an arbitrary key hash that is very unlikely to be in
    // use.
    const field_element unused = key_hash(index) * key_hash(index);
    tree_.detach(index);
    tree_.attach(index, tree_key(unused));
}

std::vector<std::pair<field_element, field_element>> state_index::list(const key_range& of) const {
    std::vector<std::pair<field_element, field_element>> found;
    for (const merkle_tree::entry& each : tree_.entries(of)) {
        // If two keys have the same hash, only one is listed, since a peer refuses a list with duplicates.
        if (found.empty() || found.back().first != key_hash_in(each.key)) {
            found.emplace_back(key_hash_in(each.key), value_hash_in(each.value));
        }
    }
    return found;
}

std::optional<key_sketch> state_index::sketch(const key_range& of) const {
    PHOENIX_ASSERT(has_sketches_, "only an index with sketches is asked for one");
    return sketches_.of(of);
}

std::optional<std::size_t> state_index::find(field_element key_hash) const noexcept {
    return tree_.find_slot(tree_key(key_hash));
}

} // namespace phoenix::replication
