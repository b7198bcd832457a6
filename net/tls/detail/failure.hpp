// Translates OpenSSL's errors into those of error.hpp.
#pragma once

#include <phoenix/net/tls/detail/openssl.hpp>

#include <system_error>

namespace phoenix::net::detail {

/// Returns the error of a peer's certificate that has failed the verification.
[[nodiscard]] std::system_error certificate_failure(long result, const X509& refused);

/// Returns the error that this thread's queue describes, and empties the queue.
[[nodiscard]] std::system_error protocol_failure(bool is_established);

} // namespace phoenix::net::detail
