// Keeps a connection open until its client has read the last reply. A closed stream does that too, but only for a few
// seconds, whereas a client may need a minute to finish sending the request that was refused.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/net/tls/any_stream.hpp>

#include <cstdint>

namespace resp {

namespace net = phoenix::net;

/// Reads and drops input until the client has closed its side. Returns false if the client takes too long, or sends too
/// much. `sent_bytes` must grow whenever output is sent.
[[nodiscard]] net::task<bool> discard_input(net::any_stream& peer, const std::uint64_t& sent_bytes);

/// Tells a TLS client that its replies are complete. Waits only briefly, since the stream delivers the rest after it
/// was destroyed. Reports no errors: the client may have gone already.
[[nodiscard]] net::task<> send_close_notify(net::any_stream& peer);

} // namespace resp
