// The message with which nodes compare their clocks.
//
//   const frame probe = encode(clock_readings{.asks = 1});
//   const frame answer = encode(clock_readings{.answers = 1, .rows = {{.node = 7, .time_us = now}}});
#pragma once

#include <phoenix/codec/detail/generated/membership.hpp>
