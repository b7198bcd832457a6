#include "buggy_proxy.hpp"

#include <phoenix/codec/detail/compact_ack.hpp>
#include <phoenix/codec/detail/frame_compression.hpp>
#include <phoenix/codec/detail/frame_reader.hpp>
#include <phoenix/codec/detail/generated/raft.hpp>
#include <phoenix/codec/detail/generated/rpc.hpp>
#include <phoenix/codec/detail/keyspace_messages.hpp>
#include <phoenix/codec/detail/reflection.hpp>
#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/net/connect.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/options.hpp>

#include "transport/mac.hpp"
#include "transport/relay.hpp"
#include "transport/socket_transport.hpp"

#include <array>
#include <cstring>
#include <memory>
#include <utility>
#include <vector>

namespace phoenix::simulation {

namespace {

class buggy_connection {
public:
    buggy_connection(const proxy_route& route, frame_bugs& bugs)
        : route_(route), bugs_(bugs), expands_acks_(bugs.random(4) != 0) {}

    [[nodiscard]] static net::task<> run(net::stream dialer, const proxy_route* route, frame_bugs* bugs) {
        net::stream acceptor = co_await net::connect(route->target);
        buggy_connection self(*route, *bugs);
        const std::string opening = co_await replication::peek_opening(&dialer);
        self.is_spliced_ = opening.starts_with(replication::relay_opening);
        const bool is_incoming = !route->is_outgoing;
        co_await net::when_any(self.forward(&dialer, &acceptor, route->is_outgoing),
                               self.forward(&acceptor, &dialer, is_incoming));
    }

private:
    using kind = codec::frame_kind;

    [[nodiscard]] net::task<> forward(net::stream* from, net::stream* to, bool is_buggy) {
        codec::frame_reader reader(codec::limits{});
        for (;;) {
            const std::span<const std::byte> arrived = co_await from->read_some();
            if (arrived.empty()) {
                co_return;
            }
            std::vector<std::byte> out;
            try {
                out = is_spliced_ ? std::vector(arrived.begin(), arrived.end())
                                  : convert(reader, arrived, is_buggy);
            } catch (const std::exception& e) {
                route_.blame(std::string("the proxy of the buggy member has failed: ") + e.what());
                throw;
            }
            co_await to->write(out);
        }
    }

    [[nodiscard]] std::vector<std::byte> convert(codec::frame_reader& reader, std::span<const std::byte> data,
                                                 bool is_buggy) {
        std::vector<std::byte> out;
        const auto append = [&](const codec::frame& each) {
            out.insert(out.end(), each.bytes().begin(), each.bytes().end());
        };
        reader.feed(data, [&](const codec::received_frame& each) {
            if (!is_buggy && each.kind() == kind::transfer_end && bugs_.random(2) == 0) {
                return; // the node then cancels the transfer
            }
            if (is_buggy && each.kind() == kind::raft_steps && bugs_.random(64) == 0) {
                append(maybe_alter(search_for_leader(each)));
            }
            if (!is_buggy) {
                append(incoming(each.share()));
            } else if (each.kind() == kind::fragment) {
                fragments_.feed(
                    codec::decode<codec::fragment>(each.payload(), {}).data,
                    [&](const codec::received_frame& whole) { append(outgoing(expanded(whole))); });
            } else if (each.kind() != kind::packed) {
                append(outgoing(expanded(each)));
            } else {
                decompressor_.unpack(each);
                while (const auto inner = decompressor_.next()) {
                    append(outgoing(expanded(*inner)));
                }
            }
        });
        return out;
    }

    /// Returns the question of a member without a leader. Thanks to relays, the node itself rarely has to ask.
    [[nodiscard]] static codec::frame search_for_leader(const codec::received_frame& steps) {
        const codec::raft_step step = codec::decode<codec::raft_steps>(steps, {}).steps.front();
        return codec::encode(
            codec::raft_survey{.group = step.group, .disk = step.from_disk, .cluster_id = step.cluster_id});
    }

    [[nodiscard]] codec::frame incoming(const codec::frame& frame) {
        if (frame.kind() == kind::hello) {
            peer_hello_ = frame;
        }
        if (frame.kind() == kind::welcome) {
            return without_move(frame);
        }
        return frame.kind() == kind::proof ? proof(!route_.is_outgoing, true_hello_) : frame;
    }

    /// The proxy could not follow compressed frames from the middle of a session.
    [[nodiscard]] static codec::frame without_move(const codec::frame& frame) {
        auto message = codec::decode<codec::welcome>(frame, {});
        message.moved_session = 0;
        return codec::encode(message);
    }

    [[nodiscard]] codec::frame outgoing(const codec::frame& frame) {
        switch (frame.kind()) {
        case kind::hello:
            true_hello_ = frame;
            return sent_hello_ = maybe_alter(frame);
        case kind::proof:
            return maybe_alter(proof(route_.is_outgoing, sent_hello_));
        case kind::welcome:
            return maybe_alter(without_move(frame));
        case kind::keyspace_frames:
            return alter_envelope(frame);
        case kind::batch:
        case kind::transfer_objects:
            // Few frames are so large that the node itself sends fragments.
            return bugs_.strikes(kind::fragment) ? bugs_.alter(codec::encode(codec::fragment{frame.bytes()}))
                                                 : maybe_pack(frame);
        default:
            return maybe_alter(frame);
        }
    }

