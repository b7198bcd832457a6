// Two in-memory transports that are connected to each other.
//
//   auto [near, far] = memory_transport::connect(64 * 1024);
//   co_await near->write(bytes);
//   const auto data = far->try_read();
#pragma once

#include <phoenix/net/error.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/task.hpp>

#include "transport/transport.hpp"

#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::testing {

class memory_transport final : public transport {
    struct pipe {
        explicit pipe(std::size_t size) : capacity(size) {}

        void notify() noexcept {
            changed.set();
            changed.reset();
        }

        const std::size_t capacity;
        std::vector<std::byte> data;
        net::event changed;
        bool has_writer = true;
        bool has_reader = true;
        bool was_reset = false;
    };

public:
    memory_transport(std::shared_ptr<pipe> in, std::shared_ptr<pipe> out) noexcept
        : in_(std::move(in)), out_(std::move(out)) {}

    ~memory_transport() override { close(false); }

    /// Returns two connected transports. Each direction holds up to `capacity` unread bytes, or a single larger write.
    [[nodiscard]] static std::pair<std::unique_ptr<transport>, std::unique_ptr<transport>>
    connect(std::size_t capacity) {
        const auto one_way = std::make_shared<pipe>(capacity);
        const auto other_way = std::make_shared<pipe>(capacity);
        return {std::make_unique<memory_transport>(one_way, other_way),
                std::make_unique<memory_transport>(other_way, one_way)};
    }

    [[nodiscard]] std::optional<std::span<const std::byte>> try_read() override {
        if (!is_open_) {
            net::throw_error(net::errc::closed, "read");
        }
        if (in_->was_reset) {
            net::throw_error(net::make_error(ECONNRESET), "read");
        }
        if (in_->data.empty() && in_->has_writer) {
            return std::nullopt;
        }
        lent_ = std::exchange(in_->data, {});
        received_bytes_ += lent_.size();
        in_->notify();
        return lent_;
    }

    [[nodiscard]] net::task<> until_readable() override { co_await in_->changed.wait(); }

    [[nodiscard]] bool try_write(std::span<const std::byte> data) override {
        const bool fits = out_->data.empty() || out_->data.size() + data.size() <= out_->capacity;
        if (!is_open_ || !out_->has_reader || !fits) {
            return false;
        }
        out_->data.insert(out_->data.end(), data.begin(), data.end());
        sent_bytes_ += data.size();
        out_->notify();
        return true;
    }

    [[nodiscard]] net::task<> write(std::span<const std::byte> data) override {
        while (!try_write(data)) {
            check_reader("write");
            co_await out_->changed.wait();
        }
    }

    [[nodiscard]] net::task<> finish() override {
        while (!out_->data.empty()) {
            check_reader("finish");
            co_await out_->changed.wait();
        }
    }

    void reset() noexcept override { close(true); }

    [[nodiscard]] bool is_open() const noexcept override { return is_open_; }

    [[nodiscard]] std::string peer_address() const override { return "memory"; }

    [[nodiscard]] std::uint64_t received_bytes() const noexcept override { return received_bytes_; }

    [[nodiscard]] std::uint64_t sent_bytes() const noexcept override { return sent_bytes_; }

    [[nodiscard]] std::size_t queued_bytes() const noexcept override { return 0; }

private:
    void check_reader(const char* operation) const {
        if (!is_open_) {
            net::throw_error(net::errc::closed, operation);
        }
        if (!out_->has_reader) {
            net::throw_error(net::make_error(ECONNRESET), operation);
        }
    }

    void close(bool reset) noexcept {
        if (std::exchange(is_open_, false)) {
            out_->has_writer = false;
            out_->was_reset = reset;
            in_->has_reader = false;
            out_->notify();
            in_->notify();
        }
    }

    std::shared_ptr<pipe> in_;
    std::shared_ptr<pipe> out_;
    std::vector<std::byte> lent_;
    bool is_open_ = true;
    std::uint64_t received_bytes_ = 0;
    std::uint64_t sent_bytes_ = 0;
};

} // namespace phoenix::replication::testing
