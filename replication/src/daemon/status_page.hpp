// The status page. supervision.hpp presents it to programs.
#pragma once

#include <string_view>

namespace phoenix::replication::detail {

/// The status page, page/page.html. It holds no data: its script polls GET /health.
extern const std::string_view status_page_html;

} // namespace phoenix::replication::detail
