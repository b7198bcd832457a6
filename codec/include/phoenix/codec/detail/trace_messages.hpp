// The W3C trace context of a write. It is sent just before the last batch that contains a part of the write.
//
//   const frame sent = encode(batch_trace{origin, 42, trace_id, parent_id, 1, "congo=t61rcWkgMzE"});
//
// Send this message only to peers that support codec::feature::tracing.
#pragma once

#include <phoenix/codec/detail/generated/trace.hpp>
