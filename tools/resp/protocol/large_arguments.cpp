#include <resp/protocol/large_arguments.hpp>

#include <algorithm>
#include <utility>

namespace resp {

void large_arguments::begin(std::size_t index, std::size_t size) {
    builder_ = crdt::buffer_builder(size, buffers_);
    arriving_.push_back({index, {}});
}

std::size_t large_arguments::take(std::string_view bytes) {
    const std::string_view taken = bytes.substr(0, builder_.missing());
    builder_.append(std::as_bytes(std::span(taken)));
    bytes_ += taken.size();
    if (builder_.missing() == 0) {
        arriving_.back().bytes = builder_.finish();
    }
    return taken.size();
}

void large_arguments::complete(std::span<std::string_view> arguments) {
    complete_ = std::exchange(arriving_, {});
    bytes_ = 0;
    for (const argument& each : complete_) {
        arguments[each.index] = each.bytes.text();
    }
}

const crdt::shared_bytes* large_arguments::find(std::string_view argument) const noexcept {
    const auto found = std::ranges::find(complete_, argument.data(),
                                         [](const auto& each) { return each.bytes.text().data(); });
    return found != complete_.end() ? &found->bytes : nullptr;
}

} // namespace resp
