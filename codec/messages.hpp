// Includes the headers of all messages.
//
//   switch (received.kind()) {
//   case frame_kind::ping: return answer(decode<ping>(received, bounds));
//   case frame_kind::batch: return join(batch_view::read(received.payload(), bounds));
//   ...
//   }
#pragma once

#include <phoenix/codec/batch.hpp>
#include <phoenix/codec/cache_messages.hpp>
#include <phoenix/codec/causal_messages.hpp>
#include <phoenix/codec/client_messages.hpp>
#include <phoenix/codec/clock_messages.hpp>
#include <phoenix/codec/delta_messages.hpp>
#include <phoenix/codec/list_messages.hpp>
#include <phoenix/codec/member_messages.hpp>
#include <phoenix/codec/object_part.hpp>
#include <phoenix/codec/placement_messages.hpp>
#include <phoenix/codec/presence_messages.hpp>
#include <phoenix/codec/pubsub_messages.hpp>
#include <phoenix/codec/raft_messages.hpp>
#include <phoenix/codec/repair_messages.hpp>
#include <phoenix/codec/rpc_messages.hpp>
#include <phoenix/codec/session_messages.hpp>
#include <phoenix/codec/state_messages.hpp>
#include <phoenix/codec/trace_messages.hpp>
