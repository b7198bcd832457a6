#include <peer/commands/transaction.hpp>

#include <peer/commands/command.hpp>

#include <fmt/format.h>

#include <string>
#include <utility>

namespace resp {

void transaction::add(std::span<const std::string_view> request) {
    // Approximate sizes of the protocol overhead for each request and for each argument.
    constexpr std::size_t request_frame = 4;
    constexpr std::size_t argument_frame = 6;
    bytes_ += request_frame;
    for (const std::string_view each : request) {
        bytes_ += argument_frame + each.size();
    }
    if (is_too_large()) {
        // `text_ = {}` would keep the memory.
        decltype(text_)().swap(text_);
        decltype(sizes_)().swap(sizes_);
        decltype(counts_)().swap(counts_);
        return;
    }
    for (const std::string_view each : request) {
        text_ += each;
        sizes_.push_back(static_cast<std::uint32_t>(each.size()));
    }
    counts_.push_back(static_cast<std::uint32_t>(request.size()));
}

bool transaction::join_placed(std::string_view key) {
    if (keys_ == key_kind::none) {
        placed_key_ = key;
    }
    return join(key_kind::placed) && hash_tag(key) == hash_tag(placed_key_);
}

namespace {

/// A block of this size is sent at once, since several of them could add up to more than an atomic batch holds.
constexpr std::size_t large_block_bytes = 1024UL * 1024;

} // namespace

void run_multi(call& c) {
    if (c.client.block != nullptr) {
        refuse("ERR MULTI calls can not be nested");
    }
    c.client.block = std::make_unique<transaction>(c.owner.options().multi_bytes_max);
    c.reply.ok();
}

void run_discard(call& c) {
    if (c.client.block == nullptr) {
        refuse("ERR DISCARD without MULTI");
    }
    c.client.block = nullptr;
    c.client.watched.clear();
    c.reply.ok();
}

void run_exec(call& c) {
    std::unique_ptr<transaction> block = std::exchange(c.client.block, nullptr);
    if (block == nullptr) {
        refuse("ERR EXEC without MULTI");
    }
    const bool has_watched = !c.client.watched.empty();
    const bool is_consensus =
        block->keys() == key_kind::consensus || (has_watched && block->keys() == key_kind::none);
    const bool is_placed = block->keys() == key_kind::placed && !has_watched;
    if ((is_consensus || is_placed) && !block->has_failed() && !block->is_too_large()) {
        c.client.raft_block = std::move(block);
        c.then.what = is_placed ? outcome::kind::place : outcome::kind::agree;
        return;
    }
    c.client.watched.clear();
    if (block->has_failed()) {
        refuse("EXECABORT Transaction discarded because of previous errors.");
    }
    if (block->is_too_large()) {
        refuse(fmt::format(
            "EXECABORT Transaction discarded because it is larger than {} bytes (--multi-bytes-max)",
            c.owner.options().multi_bytes_max));
    }
    if (has_watched) {
        refuse("EXECABORT Transaction discarded because WATCH works only if all keys of the transaction "
               "are consensus keys");
    }
    if (block->keys() == key_kind::ordinary && c.owner.is_loading()) {
        refuse("EXECABORT Transaction discarded because of: Redis is loading the dataset in memory");
    }
    std::uint64_t bytes = 0;
    block->for_each([&](std::span<const std::string_view> request) {
        bytes += c.owner.estimate_delta(*find_command(request[0]), request);
    });
    c.owner.expect_writable_size(bytes, "EXECABORT");
    c.reply.array(block->size());
    c.client.runs_block = true;
    block->for_each(
        [&](std::span<const std::string_view> request) { c.owner.run_queued(c.client, request, c.reply); });
    c.client.runs_block = false;
    c.keys().keep_together();
    if (block->held_bytes() >= large_block_bytes) {
        static_cast<void>(c.owner.peers().mark());
    }
}

void run_watch(call& c) {
    if (c.client.block != nullptr) {
        refuse("ERR WATCH inside MULTI is not allowed");
    }
    refuse("ERR WATCH is supported only for consensus keys (any peer can write ordinary keys, so "
           "EXEC cannot tell whether those keys have changed): see --consensus-prefix");
}

void run_unwatch(call& c) {
    c.client.watched.clear();
    c.reply.ok();
}

} // namespace resp
