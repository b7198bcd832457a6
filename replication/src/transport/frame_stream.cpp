#include "transport/frame_stream.hpp"

#include "transport/authenticated_transport.hpp"

namespace phoenix::replication {

net::task<std::optional<codec::received_frame>> frame_stream::read() {
    for (;;) {
        if (const auto received = next()) {
            co_return received;
        }
        if (const auto ready = transport_->try_read()) {
            arrived_ = *ready;
        } else {
            arrived_ = co_await transport_->read();
        }
        if (arrived_.empty()) {
            co_return std::nullopt;
        }
    }
}

void frame_stream::authenticate(const record_keys& keys) {
    transport_ =
        std::make_unique<authenticated_transport>(std::move(transport_), keys, std::exchange(arrived_, {}));
}

std::optional<codec::received_frame> frame_stream::next_decompressed() {
    for (;;) {
        if (const auto inner = decompressor_->next()) {
            return inner;
        }
        const auto received = reader_.next(arrived_);
        if (!received || received->kind() != codec::frame_kind::packed) {
            return received;
        }
        decompressor_->unpack(*received);
        decompressed_bytes_ += received->header().raw_length;
    }
}

} // namespace phoenix::replication
