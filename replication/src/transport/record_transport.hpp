// A transport that sends its data in numbered records with a tag, so that nobody on the path can alter, drop, repeat or
// reorder any of it unnoticed. The records are normally encrypted, too. docs/reference/wire.md specifies them.
//
//   record_transport safe(std::move(connection), keys, {});
//   co_await safe.write(bytes);
//   const auto data = safe.try_read();              // verified; throws session_closed with close_reason::altered
//
// Each write becomes one record, or several if it is large. Use only on the loop's thread.
#pragma once

#include "transport/record_cipher.hpp"
#include "transport/transport.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication {

/// The keys of one connection. They must differ from each other, and from those of every other connection.
struct record_keys {
    digest256 sending{};
    digest256 receiving{};
    /// False if the records are only authenticated.
    bool encrypts = true;
};

class record_transport final : public transport {
public:
    /// The most data in one record.
    static constexpr std::size_t data_bytes_max = 16UL * 1024;
    static constexpr std::size_t header_bytes = record_cipher::header_bytes;
    static constexpr std::size_t overhead_bytes = record_cipher::overhead_bytes;

    /// `arrived` is the rest of the last read from `inner`, and the beginning of the peer's records. If the
    /// constructor throws, `inner` is unchanged.
    record_transport(std::unique_ptr<transport>&& inner, const record_keys& keys,
                     std::span<const std::byte> arrived);

    [[nodiscard]] std::optional<std::span<const std::byte>> try_read() override;

    [[nodiscard]] net::task<> until_readable() override { return inner_->until_readable(); }

    [[nodiscard]] bool try_write(std::span<const std::byte> data) override;

    /// After a write that has failed or was cancelled, nothing more can be written.
    [[nodiscard]] net::task<> write(std::span<const std::byte> data) override;

    [[nodiscard]] net::task<> finish() override { return inner_->finish(); }

    void reset() noexcept override;

    [[nodiscard]] bool is_open() const noexcept override { return inner_->is_open(); }

    [[nodiscard]] std::string peer_address() const override { return inner_->peer_address(); }

    /// Counts only complete records, so that a relay cannot make a silent peer seem alive.
    [[nodiscard]] std::uint64_t received_bytes() const noexcept override { return received_bytes_; }

    [[nodiscard]] std::uint64_t sent_bytes() const noexcept override { return inner_->sent_bytes(); }

    [[nodiscard]] std::size_t queued_bytes() const noexcept override { return inner_->queued_bytes(); }

    [[nodiscard]] transport_progress progress() const noexcept override { return inner_->progress(); }

    [[nodiscard]] link_protection protection() const noexcept override {
        return sending_.encrypts() ? link_protection::encrypted : link_protection::authenticated;
    }

private:
    /// Returns the data of the next record; nothing once `arrived_` is used up.
    [[nodiscard]] std::optional<std::span<const std::byte>> next_record();
    /// Moves bytes from `arrived_` to `buffer_`. Returns true if at least `size` bytes are gathered.
    [[nodiscard]] bool gather(std::size_t size);
    void make_room(std::size_t size);
    /// Returns the size of a whole record, given at least its header. Throws if the header is invalid.
    [[nodiscard]] std::size_t checked_size(std::span<const std::byte> record) const;
    /// Returns the data of a whole record. Throws if its tag is wrong.
    [[nodiscard]] std::span<const std::byte> verified(std::span<const std::byte> record);
    [[nodiscard]] std::span<const std::byte> end_of_input() const;

    /// Writes the record with the number `next_sent_` to the front of `out`, and returns its size.
    [[nodiscard]] std::size_t seal(std::span<const std::byte> data, std::span<std::byte> out);

    record_cipher receiving_;
    record_cipher sending_;
    std::unique_ptr<transport> inner_;

    std::uint64_t next_received_ = 0;
    std::uint64_t received_bytes_;
    /// Owned by `inner_`, and valid until its next read.
    std::span<const std::byte> arrived_;
    /// At most one record: its first `gathered_` bytes while it arrives in pieces, and then its decrypted data.
    std::vector<std::byte> buffer_;
    std::size_t gathered_ = 0;

    /// No two records that `inner_` has accepted have the same number.
    std::uint64_t next_sent_ = 0;
    /// At most one record.
    std::vector<std::byte> small_record_;
    /// True during write(), and for good if a write has failed.
    bool is_within_write_ = false;
};

} // namespace phoenix::replication
