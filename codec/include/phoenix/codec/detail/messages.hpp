// Includes the headers of all messages.
//
//   switch (received.kind()) {
//   case frame_kind::ping: return answer(decode<ping>(received, bounds));
//   case frame_kind::batch: return join(batch_view::read(received.payload(), bounds));
//   ...
//   }
#pragma once

#include <phoenix/codec/detail/batch.hpp>
#include <phoenix/codec/detail/delta_messages.hpp>
#include <phoenix/codec/detail/generated/cache.hpp>
#include <phoenix/codec/detail/generated/client.hpp>
#include <phoenix/codec/detail/generated/clock.hpp>
#include <phoenix/codec/detail/generated/membership.hpp>
#include <phoenix/codec/detail/generated/pubsub.hpp>
#include <phoenix/codec/detail/generated/raft.hpp>
#include <phoenix/codec/detail/generated/rpc.hpp>
#include <phoenix/codec/detail/generated/state.hpp>
#include <phoenix/codec/detail/keyspace_messages.hpp>
#include <phoenix/codec/detail/list_messages.hpp>
#include <phoenix/codec/detail/object_part.hpp>
#include <phoenix/codec/detail/presence_messages.hpp>
#include <phoenix/codec/detail/repair_messages.hpp>
#include <phoenix/codec/detail/session_messages.hpp>
