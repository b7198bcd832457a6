#include "hostile_relay.hpp"

#include <phoenix/codec/crc32c.hpp>
#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/net/connect.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>

#include <algorithm>
#include <cstring>
#include <system_error>

namespace phoenix::simulation {

namespace {

constexpr std::size_t recorded_max = 32;
constexpr std::size_t word_bytes_max = 32;

[[nodiscard]] std::uint32_t checksum_of(std::span<const std::byte> frame, const codec::frame_header& header) {
    return codec::crc32c(frame.first(codec::frame_header::size + header.length).subspan(sizeof header.crc));
}

/// Returns the positions of the whole frames in `data`, wherever they begin.
[[nodiscard]] std::vector<std::size_t> find_frames(std::span<const std::byte> data) {
    std::vector<std::size_t> found;
    for (std::size_t at = 0; at + codec::frame_header::size < data.size(); ++at) {
        const auto header = codec::frame_header::read(&data[at]);
        if (header.length > 0 && codec::frame_bytes(header.length) <= data.size() - at &&
            header.crc == checksum_of(data.subspan(at), header)) {
            found.push_back(at);
        }
    }
    return found;
}

/// Removes the features from a hello at the beginning of `data`. Returns false if there is none.
[[nodiscard]] bool strip_features(std::vector<std::byte>& data) {
    const std::vector<std::size_t> frames = find_frames(data);
    if (frames.empty() || frames[0] != 0 ||
        codec::frame_header::read(data.data()).kind != codec::frame_kind::hello) {
        return false;
    }
    const codec::frame whole = codec::frame::copy_of(
        std::span(data).first(codec::frame_bytes(codec::frame_header::read(data.data()).length)));
    auto hello = codec::decode<codec::hello>(whole.payload(), {});
    hello.features = 0;
    const codec::frame stripped = codec::encode(hello);
    data.erase(data.begin(), data.begin() + static_cast<std::ptrdiff_t>(whole.bytes().size()));
    data.insert(data.begin(), stripped.bytes().begin(), stripped.bytes().end());
    return true;
}

} // namespace

hostile_relay::hostile_relay(std::uint64_t seed, std::size_t nodes, std::vector<std::string> words,
                             bool is_hostile)
    : random_(seed, "relay"), nodes_(nodes), words_(std::move(words)), is_hostile_(is_hostile),
      seen_(words_.size()) {}

net::task<> hostile_relay::run(net::sim::node& self, const net::sim::world& world) {
    machine_ = &self;
    world_ = &world;
    co_await net::with_scope(&hostile_relay::serve_all, this);
}

net::task<> hostile_relay::serve_all(net::scope& children, hostile_relay* self) {
    for (std::size_t target = 1; target <= self->nodes_; ++target) {
        children.spawn(self->serve(target));
    }
    co_await children.join();
}

net::task<> hostile_relay::serve(std::size_t target) {
    net::listener door(machine_->here(), net::endpoint::any_v4(static_cast<std::uint16_t>(7000 + target)));
    const auto handler = [this, target](net::stream dialer) {
        return connect(std::move(dialer), target);
    };
    co_await net::serve(door, handler);
}

net::task<> hostile_relay::connect(net::stream dialer, std::size_t target) {
    const net::endpoint address = net::endpoint::parse("10.0.0." + std::to_string(target) + ":7000");
    net::stream acceptor = co_await net::connect(address);
    flow there;
    flow home;
    there.back = &home;
    there.patience = draw_patience();
    home.back = &there;
    home.patience = draw_patience();
    co_await net::when_any(forward(&dialer, &acceptor, &there), forward(&acceptor, &dialer, &home));
}

net::task<> hostile_relay::forward(net::stream* from, net::stream* to, flow* state) {
    for (;;) {
        const std::span<const std::byte> arrived = co_await from->read_some();
        if (arrived.empty()) {
            co_return;
        }
        bytes data(arrived.begin(), arrived.end());
        eavesdrop(*state, data);
        const bytes fenced = std::exchange(state->held, {});
        if (is_hostile_ && !world_->is_calm() && state->patience-- == 0) {
            ++attacks_;
            machine_->note(attack(*state, data));
            state->patience = draw_patience();
        }
        state->last.assign(arrived.begin(), arrived.end());
        if (recorded_.size() < recorded_max) {
            recorded_.push_back(state->last);
        } else if (random_.below(4) == 0) {
            recorded_[random_.below(recorded_max)] = state->last;
        }
        data.insert(data.end(), fenced.begin(), fenced.end());
        co_await to->write(data);
    }
}

std::uint64_t hostile_relay::draw_patience() {
    // The first reads are those of the handshake.
    return random_.below(5) == 0 ? random_.below(4) : random_.below(150);
}

void hostile_relay::eavesdrop(flow& state, std::span<const std::byte> data) {
    state.tail.append(reinterpret_cast<const char*>(data.data()), data.size());
    for (std::size_t word = 0; word < words_.size(); ++word) {
        seen_[word] = seen_[word] || state.tail.contains(words_[word]);
    }
    state.tail.erase(0, state.tail.size() - std::min(state.tail.size(), word_bytes_max));
}

std::string_view hostile_relay::attack(flow& state, bytes& data) {
    // A whole read usually consists of whole frames or records, and so is harder to tell from genuine traffic.
    const bool is_whole = random_.below(2) == 0;
    const std::size_t from = is_whole ? 0 : random_.below(data.size());
    const std::size_t size = is_whole ? data.size() : random_.between(1, data.size() - from);
    const auto first = data.begin() + static_cast<std::ptrdiff_t>(from);
    const auto last = first + static_cast<std::ptrdiff_t>(size);
    const auto insert = [&](const bytes& added) {
        data.insert(first, added.begin(), added.end());
    };
    switch (random_.below(11)) {
    case 0:
        data.erase(first, last);
        return "drops bytes";
    case 1:
        insert(bytes(first, last));
        return "repeats bytes";
    case 2:
        insert(state.last);
        return "repeats the previous read";
    case 3:
        state.held.assign(first, last);
        data.erase(first, last);
        return "reorders bytes";
    case 4: {
        bytes noise(random_.between(1, 64));
        std::ranges::generate(noise, [this] { return static_cast<std::byte>(random_.next()); });
        insert(noise);
        return "injects noise";
    }
    case 5:
        insert(state.back->last);
        return "injects bytes of the other direction";
    case 6:
        insert(recorded_.empty() ? bytes() : recorded_[random_.below(recorded_.size())]);
        return "injects recorded bytes of any connection";
    case 7:
        break;
    default:
        if (strip_features(data)) {
            return "strips the features from a hello";
        }
        if (forge_frame(data)) {
            return "changes a frame, and repairs its checksum";
        }
    }
    const std::size_t flipped = random_.below(data.size());
    data[flipped] ^= std::byte{1} << random_.below(8);
    return "flips a bit";
}

bool hostile_relay::forge_frame(bytes& data) {
    const std::vector<std::size_t> frames = find_frames(data);
    if (frames.empty()) {
        return false;
    }
    const std::span<std::byte> frame = std::span(data).subspan(frames[random_.below(frames.size())]);
    auto header = codec::frame_header::read(frame.data());
    const std::size_t changed = codec::frame_header::size + random_.below(header.length);
    frame[changed] ^= std::byte{1} << random_.below(8);
    header.crc = checksum_of(frame, header);
    header.write(frame.data());
    return true;
}

} // namespace phoenix::simulation
