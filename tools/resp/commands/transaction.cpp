#include <resp/commands/transaction.hpp>

#include <resp/commands/command.hpp>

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
    c.reply.ok();
}

void run_exec(call& c) {
    std::unique_ptr<transaction> block = std::exchange(c.client.block, nullptr);
    if (block == nullptr) {
        refuse("ERR EXEC without MULTI");
    }
    if (block->has_failed()) {
        refuse("EXECABORT Transaction discarded because of previous errors.");
    }
    if (block->is_too_large()) {
        refuse(fmt::format(
            "EXECABORT Transaction discarded because it is larger than {} bytes (--multi-bytes-max)",
            c.owner.options().multi_bytes_max));
    }
    std::uint64_t bytes = 0;
    block->for_each([&](std::span<const std::string_view> request) {
        const command& what = *find_command(request[0]);
        if (c.owner.is_loading() && !what.has(command_flag::loading)) {
            refuse("EXECABORT Transaction discarded because of: Redis is loading the dataset in memory");
        }
        if (what.uses_all_keys()) {
            // The first consensus key may have arrived since the request was queued.
            expect_only_ordinary_keys(c.owner, what, request);
        }
        bytes += c.owner.estimate_delta(what, request);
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

} // namespace resp
