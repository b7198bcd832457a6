// phoenix-frames: prints the frames that a node has recorded, as text or JSON (replication/telemetry/TRAFFIC.md).
//
// This program decodes the types of phoenix-peer and hello-clients, and the common default types.
// For types of your own, copy it and change the list.
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/replication/admin/frames_tool.hpp>

#include <peer/keyspace/redis_value.hpp>

#include <string>

int main(int argc, char** argv) {
    phoenix::replication::printable_types types;
    types.add<resp::redis_value>("redis_value", 2);
    types.add<phoenix::crdt::pn_counter>("counter");
    types.add<phoenix::crdt::or_set<std::string>>("names");
    types.add<phoenix::replication::counter>();
    types.add<phoenix::replication::set<std::string>>();
    types.add<phoenix::replication::value<std::string>>();
    types.add<phoenix::replication::map<std::string, std::string>>();
    return phoenix::replication::run_frames_tool(argc, argv, types);
}
