#pragma once

#include <string>
#include <string_view>

namespace resp {

/// The status page, page/page.html. It holds no data: its script polls GET /health.
extern const std::string_view status_page_html;

/// Returns the whole HTTP reply to GET /. Its Content-Security-Policy allows only the page's own style and script, and
/// requests to the same port.
[[nodiscard]] std::string status_page_reply();

} // namespace resp
