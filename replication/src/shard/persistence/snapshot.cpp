#include "shard/persistence/snapshot.hpp"

#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/net/background.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/type_registry.hpp>

#include "base/any_limits.hpp"
#include "shard/transfer/transfer_source.hpp"
#include "shard/transfer/transfer_target.hpp"
#include "storage/file_io.hpp"
#include "storage/shortage.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <span>
#include <system_error>
#include <utility>

namespace phoenix::replication {

namespace {

/// The earlier format differs only in that its states use fewer encodings, and that it names no blocks.
constexpr std::uint32_t snapshot_format = 13;
constexpr std::uint32_t oldest_snapshot_format = 12;
constexpr net::nanoseconds between_reports = std::chrono::seconds(1);
constexpr auto head_kind = record_kind{0x534E4150};

struct head_payload {
    std::uint32_t format;
    std::uint32_t reserved;
    std::uint64_t next_record;
    std::uint64_t bytes;
    std::uint64_t cluster;
    node_id node;
    std::uint64_t incarnation;
    std::uint64_t raw_bytes;
};

/// Returns limits that keep frames small, since a restart joins each frame in one step.
[[nodiscard]] codec::limits limits_of_objects(codec::limits limits) noexcept {
    constexpr std::uint32_t frame_bytes = 64U * 1024;
    limits.frame_bytes_max = std::max(frame_bytes, 2 * limits.key_bytes_max);
    return limits;
}

[[nodiscard]] net::task<> write_snapshot_frame(block_writer& to, codec::frame frame) {
    co_await to.add(frame.bytes());
}

[[nodiscard]] std::vector<std::byte> encode_head(const snapshot_head& head) {
    const head_payload payload{snapshot_format,        0,
                               head.next_record,       head.bytes,
                               head.owner.cluster,     head.owner.node,
                               head.owner.incarnation, head.raw_bytes};
    std::vector<std::byte> encoded;
    append_record(encoded, {head_kind, head.id, 0}, std::as_bytes(std::span(&payload, 1)));
    encoded.resize(snapshot_head_bytes);
    return encoded;
}

} // namespace

net::task<snapshot_head> write_snapshot(std::string path, snapshot_head head, snapshot_content content,
                                        const object_store& objects, const watermarks& marks,
                                        codec::limits limits, codec::compression algorithm,
                                        snapshot_gate until_durable, const batch_vector* blocks) {
    const codec::limits vectors = any_limits();
    net::file file = co_await net::file::open(path, write_or_create);
    co_await net::sync_directory(directory_of(path));
    // While the file is overwritten, it must not look like a complete snapshot.
    const std::vector<std::byte> no_head(snapshot_head_bytes);
    co_await file.write_at(0, no_head);
    co_await file.sync_data();

    block_writer frames(file, snapshot_head_bytes, head.id, algorithm);
    codec::members members;
    members.rows = std::move(content.members);
    members.formats = std::move(content.formats);
    members.closings = std::move(content.closings);
    co_await write_snapshot_frame(frames, codec::encode(members, vectors));
    codec::transfer_begin begin;
    begin.transfer = head.id;
    content.vectors.write_to(begin);
    begin.latest = {content.latest.wall_us, content.latest.logical};
    begin.objects = objects.size();
    begin.has_blocks = true;
    co_await write_snapshot_frame(frames, codec::encode(begin, vectors));
    transfer_source source(head.id, objects, 0, {}, readable_types(objects, {}));
    source.carry(marks, content.vectors.has);
    net::loop& here = co_await net::this_loop();
    net::background_slice time(here.background());
    for (std::uint64_t count = 1; !source.is_over(); ++count) {
        time.begin();
        const codec::frame next = source.next(objects, limits_of_objects(limits), {}, &time);
        source.acked(count);
        const bool must_pause = time.spend(net::background_slice::steps_for_bytes(next.bytes().size()));
        const std::uint64_t turn = here.statistics().turns;
        co_await frames.add(next.bytes());
        if (must_pause && turn == here.statistics().turns) {
            co_await net::next_turn();
        }
    }
    if (blocks != nullptr) {
        begin.blocks = to_wire(*blocks);
    }
    co_await write_snapshot_frame(frames, codec::encode(begin, vectors));
    co_await frames.flush();
    co_await file.sync_data();

    codec::behind covered;
    const batch_vector all = co_await until_durable();
    covered.has = to_wire(all);
    co_await write_snapshot_frame(frames, codec::encode(covered, vectors));
    co_await frames.flush();
    co_await file.sync_data();
    // A disk may reorder the writes between two syncs. So the head gets a sync of its own, or it could survive a loss
    // of power without the blocks that it vouches for.
    head.bytes = frames.end() - snapshot_head_bytes;
    head.raw_bytes = frames.raw_bytes();
    const std::vector<std::byte> encoded = encode_head(head);
    co_await file.write_at(0, encoded);
    co_await file.sync_data();
    co_return head;
}

net::task<std::optional<snapshot_head>> find_snapshot(std::string directory) {
    std::optional<snapshot_head> latest;
    for (const std::uint64_t id : {0, 1}) {
        const std::optional<snapshot_head> found = co_await read_snapshot_head(snapshot_path(directory, id));
        if (found && (!latest || found->id > latest->id)) {
            latest = found;
        }
    }
    co_return latest;
}

net::task<> renew_snapshot_head(std::string path, snapshot_head head) {
    net::file file = co_await net::file::open(std::move(path), write_existing);
    const std::vector<std::byte> encoded = encode_head(head);
    co_await file.write_at(0, encoded);
    co_await file.sync_data();
}

net::task<std::optional<snapshot_head>> read_snapshot_head(std::string path) {
    std::vector<std::byte> encoded(snapshot_head_bytes);
    try {
        const net::file file = co_await patient::open(std::move(path));
        const std::size_t taken = co_await file.read_at(0, encoded);
        encoded.resize(taken);
    } catch (const std::system_error& e) {
        if (e.code() != std::errc::no_such_file_or_directory) {
            throw;
        }
        co_return std::nullopt;
    }
    const std::optional<record> found = read_record(encoded, 0);
    if (!found || found->kind != head_kind) {
        co_return std::nullopt;
    }
    // The head of another format may have another size.
    head_payload payload{};
    std::memcpy(&payload, found->payload.data(), std::min(sizeof(payload), found->payload.size()));
    if (payload.format < oldest_snapshot_format || payload.format > snapshot_format) {
        throw_error(errc::unsupported_format,
                    fmt::format("reading a snapshot: expected format {}, found {}. Use the release of "
                                "Phoenix that wrote it, or start with an empty directory",
                                snapshot_format, payload.format));
    }
    co_return snapshot_head{found->number,
                            payload.next_record,
                            payload.bytes,
                            payload.raw_bytes,
                            {payload.cluster, payload.node, payload.incarnation}};
}

namespace {

/// Reads the frames of a snapshot, and joins their objects into the store.
class snapshot_reader {
public:
    snapshot_reader(object_store& objects, format_catalog& formats, std::string directory,
                    const codec::limits& limits, const snapshot_head& head, crdt::buffer_allocator* buffers)
        : objects_(objects), formats_(formats), directory_(std::move(directory)), limits_(limits),
          buffers_(buffers), raw_bytes_(head.raw_bytes), target_(head.id, link_id{}, {}) {}

