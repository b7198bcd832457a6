// Requests and replies of all methods. Each carries a message of its method as its *body*.
//
//   const frame sent = encode(rpc_request{1, "phoenix.commits", 1s, encode(commit_query{17})});
//   const auto answer = decode<commit_reply>(decode<rpc_reply>(received, bounds).body, bounds);
#pragma once

#include <phoenix/codec/detail/generated/rpc.hpp>
