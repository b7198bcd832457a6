#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/crdt/register.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/replication/node.hpp>

#include <algorithm>
#include <map>
#include <string>
#include <vector>
