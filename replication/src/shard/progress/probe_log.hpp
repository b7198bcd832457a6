// Lets a node find out whether the acks of a linked node are up to date. A probe is just a number in an ack.
// The other node echoes this number once it has reported all batches that it had when the probe arrived.
//
//   const std::uint64_t number = probes.ask();          // goes out with the next ack
//   if (probes.is_answered(number)) { ... }
//
// Not thread-safe.
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/replication/error.hpp>

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>

namespace phoenix::replication {

class probe_log {
public:
    /// Adds a probe to the next ack, and returns its number.
    std::uint64_t ask() noexcept { return ++last_; }

    [[nodiscard]] bool is_answered(std::uint64_t probe) const noexcept { return answered_ >= probe; }

    [[nodiscard]] bool has_asked() const noexcept { return last_ > 0; }

    [[nodiscard]] bool awaits_answer() const noexcept { return answered_ < last_; }

    /// True if the peer has answered any probe, and so has received an ack.
    [[nodiscard]] bool has_answer() const noexcept { return answered_ > 0; }

    /// True if a probe waits for the next ack.
    [[nodiscard]] bool has_unsent() const noexcept { return sent_ != last_; }

    /// Returns the probe to send with an ack; 0 if there is none.
    [[nodiscard]] std::uint64_t take_probe() noexcept {
        return std::exchange(sent_, last_) != last_ ? last_ : 0;
    }

    /// Throws errc::protocol_violation if `probe` was never sent.
    void check_answer(std::uint64_t probe) const {
        if (probe > sent_) {
            throw_error(errc::protocol_violation,
                        "expected the number of an answered question to be at most " + std::to_string(sent_) +
                            ", found " + std::to_string(probe));
        }
    }

    /// Records an answer that check_answer() has accepted; 0 for none. Returns true if it was new.
    bool receive_answer(std::uint64_t probe) noexcept {
        PHOENIX_ASSERT(probe <= sent_, "an answer follows its question", probe, sent_);
        const bool is_new = probe > answered_;
        answered_ = std::max(answered_, probe);
        return is_new;
    }

    /// Records a probe of the peer; 0 for none.
    void receive_probe(std::uint64_t probe) noexcept { unanswered_ = probe != 0 ? probe : unanswered_; }

    /// True if the peer waits for an answer.
    [[nodiscard]] bool has_unanswered() const noexcept { return unanswered_ != 0; }

    /// Returns the peer's probe to answer with an ack; 0 if there is none.
    [[nodiscard]] std::uint64_t take_unanswered() noexcept { return std::exchange(unanswered_, 0); }

private:
    std::uint64_t last_ = 0;
    std::uint64_t sent_ = 0;
    std::uint64_t answered_ = 0;
    std::uint64_t unanswered_ = 0;
};

} // namespace phoenix::replication