    [[nodiscard]] codec::frame maybe_alter(codec::frame frame) {
        if (frame.kind() == kind::rpc_request) {
            frame = with_altered_body<codec::rpc_request>(frame);
        } else if (frame.kind() == kind::rpc_reply) {
            frame = with_altered_body<codec::rpc_reply>(frame);
        }
        return bugs_.strikes(frame.kind()) ? bugs_.alter(frame) : frame;
    }

    template <class Message>
    [[nodiscard]] codec::frame with_altered_body(const codec::frame& frame) {
        auto message = codec::decode<Message>(frame, {});
        const std::string table(
            codec::body_table(frame.kind(), codec::reflect(to_string(frame.kind()), frame.payload())));
        if (!message.body.empty() && bugs_.strikes(table)) {
            message.body = bugs_.alter(table, message.body);
        }
        return codec::encode(message, {}, frame.on());
    }

    /// Nodes send most acks in their compact form, whose fields no schema describes.
    [[nodiscard]] codec::frame expanded(const codec::received_frame& frame) {
        const bool is_wanted = expands_acks_ && frame.kind() == kind::compact_ack;
        return is_wanted ? codec::encode(expander_.expand(frame.payload(), {})) : frame.share();
    }

    [[nodiscard]] codec::frame alter_envelope(const codec::frame& frame) {
        std::vector<codec::addressed_frame> inner;
        for (const codec::channel_frames& part : codec::read_envelope(frame.payload())) {
            codec::frame_reader(codec::limits{}).feed(part.frames, [&](const codec::received_frame& each) {
                inner.push_back({part.address, each.share()});
            });
        }
        auto& [address, chosen] = inner[bugs_.random(inner.size())];
        // Most envelopes pass unchanged, so that they do not use up the bugs of the frames inside.
        if (bugs_.random(4) == 0) {
            chosen = maybe_alter(chosen);
        } else if (bugs_.strikes(frame.kind())) {
            const std::array fields{&address.keyspace, &address.shard, &address.sender_offer,
                                    &address.receiver_offer};
            std::uint64_t& field = *fields[bugs_.random(fields.size())];
            field = bugs_.alter(frame.kind(), "address", field, sizeof field);
        }
        return codec::encode_envelopes(inner, SIZE_MAX).front();
    }

    [[nodiscard]] codec::frame maybe_pack(const codec::frame& frame) {
        const codec::frame inner = codec::compressible(frame);
        if (inner.kind() != frame.kind() && bugs_.strikes(inner.kind())) {
            return pack(bugs_.alter(inner));
        }
        if (!bugs_.strikes(kind::packed)) {
            return maybe_alter(frame);
        }
        const codec::frame packed = pack(inner);
        const codec::frame_header header = packed.header();
        const std::shared_ptr<std::uint64_t[]> words(new std::uint64_t[packed.bytes().size() / 8]);
        std::memcpy(words.get(), packed.bytes().data(), packed.bytes().size());
        const std::uint64_t raw_length =
            bugs_.alter(kind::packed, "raw_length", header.raw_length, sizeof header.raw_length);
        return codec::frame::seal_packed(words, header.compression, header.length,
                                         static_cast<std::uint32_t>(raw_length));
    }

    [[nodiscard]] codec::frame pack(const codec::frame& frame) {
        if (compressor_ == nullptr) {
            compressor_ = codec::make_compressor(codec::compression::zlib, codec::compression_window_min);
        }
        return codec::pack(*compressor_, codec::compression::zlib, frame.bytes());
    }

    /// Returns a proof for the side that takes `own_hello` for the hello of the buggy node.
    [[nodiscard]] codec::frame proof(bool is_of_dialer, const codec::frame& own_hello) const {
        using namespace std::string_view_literals;
        const replication::digest256 hellos = replication::sha256(
            {replication::sha256({(route_.is_outgoing ? own_hello : peer_hello_).payload()}),
             replication::sha256({(route_.is_outgoing ? peer_hello_ : own_hello).payload()})});
        return codec::encode(codec::proof{replication::hmac_sha256(
            route_.secret, is_of_dialer ? "phoenix dialer\0"sv : "phoenix acceptor\0"sv, hellos)});
    }

    const proxy_route& route_;
    frame_bugs& bugs_;
    const bool expands_acks_;
    /// True for a connection to a relay, whose bytes pass unchanged.
    bool is_spliced_ = false;
    codec::frame true_hello_;
    codec::frame sent_hello_;
    codec::frame peer_hello_;
    codec::ack_expander expander_;
    codec::frame_reader fragments_{codec::limits{}};
    codec::frame_decompressor decompressor_{{}, replication::session_tuning().compression_window_bytes};
    std::unique_ptr<codec::compressor> compressor_;
};

} // namespace

net::task<> run_buggy_proxy(proxy_route route, frame_bugs* bugs) {
    net::loop& here = co_await net::this_loop();
    net::listener door(here, net::endpoint::any_v4(route.port));
    const auto handler = [&route, bugs](net::stream dialer) {
        return buggy_connection::run(std::move(dialer), &route, bugs);
    };
    co_await net::serve(door, handler);
}

} // namespace phoenix::simulation
