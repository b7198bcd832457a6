// A block: the commands between MULTI and EXEC.
//
//   transaction block;
//   block.add(request);                                // copied
//   block.for_each([&](auto request) { ... });         // at EXEC
//
// Not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

class transaction {
public:
    static constexpr std::size_t default_bytes_max = 16UL * 1024 * 1024;

    explicit transaction(std::size_t bytes_max = default_bytes_max) noexcept : bytes_max_(bytes_max) {}

    /// Copies a request. A block that becomes too large drops all of its requests.
    void add(std::span<const std::string_view> request);

    /// Called when a request of the block was refused. EXEC then refuses the whole block.
    void fail() noexcept { has_failed_ = true; }

    [[nodiscard]] bool has_failed() const noexcept { return has_failed_; }

    [[nodiscard]] bool is_too_large() const noexcept { return bytes_ > bytes_max_; }

    /// The approximate size of the requests that the block holds.
    [[nodiscard]] std::size_t held_bytes() const noexcept { return is_too_large() ? 0 : bytes_; }

    [[nodiscard]] std::size_t size() const noexcept { return counts_.size(); }

    template <class Run>
    void for_each(Run&& run) const {
        std::vector<std::string_view> request;
        std::size_t argument = 0;
        std::size_t at = 0;
        for (const std::uint32_t count : counts_) {
            request.clear();
            for (std::uint32_t i = 0; i < count; ++i) {
                const std::uint32_t size = sizes_[argument++];
                request.push_back(std::string_view(text_).substr(at, size));
                at += size;
            }
            run(std::span<const std::string_view>(request));
        }
    }

private:
    /// The concatenated arguments of all requests, and the size of each argument.
    std::string text_;
    std::vector<std::uint32_t> sizes_;
    /// Number of arguments of each request.
    std::vector<std::uint32_t> counts_;
    std::size_t bytes_ = 0;
    std::size_t bytes_max_;
    bool has_failed_ = false;
};

} // namespace resp
