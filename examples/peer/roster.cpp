// The smallest daemon with a struct of its own. Each node enters itself in a roster, which `phoenix-admin get` shows:
//   roster --id 1 --cluster tea --secret-file secret --listen 127.0.0.1:7901 --room kitchen
//   phoenix-admin get roster 127.0.0.1:7901 --cluster tea --secret-file secret
#include <phoenix/replication/daemon.hpp>

using namespace phoenix;
using namespace phoenix::replication;

struct entry {
    static constexpr bool is_memberwise = true;
    std::string room;
    std::int32_t floor = 0;

    bool operator==(const entry&) const = default;
};

net::task<> enter(node& node, entry mine) {
    co_await node.caught_up();
    auto roster = node.open<map<std::uint64_t, entry>>("roster");
    roster.update([&](auto all) { all.put(node.self().node, mine); });
}

int main(int argc, char** argv) {
    entry mine;
    daemon_options options{.name = "roster"};
    options.add_flags = [&](flag_set& flags) {
        flags.add("--room", mine.room, "The room of this machine");
        flags.add("--floor", mine.floor, "The floor of that room");
    };
    return run_daemon(argc, argv, options, [&](node& node) { return enter(node, mine); });
}
