// UNSTABLE: the internals on which phoenix-peer is built. Any release may change them.
#pragma once

#include <phoenix/codec/detail/client_messages.hpp>
#include <phoenix/codec/detail/state_compression.hpp>
#include <phoenix/crdt/detail/assign_in_place.hpp>
#include <phoenix/crdt/detail/boxed_store.hpp>
#include <phoenix/crdt/detail/buffer_builder.hpp>
#include <phoenix/crdt/detail/byte_rope.hpp>
#include <phoenix/crdt/detail/counter_operations.hpp>
#include <phoenix/crdt/detail/entry_hashes.hpp>
#include <phoenix/crdt/detail/heap_meter.hpp>
#include <phoenix/crdt/detail/key_table.hpp>
#include <phoenix/crdt/detail/reclaimer.hpp>
#include <phoenix/crdt/detail/register_operations.hpp>
#include <phoenix/crdt/detail/replica_totals.hpp>
#include <phoenix/crdt/detail/set_operations.hpp>
#include <phoenix/crdt/detail/share_table.hpp>
#include <phoenix/crdt/detail/shared_bytes.hpp>
#include <phoenix/crdt/detail/slice.hpp>
#include <phoenix/replication/detail/close_reason.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>
#include <phoenix/replication/detail/store/deadline_index.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/detail/store/object_table.hpp>
#include <phoenix/replication/detail/store/typed_object.hpp>
