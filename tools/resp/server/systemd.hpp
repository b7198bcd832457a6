// Reports the state of the process to systemd, in the datagram protocol of sd_notify(3).
//
//   children.spawn(notify_systemd([&] { return is_loading ? "loading" : ""; }));
#pragma once

#include <phoenix/net/task.hpp>

#include <functional>
#include <string>

namespace resp {

/// Sends the status and a sign of life about once a second, and STOPPING=1 when the task is stopped. `obstacle` returns
/// the reason why the process is not ready, or an empty text. Until READY=1 is sent, each report extends the timeout of
/// the start. Returns at once if the variable NOTIFY_SOCKET is not set.
[[nodiscard]] phoenix::net::task<> notify_systemd(std::function<std::string()> obstacle);

} // namespace resp
