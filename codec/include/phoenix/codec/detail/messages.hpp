// Includes the headers of all messages.
//
//   switch (received.kind()) {
//   case frame_kind::ping: return answer(decode<ping>(received, bounds));
//   case frame_kind::batch: return join(batch_view::read(received.payload(), bounds));
//   ...
//   }
#pragma once

#include <phoenix/codec/detail/batch.hpp>
#include <phoenix/codec/detail/cache_messages.hpp>
#include <phoenix/codec/detail/client_messages.hpp>
#include <phoenix/codec/detail/clock_messages.hpp>
#include <phoenix/codec/detail/delta_messages.hpp>
#include <phoenix/codec/detail/keyspace_messages.hpp>
#include <phoenix/codec/detail/list_messages.hpp>
#include <phoenix/codec/detail/member_messages.hpp>
#include <phoenix/codec/detail/object_part.hpp>
#include <phoenix/codec/detail/presence_messages.hpp>
#include <phoenix/codec/detail/pubsub_messages.hpp>
#include <phoenix/codec/detail/raft_messages.hpp>
#include <phoenix/codec/detail/repair_messages.hpp>
#include <phoenix/codec/detail/rpc_messages.hpp>
#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/codec/detail/state_messages.hpp>
#include <phoenix/codec/detail/trace_messages.hpp>
