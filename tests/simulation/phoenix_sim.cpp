// phoenix-sim: runs a scenario with a range of seeds. Prints the results, and commands that repeat failed runs.
#include "scenarios.hpp"

int main(int count, char** arguments) {
    using namespace phoenix::simulation;
    return phoenix::net::sim::run_scenarios(
        count, arguments,
        {{"delta", "3 to 7 nodes in random topologies, all kinds of Redis writes, and all kinds of faults",
          &run_delta},
         {"transfer",
          "like delta, with tiny buffers: returning nodes need state transfers, which are interrupted",
          &run_transfer},
         {"stop", "nodes are told to stop at any time: no acknowledged write is lost", &run_stop},
         {"rolling",
          "all nodes are restarted, one after the other: none opens to clients before it has caught up",
          &run_rolling},
         {"overtaken",
          "clients write to an isolated node while another machine takes over its id: no write is lost",
          &run_overtaken},
         {"clocks", "clocks are wrong by hours, and jump: this ends no link, and restarted nodes open again",
          &run_clocks},
         {"former", "dozens of nodes join, write and leave for good: newcomers still open quickly",
          &run_former},
         {"repair",
          "objects are replaced by earlier states, or their memory is damaged: all copies become equal again",
          &run_repair},
         {"durable",
          "nodes keep their objects on disks that fail, and lose power, also all at once: no durable write "
          "is lost",
          &run_durable},
         {"forgetting",
          "nodes restart, leave and return while keys are deleted: none comes back, and all are forgotten",
          &run_forgetting},
         {"members",
          "3 to 9 nodes join an agreed list, leave, are removed, return and move: no write is lost or comes "
          "back",
          &run_members},
         {"sessions",
          "clients move between nodes with their tokens, and some wait for a majority: none goes back in "
          "time",
          &run_sessions},
         {"raft", "a Raft group under all kinds of faults, with clients on every node, and changing members",
          &run_raft},
         {"causal", "operations are delivered once and after their dependencies, under all kinds of faults",
          &run_causal},
         {"placement",
          "key groups move while nodes join, leave and fail: no write that a majority acknowledged is lost",
          &run_placement},
         {"rebalance", "a sixth node joins five under load: measures the traffic of moving key groups",
          &run_rebalance},
         {"presence", "presence entries survive short outages, and disappear soon after their owner",
          &run_presence},
         {"streams", "echo servers, and clients that check the answers", &run_streams},
         {"files", "a log that must keep all acknowledged records, on disks that fail", &run_files},
         {"steady",
          "3 nodes with 100 writes per second each, for a simulated minute: measures the simulator's speed",
          &run_steady}});
}
