#include <peer/commands/transaction.hpp>

namespace resp {

void transaction::add(std::span<const std::string_view> request) {
    // Approximate sizes of the protocol overhead for each request and for each argument.
    constexpr std::size_t request_frame = 4;
    constexpr std::size_t argument_frame = 6;
    bytes_ += request_frame;
    for (const std::string_view each : request) {
        bytes_ += argument_frame + each.size();
    }
    if (is_too_large()) {
        // `text_ = {}` would keep the memory.
        decltype(text_)().swap(text_);
        decltype(sizes_)().swap(sizes_);
        decltype(counts_)().swap(counts_);
        return;
    }
    for (const std::string_view each : request) {
        text_ += each;
        sizes_.push_back(static_cast<std::uint32_t>(each.size()));
    }
    counts_.push_back(static_cast<std::uint32_t>(request.size()));
}

} // namespace resp
