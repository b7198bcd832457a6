// The messages between a member and a client, which keeps a copy of objects without being a member.
//
//   const frame asked = encode(client_subscribe{});
//   const auto changes = decode<client_objects>(received, bounds);
#pragma once

#include <phoenix/codec/detail/generated/client.hpp>