    void take(const codec::received_frame& frame) {
        switch (frame.kind()) {
        case codec::frame_kind::members: {
            const auto page = codec::decode<codec::members>(frame, limits_);
            content.members.insert(content.members.end(), page.rows.begin(), page.rows.end());
            formats_.restore(page.formats, directory_);
            content.formats = page.formats;
            content.closings = page.closings;
            return;
        }
        case codec::frame_kind::transfer_begin: {
            const auto begin = codec::decode<codec::transfer_begin>(frame, limits_);
            if (has_ended_) {
                content.vectors.blocks = from_wire(begin.has_blocks ? begin.blocks : begin.has);
                return;
            }
            target_.begin(begin);
            content.vectors = target_.vectors();
            total_ = begin.objects;
            // A wrong count must not cost more memory than the snapshot, in which an object has at least 8 bytes.
            objects_.reserve(std::min(total_, raw_bytes_ / 8));
            // A fallback: the exact value is in the snapshot's last frame (`behind`), which may be unreadable.
            content.covered = target_.has();
            content.latest = target_.latest();
            return;
        }
        case codec::frame_kind::transfer_objects: {
            const auto view = codec::transfer_objects_view::read(frame.payload(), limits_);
            for (const codec::entry& each : view.entries()) {
                expect_known(each.type);
            }
            target_.take(view, objects_, changed_);
            break;
        }
        case codec::frame_kind::transfer_part: {
            const auto part = codec::decode<codec::transfer_part>(frame, limits_);
            expect_known(part.part.type);
            target_.take(part, objects_, changed_, buffers_);
            break;
        }
        case codec::frame_kind::transfer_end:
            static_cast<void>(target_.finish(codec::decode<codec::transfer_end>(frame, limits_)));
            has_ended_ = true;
            break;
        case codec::frame_kind::behind:
            content.covered = from_wire(codec::decode<codec::behind>(frame, limits_).has);
            content.is_complete = has_ended_;
            break;
        default:
            throw_error(errc::protocol_violation,
                        "reading a snapshot: expected a frame of a state transfer, found " +
                            std::string(codec::to_string(frame.kind())));
        }
        changed_.clear();
    }

