// The frames of a large batch, as the payload of a record in the journal.
#pragma once

#include <phoenix/codec/frame.hpp>
#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/shard/delta/large_batch.hpp>
#include <phoenix/replication/storage/large_payload.hpp>

#include <cstddef>
#include <memory>
#include <span>
#include <utility>

namespace phoenix::replication {

class batch_payload final : public large_payload {
public:
    explicit batch_payload(std::shared_ptr<large_batch> batch) noexcept
        : batch_(std::move(batch)), frames_(batch_) {}

    [[nodiscard]] std::size_t size() const noexcept override { return batch_->bytes(); }

    [[nodiscard]] std::span<const std::byte> next() override {
        current_ = frames_.is_done() ? codec::frame() : frames_.next();
        if (batch_->is_damaged()) {
            throw_error(errc::not_durable,
                        "the memory of a batch has changed by itself. Check the memory of this machine");
        }
        return current_.bytes();
    }

    void rewind() override { frames_ = large_batch::reader(batch_); }

private:
    std::shared_ptr<large_batch> batch_;
    large_batch::reader frames_;
    codec::frame current_;
};

} // namespace phoenix::replication
