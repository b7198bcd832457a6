// Headers that many tests in tests/replication include, compiled once.
#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>

#include "shard/replicator/replicator.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <vector>
