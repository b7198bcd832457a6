#include "services/client/copy_repair.hpp"

#include <phoenix/net/turn_budget.hpp>

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

namespace phoenix::replication {

copy_repair::copy_repair(client_copy& copy, std::span<const std::byte> key, repair_method method,
                         std::vector<std::uint64_t> types, member_calls member)
    : copy_(copy), member_(std::move(member)), index_(copy.objects(), key, method, std::move(types)),
      changes_(copy.objects().changes()) {
    if (const auto& partial = copy.partial()) {
        skip(*partial);
    }
}

void copy_repair::skip(const codec::copy_entry& entry) {
    skipped_.insert(index_.key_hash_of(entry.type, entry.key));
}

net::task<bool> copy_repair::run() {
    co_await until_hashed();
    const codec::state_digest theirs = co_await member_.digest();
    co_await until_hashed();
    if (const state_index::totals ours = index_.summary();
        theirs.scope != ours.scope || theirs.root == ours.root) {
        co_return theirs.scope == ours.scope;
    }

    std::vector<std::uint64_t> differing;
    const std::function<void(field_element)> found = [this, &differing](field_element key_hash) {
        if (!skipped_.contains(key_hash)) {
            differing.push_back(key_hash.value());
        }
    };
    const merkle_call ask = std::bind_front(&copy_repair::ask_for_hashes, this);
    const search_options options{member_.frame_bytes_max};
    const std::function<net::task<>()> pause = std::bind_front(&copy_repair::await_turn, this);
    co_await find_differences(&index_, options, ask, found, pause);

    // This many names, and as many empty copies, fit into the smallest frame.
    constexpr std::size_t names_a_request = 16;
    for (std::span<const std::uint64_t> left = differing; !left.empty();) {
        codec::object_request request;
        std::copy_n(left.begin(), std::min(left.size(), names_a_request), std::back_inserter(request.names));
        downloaded_objects received = co_await download_objects(member_.objects, request);
        for (codec::object_copy& each : received.copies) {
            replace(field_element(left.front()), std::move(each));
            left = left.subspan(1);
        }
        member_.changed();
    }
    co_return true;
}

net::task<> copy_repair::until_hashed() {
    net::loop& here = co_await net::this_loop();
    net::background_slice time(here.background());
    while (!index_.update(time, changes_)) {
        co_await net::next_turn();
    }
}

net::task<> copy_repair::await_turn() {
    co_await net::next_turn();
    co_await until_hashed();
}

net::task<codec::merkle_reply> copy_repair::ask_for_hashes(const codec::merkle_request& request) {
    codec::merkle_reply reply = co_await member_.merkle(request);
    co_await until_hashed();
    co_return reply;
}

void copy_repair::replace(field_element key_hash, codec::object_copy theirs) {
    if (skipped_.contains(key_hash) || index_.value_hash_of(key_hash).value() == theirs.hash) {
        return;
    }
    if (theirs.hash != 0) {
        copy_.store(
            {codec::copy_action::replace, theirs.type, std::move(theirs.key), std::move(theirs.state)});
    } else if (const std::optional<std::size_t> index = index_.find(key_hash)) {
        const stored_object& ours = copy_.objects().at(*index);
        copy_.store({codec::copy_action::erase, ours.type().id(), std::string(ours.key())});
    }
    ++replaced_;
}

} // namespace phoenix::replication
