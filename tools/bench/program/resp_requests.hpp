// The requests of the workload `resp`. Each is encoded once, and its numbers and values are overwritten for each use.
//
//   request_text request("GET __key__", 0);
//   request.write(request.keys.front(), 17);             // GET phoenix-bench:000000000017
#pragma once

#include <bench/program/exchange.hpp>
#include <bench/runner/plan.hpp>
#include <bench/workloads/random_values.hpp>
#include <resp/client/client.hpp>

#include <cstddef>
#include <cstdint>
#include <random>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::bench {

/// The prefix of the keys that are substituted for `__key__` in a command.
inline constexpr std::string_view redis_key_prefix = "phoenix-bench:";

/// An encoded request. The numbers in it have 12 digits, so write() can overwrite them in place.
struct request_text {
    /// `command` is a text such as "SET __key__ __data__". An argument with spaces is written in double quotes.
    /// `__data__` becomes a value of `data_bytes` bytes. Throws std::runtime_error if the text is empty, if a quote is
    /// not closed, or if `__key__` is only a part of an argument.
    request_text(const std::string& command, std::uint64_t data_bytes);

    void write(std::size_t position, std::uint64_t number) noexcept;

    /// Overwrites each value with new random bytes.
    void renew_values(random_values& source) noexcept;

    std::string bytes;
    /// Positions in `bytes` of the key numbers, one for each `__key__`.
    std::vector<std::size_t> keys;
    /// Positions of the numbers that replace `__rand_int__`.
    std::vector<std::size_t> numbers;
    /// Positions of the values that replace `__data__`.
    std::vector<std::size_t> values;
    std::size_t value_bytes;
};

/// The requests of one connection, which cycle through the commands of the plan.
class redis_requests final : public requests {
public:
    /// Each connection needs a different `seed`.
    redis_requests(const plan& wanted, std::uint64_t seed);

    [[nodiscard]] std::span<const std::byte> next() override;

    [[nodiscard]] std::uint64_t count_replies(std::span<const std::byte> received) override {
        return replies_.count(received);
    }

private:
    std::mt19937 random_;
    random_values values_;
    std::uniform_int_distribution<std::uint64_t> any_number_;
    std::vector<request_text> commands_;
    std::size_t turn_ = 0;
    /// Key numbers, drawn again after each cycle through the commands. The n-th `__key__` of each command gets the n-th
    /// number, so a GET reads the value that the preceding SET wrote.
    std::vector<std::uint64_t> keys_;
    resp_client::reply_parser replies_;
};

} // namespace phoenix::bench
