// The read_exactly() of all streams.
#pragma once

#include <phoenix/net/error.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/task.hpp>

#include <fmt/format.h>

#include <cstddef>
#include <span>

namespace phoenix::net::detail {

/// `read(rest)` starts a read into `rest`. After a failure, `put_back(data)` gets the data that was read so far.
template <class Read, class PutBack>
task<> read_exactly(std::span<std::byte> out, Read read, PutBack put_back) {
    for (std::size_t filled = 0; filled < out.size();) {
        const std::span<std::byte> rest = out.subspan(filled);
        const auto taken = co_await as_result(read(rest));
        if (taken && *taken > 0) {
            filled += *taken;
            continue;
        }
        if (filled > 0) {
            put_back(out.first(filled));
        }
        const failure reason =
            taken ? failure(errc::end_of_stream, fmt::format("expected {} more bytes", rest.size()))
                  : failure_of(taken);
        co_return co_await fail_with(reason);
    }
}

} // namespace phoenix::net::detail