    /// Returns a text such as "3000 of 10000 objects".
    [[nodiscard]] std::string progress() const {
        return fmt::format("{} of {} objects", objects_.size(), total_);
    }

    snapshot_content content;

private:
    /// Throws errc::unknown_type if the type is not registered. Skipping the type is not safe: its objects would be
    /// missing from the next snapshot.
    void expect_known(std::uint64_t type) const {
        if (objects_.types().find(type) == nullptr) {
            throw_error(
                errc::unknown_type,
                fmt::format("reading a snapshot: it contains objects of {}, which this "
                            "program has not registered. Register the type with type_registry::add, even if "
                            "the program no longer opens it, or start with an empty folder",
                            formats_.describe_type(type)));
        }
    }

    object_store& objects_;
    format_catalog& formats_;
    const std::string directory_;
    const codec::limits& limits_;
    crdt::buffer_allocator* buffers_;
    std::uint64_t raw_bytes_;
    transfer_target target_;
    bool has_ended_ = false;
    std::uint64_t total_ = 0;
    std::vector<std::size_t> changed_;
};

} // namespace

net::task<bool> visit_frames(std::string path, snapshot_head head, frame_visitor visit, on_damage reaction) {
    const net::file file = co_await patient::open(std::move(path));
    block_reader items(file, snapshot_head_bytes, snapshot_head_bytes + head.bytes, head.id, reaction);
    bool are_valid = true;
    while (are_valid || reaction == on_damage::skip) {
        const std::span<const std::byte> item = co_await items.next();
        if (item.empty()) {
            break;
        }
        try {
            codec::frame_reader frames(any_limits());
            frames.feed(item, visit);
            are_valid = are_valid && frames.buffered() == 0;
        } catch (const std::system_error& e) {
            if (e.code().category() != codec::category() && e.code() != errc::protocol_violation) {
                throw;
            }
            are_valid = false;
        }
    }
    const bool is_whole = are_valid && items.is_intact();
    co_return is_whole;
}

net::task<snapshot_content> read_snapshot(std::string path, snapshot_head head, object_store& objects,
                                          format_catalog& formats, crdt::buffer_allocator* buffers) {
    const codec::limits limits = any_limits();
    net::loop& here = co_await net::this_loop();
    net::monotonic_time next_report = net::later(here.now(), between_reports);
    snapshot_reader reader(objects, formats, directory_of(path), limits, head, buffers);
    const frame_visitor visit = [&](const codec::received_frame& frame) {
        reader.take(frame);
        objects.pack(here.now());
        if (here.now() >= next_report) {
            next_report = net::later(here.now(), between_reports);
            here.log(net::log_level::info, "replication.durability", "restoring",
                     "restored " + reader.progress());
        }
    };
    co_await visit_frames(std::move(path), head, visit, on_damage::stop);
    co_return std::move(reader.content);
}

} // namespace phoenix::replication
