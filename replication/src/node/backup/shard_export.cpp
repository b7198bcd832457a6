#include "node/backup/shard_export.hpp"

#include <phoenix/config.hpp>

#include <algorithm>
#include <memory>
#include <string_view>

namespace phoenix::replication::detail {

// An entry of a chunk has the id of its type, its key, its size plus 1, and its state. The size is 0 for a state that
// fills the rest of the chunk, so that a huge value is encoded in place.

namespace {

/// A chunk of small objects is closed at this size. A restore joins one chunk in a turn of the loop.
constexpr std::size_t export_chunk_bytes = 32UL * 1024;
constexpr std::size_t export_piece_bytes = 2 * export_chunk_bytes;
/// A chunk is one step of background work, so it also ends after this many objects, even if all are removed.
constexpr std::size_t export_visits_max = 1024;
/// An object that takes more memory is sliced, even if it has few entries.
constexpr std::size_t export_unsliced_bytes_max = 256UL * 1024;

/// The most bytes of a later round that are read in one turn, and the round that is read in one turn at any size.
constexpr std::size_t export_cut_bytes_max = 16UL * 1024 * 1024;
constexpr int export_repetitions_max = 3;

[[nodiscard]] bool is_exported_in_slices(const stored_object& object) {
    return !object.is_packed() && (object.is_large(crdt::slice_purpose::transfer) ||
                                   object.heap_bytes({}) > export_unsliced_bytes_max);
}

} // namespace

shard_export::shard_export(shard& copy, node_id caller, net::monotonic_time now, net::nanoseconds pause_max)
    : copy_(copy.self()), caller_(caller), pause_max_(pause_max), valid_until_(net::later(now, pause_max)),
      end_(copy.objects().indices()), began_at_(copy.objects().changes()) {
    // The shard notes the blocks so far, so that it can tell later ones from them.
    static_cast<void>(copy.last_block_change());
}

void shard_export::repeat_if_torn(shard& copy) {
    if (copy.last_block_change() <= began_at_) {
        return;
    }
    if (++repetitions_ > export_repetitions_max) {
        throw_error(errc::unavailable,
                    "writing a backup: the node has only a part of a node::batch(): await node::caught_up()");
    }
    changed_after_ = std::exchange(began_at_, copy.objects().changes());
    index_ = 0;
    end_ = copy.objects().indices();
    fill_chunk(copy.objects());
    // A round that is read in one turn needs no successor, whatever happens while it is written.
    is_cut_ = index_ >= end_ && copy.last_block_change() <= began_at_;
}

bool shard_export::is_valid(const shard& copy, net::monotonic_time now) const noexcept {
    return copy.self() == copy_ && !copy.is_loading() && now < valid_until_;
}

std::vector<std::byte> shard_export::next(shard& copy, net::monotonic_time now) {
    PHOENIX_ASSERT(is_valid(copy, now) && !is_done_, "no garbage was collected during the pass", index_);
    if (returned_ == chunk_.size() && index_ >= end_ && !is_cut_) {
        repeat_if_torn(copy);
    }
    if (returned_ == chunk_.size() && index_ >= end_ && (is_cut_ || copy.last_block_change() <= began_at_)) {
        is_done_ = true;
        chunk_ = crdt::byte_writer();
        copy.pause_collection(caller_, now);
        summary_.latest = copy.objects().timestamps().last();
        summary_.writers.advance(copy_, crdt::dot_vector::closed);
        for (const auto& [origin, number] : copy.delta().covered()) {
            summary_.writers.advance(origin, crdt::dot_vector::closed);
        }
        // These also have the writers of an earlier backup from which this cluster stems.
        for (const auto& [origin, counter] : copy.delta().joined_dots()) {
            summary_.writers.advance(origin, crdt::dot_vector::closed);
        }
        crdt::byte_writer item = begin_item(backup_item::shard_end);
        summary_.write(item);
        return item.take();
    }
    valid_until_ = net::later(now, pause_max_);
    copy.pause_collection(caller_, valid_until_);
    if (returned_ == chunk_.size()) {
        fill_chunk(copy.objects());
    }
    const std::size_t bytes = std::min(chunk_.size() - returned_, export_piece_bytes);
    crdt::byte_writer item = begin_item(backup_item::piece);
    item.write_varint(chunk_.size() - returned_ - bytes);
    item.write_raw(chunk_.bytes().subspan(returned_, bytes));
    returned_ += bytes;
    return item.take();
}

void shard_export::fill_chunk(const object_store& objects) {
    // A new buffer, so that a large value does not keep its memory.
    chunk_ = crdt::byte_writer();
    returned_ = 0;
    crdt::byte_writer state;
    const auto add_state = [&](const stored_object& part) {
        state.clear();
        chunk_.write_fixed64(objects.write_state(part, state));
        chunk_.write_string(part.key());
        chunk_.write_varint(state.size() + 1);
        chunk_.write_raw(state.bytes());
    };
    const bool is_repeated = repetitions_ > 0;
    const bool is_last = repetitions_ == export_repetitions_max;
    const auto has_room = [&](std::size_t visits) {
        return is_repeated ? is_last || chunk_.size() < export_cut_bytes_max
                           : visits < export_visits_max && chunk_.size() < export_chunk_bytes;
    };
    for (std::size_t visits = 0; has_room(visits); ++visits) {
        index_ = objects.table().find_changed(index_, changed_after_);
        if (index_ >= end_) {
            return;
        }
        const stored_object& object = objects.at(index_);
        // An object whose slices have begun goes on even if it is removed, so that they end with the removal.
        // An empty log is saved for its marks. A later round must undo what an earlier one has saved.
        if (!slices_ && !is_repeated && !object.type().keeps_marks() &&
            (object.is_removed() || object.is_expired(objects.wall_time()))) {
            ++index_;
            continue;
        }
        if (is_last && is_exported_in_slices(object)) {
            for (crdt::slice_cursor cursor(crdt::slice_purpose::transfer); !cursor.is_done;) {
                add_state(*object.slice(cursor));
                cursor.adapt(state.size());
            }
            count(objects, object);
            continue;
        }
        if (slices_ || (is_exported_in_slices(object) &&
                        (!is_repeated || object.heap_bytes({}) > export_cut_bytes_max))) {
            return add_slice(objects, object);
        }
        add_state(object);
        count(objects, object);
    }
}

void shard_export::add_slice(const object_store& objects, const stored_object& object) {
    if (!slices_) {
        slices_.emplace(crdt::slice_purpose::transfer).count = 1;
    }
    chunk_.write_fixed64(objects.version_of(object.type()));
    chunk_.write_string(object.key());
    chunk_.write_varint(0);
    const std::size_t before = chunk_.size();
    objects.write_state(*object.slice(*slices_), chunk_);
    slices_->adapt(chunk_.size() - before);
    summary_.types.insert(objects.version_of(object.type()));
    if (slices_->is_done) {
        slices_.reset();
        count(objects, object);
    }
}

void shard_export::count(const object_store& objects, const stored_object& object) {
    summary_.types.insert(objects.version_of(object.type()));
    // An object of a later round is usually counted already.
    summary_.objects += repetitions_ == 0 || summary_.objects == 0 ? 1 : 0;
    ++index_;
}

void import_chunk(object_store& objects, std::span<const std::byte> chunk) {
    for (crdt::byte_reader in(chunk); in.remaining() > 0;) {
        const std::uint64_t version = in.read_fixed64();
        const std::string_view key = in.read_string();
        const std::size_t size = in.read_varint(in.remaining(), "the size of a state");
        const std::span<const std::byte> state = in.read_raw(size != 0 ? size - 1 : in.remaining());

        const object_type* const type = objects.types().find(version);
        if (type == nullptr) {
            in.fail("a type that the shard's summary lists");
        }
        objects.check_change(*type, key);
        const bool is_new = objects.find_object(*type, key) == nullptr;
        const std::size_t index = objects.join(version, key, state).value();
        if (is_new) {
            objects.publish(index, objects.unpack(index));
            continue;
        }
        // Publishing the object would send all earlier slices again. The slice is decoded anew only after the join, so
        // that two copies of a large value do not exist together.
        const std::unique_ptr<unpacked_object> delta = type->create(key);
        objects.stage(*delta, version, state);
        objects.publish(index, *delta);
    }
}

} // namespace phoenix::replication::detail
