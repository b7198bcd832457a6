// The C++ side of python_peer.py and python_types.py: a node whose objects clients can change.
//
//   python_node ID PORT PEER_PORT     runs the commands of run_command(), one for each line of input
//   python_node SEED                  prints the states of random histories
#include <phoenix/net/parse_number.hpp>
#include <phoenix/replication/client.hpp>
#include <phoenix/replication/flatbuffer.hpp>
#include <phoenix/replication/node.hpp>

#include <array>
#include <exception>
#include <iomanip>
#include <iostream>
#include <random>
#include <string>
#include <thread>
#include <vector>

#include <backend_generated.h>

namespace {

using namespace phoenix;
using replication::counter;
using names = replication::set<std::string>;
using ratio = replication::value<double>;
using backends = replication::map<std::string, crdt::encoded<shop::Backend>>;
using scores = replication::map<std::int32_t, counter>;
using readings = replication::map<bool, replication::set<float>>;

void write_samples(replication::node& node) {
    node.open<ratio>("ratio").update([](auto value) { value.set(-0.25); });
    node.open<scores>("scores").update(
        [](auto map) { map.update(-7, [](auto score) { score.decrement(3); }); });
    node.open<readings>("readings").update([](auto map) {
        map.update(true, [](auto set) { set.add(1.5F); });
    });
    flatbuffers::FlatBufferBuilder builder;
    const auto backend = replication::finish_table(builder, shop::CreateBackendDirect(builder, "ash", 20));
    node.open<backends>("backends").update([&](auto map) {
        map.put("api", backend);
        map.put("blank", {});
    });
}

/// Writes collections that are hashed in slices.
void write_large_collections(replication::node& node) {
    for (int index = 0; index < 4200; ++index) {
        node.open<names>("large").update([&](auto set) { set.add(std::to_string(index)); });
        node.open<scores>("large").update(
            [&](auto map) { map.update(index, [](auto score) { score.increment(); }); });
        node.open<readings>("large").update(
            [&](auto map) { map.update(index > 9, [&](auto set) { set.add(static_cast<float>(index)); }); });
    }
}

void print_samples(replication::node& node) {
    std::cout << "ratio " << node.open<ratio>("ratio")->get_or(0) << '\n';
    for (const auto& [name, backend] : *node.open<backends>("backends")) {
        std::cout << name << ' ' << flatbuffers::GetString(backend->host()) << ' ' << backend->weight()
                  << '\n';
    }
    std::cout << std::flush;
}

void run_command(replication::node& node, const std::string& line) {
    if (line == "!write") {
        write_samples(node);
    } else if (line == "!fill") {
        write_large_collections(node);
    } else if (line == "!print") {
        print_samples(node);
    } else if (line.starts_with('-')) {
        node.open<names>("guests").update([&](auto set) { set.remove(line.substr(1)); });
    } else {
        node.open<counter>("hits").update([](auto count) { count.increment(); });
        node.open<names>("guests").update([&](auto set) { set.add(line); });
    }
}

void run_node(char** argv) {
    const replication::node_options options{
        .id = node_id(net::parse_number<std::uint64_t>(argv[1])),
        .cluster = "hello",
        .secret = "a real cluster reads this from a file",
        .listen = std::string("127.0.0.1:") + argv[2],
        .peers = {std::string("127.0.0.1:") + argv[3]},
        .members = {1, 2},
    };
    net::loop loop;
    replication::node node(loop, options);
    replication::accept_client_writes<counter>(node);
    replication::accept_client_writes<names>(node);
    replication::accept_client_writes<ratio>(node);
    replication::accept_client_writes<backends>(node);
    replication::accept_client_writes<scores>(node);
    replication::accept_client_writes<readings>(node);

    const auto watching = node.open<names>("guests").on_change([&](const names& all) {
        std::cout << node.open<counter>("hits")->value() << " greetings from";
        for (const std::string& name : all) {
            std::cout << ' ' << name;
        }
        std::cout << std::endl;
    });

    std::thread running([&] { loop.run(node.run()); });
    for (std::string line; std::getline(std::cin, line);) {
        loop.post([&, line] { run_command(node, line); });
    }
    loop.stop();
    running.join();
}

void print_hex(std::span<const std::byte> bytes) {
    for (const std::byte each : bytes) {
        std::cout << std::hex << std::setfill('0') << std::setw(2) << std::to_integer<int>(each) << std::dec;
    }
    std::cout << ';';
}

/// Prints "state;content;value" after each step of three nodes that restart, fold, and get deltas in any order. Running
/// nodes show such states too briefly for a test.
template <class T, class Change, class Print>
void print_history(std::mt19937& random, Change change, Print print) {
    std::array<crdt::expiring<T>, 3> states;
    std::array<std::uint64_t, 3> incarnations{1, 1, 1};
    std::vector<crdt::expiring<T>> deltas(1);
    for (int step = 0; step < 120; ++step) {
        const std::size_t index = random() % states.size();
        crdt::expiring<T>& state = states[index];
        const crdt::replica_id here{node_id(index + 1), incarnations[index]};
        if (const auto choice = random() % 16; choice < 6) {
            deltas.push_back(state.change(here, 0, [&](T& inner) { return change(inner, here); }));
        } else if (choice < 8) {
            ++incarnations[index];
        } else if (choice < 10) {
            crdt::dot_vector ended;
            ended.advance({here.node, here.incarnation - 1}, crdt::dot_vector::closed);
            deltas.push_back(choice == 8 ? state.tidy(here) : state.fold(here, ended));
        } else if (choice == 10) {
            deltas.push_back(step % 2 == 0 ? state.remove_all(here) : state.expire_at(here, 1 + random()));
        } else {
            state.join(choice == 11 ? states[(index + 1) % states.size()] : deltas[random() % deltas.size()]);
        }
        crdt::byte_writer content;
        state.write_content(content);
        std::cout << replication::default_name<T>() << ';';
        print_hex(crdt::encode(state));
        print_hex(content.bytes());
        print(state.value());
        std::cout << '\n';
    }
}

void print_histories(std::mt19937 random) {
    using operations = crdt::counter_operations;
    const auto count = [&](auto apply) {
        const auto amount = static_cast<std::int64_t>(1 + random() % 200);
        return random() % 2 == 0 ? apply(operations::increment{amount})
                                 : apply(operations::decrement{amount});
    };
    const auto change_counter = [&](counter& state, const crdt::replica_id& here) {
        return count([&](auto what) { return state.apply(here, what); });
    };
    const auto change_scores = [&](scores& state, const crdt::replica_id& here) {
        const auto key = static_cast<std::int32_t>(random() % 2) - 1;
        return count([&](auto what) { return state.apply(here, scores::operations::update{key, what}); });
    };
    const auto print_scores = [](const scores& state) {
        std::cout << '{';
        for (const auto& [key, score] : state) {
            std::cout << key << ':' << score.value() << ',';
        }
        std::cout << '}';
    };
    for (int round = 0; round < 10; ++round) {
        print_history<counter>(random, change_counter, [](const counter& all) { std::cout << all.value(); });
        print_history<scores>(random, change_scores, print_scores);
    }
}

} // namespace

int main(int argc, char** argv) try {
    if (argc == 2) {
        print_histories(std::mt19937(net::parse_number<std::uint32_t>(argv[1])));
    } else if (argc == 4) {
        run_node(argv);
    } else {
        std::cerr << "usage: python_node ID PORT PEER_PORT, or python_node SEED\n";
        return 2;
    }
} catch (const std::exception& error) {

    std::cerr << "python_node: " << error.what() << '\n';
    return 1;
}
