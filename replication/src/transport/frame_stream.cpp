#include "transport/frame_stream.hpp"

#include "transport/record_transport.hpp"

namespace phoenix::replication {

std::optional<codec::received_frame> frame_stream::try_read() {
    for (;;) {
        if (decompressor_ != nullptr) {
            if (const auto inner = decompressor_->next()) {
                return inner;
            }
        }
        if (const auto received = reader_.next(arrived_)) {
            if (received->kind() != codec::frame_kind::packed || decompressor_ == nullptr) {
                return received;
            }
            decompressor_->unpack(*received);
            decompressed_bytes_ += received->header().raw_length;
            continue;
        }
        const std::optional<std::span<const std::byte>> data = transport_->try_read();
        if (!data || data->empty()) {
            has_ended_ = data.has_value();
            return std::nullopt;
        }
        arrived_ = *data;
    }
}

net::task<std::optional<codec::received_frame>> frame_stream::read() {
    for (;;) {
        if (const auto received = try_read(); received || has_ended_) {
            co_return received;
        }
        co_await transport_->until_readable();
    }
}

void frame_stream::begin_records(const record_keys& keys) {
    replace(std::make_unique<record_transport>(std::move(transport_), keys, std::exchange(arrived_, {})));
}

void frame_stream::replace(std::unique_ptr<transport> connection) noexcept {
    transport_ = std::move(connection);
    if (const link_protection protection = transport_->protection();
        protection == link_protection::encrypted || protection == link_protection::tls) {
        reader_.ignore_checksums();
    }
}

} // namespace phoenix::replication
