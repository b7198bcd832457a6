// The large arguments of requests. Each is collected in a buffer of its own, which the stored value can then share.
//
//   large.begin(index, size);                       // the argument with this index is incomplete
//   bytes.remove_prefix(large.take(bytes));         // for each read
//   large.complete(arguments);                      // the request is complete
//   const crdt::shared_bytes* owner = large.find(arguments[index]);
//
// Not thread-safe.
#pragma once

#include <phoenix/replication/unstable.hpp>

#include <cstddef>
#include <span>
#include <string_view>
#include <vector>

namespace resp {

namespace crdt = phoenix::crdt;

class large_arguments {
public:
    /// `buffers` may be null (crdt::buffer_builder).
    explicit large_arguments(crdt::buffer_allocator* buffers) noexcept : buffers_(buffers) {}

    [[nodiscard]] crdt::buffer_allocator* buffers() const noexcept { return buffers_; }

    /// Begins an argument of the request in progress. Precondition: not is_receiving().
    void begin(std::size_t index, std::size_t size);

    [[nodiscard]] bool is_receiving() const noexcept { return builder_.is_active(); }

    /// Copies bytes up to the end of the argument, and returns their number. Precondition: is_receiving().
    [[nodiscard]] std::size_t take(std::string_view bytes);

    /// The number of bytes that were taken for the request in progress.
    [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

    /// The number of bytes that the argument in progress still lacks.
    [[nodiscard]] std::size_t missing() const noexcept { return builder_.missing(); }

    /// The full size of the argument in progress; 0 if there is none.
    [[nodiscard]] std::size_t announced() const noexcept { return builder_.bytes().size() + missing(); }

    /// Ends the request in progress, and stores views of its large arguments in `arguments`.
    void complete(std::span<std::string_view> arguments);

    /// Returns the buffer of an argument of the complete request; null if the argument has none.
    [[nodiscard]] const crdt::shared_bytes* find(std::string_view argument) const noexcept;

    /// Drops the arguments of the complete request.
    void release() noexcept { complete_.clear(); }

private:
    struct argument {
        std::size_t index;
        crdt::shared_bytes bytes;
    };

    std::size_t bytes_ = 0;
    std::vector<argument> complete_;
    /// The arguments of the request in progress. The bytes of the last one are in `builder_` while that is active.
    std::vector<argument> arriving_;
    crdt::buffer_builder builder_;
    crdt::buffer_allocator* buffers_;
};

} // namespace resp
