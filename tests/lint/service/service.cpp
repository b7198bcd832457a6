// service ID PORT PEER_PORT: adds its id to a replicated counter, and ends when the counter has reached 3.
#ifdef SERVICE_BOOST
#include <phoenix/net/asio/boost.hpp>
namespace asio = boost::asio;
constexpr int asio_version = BOOST_ASIO_VERSION;
#else
// This macro selects another reactor, so the service's Asio differs from Phoenix's copy even if their versions are equal.
#define ASIO_DISABLE_EPOLL
#include <phoenix/net/asio/asio_driver.hpp>
constexpr int asio_version = ASIO_VERSION;
#endif

#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/parse_number.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/node.hpp>

#include <iostream>

using namespace phoenix;

namespace {

net::task<> sleep_briefly() {
    co_await net::sleep_for(std::chrono::milliseconds(1));
}

void use_the_private_asio() {
    net::loop_options options;
    options.driver = net::driver_kind::asio;
    net::loop(options).run(sleep_briefly());
}

} // namespace

int main(int, char** argv) {
    use_the_private_asio();

    replication::node_options options;
    options.id = phoenix::node_id(net::parse_number<std::uint64_t>(argv[1]));
    options.cluster = "service";
    options.secret = "a real cluster reads this from a file";
    options.listen = net::endpoint::parse(std::string("127.0.0.1:") + argv[2]);
    options.peers = {std::string("127.0.0.1:") + argv[3]};
    replication::type_registry types;
    types.add<crdt::pn_counter>("counter");

    asio::io_context context;
    net::loop loop(net::make_asio_driver(context));
    replication::node node(loop, std::move(types), options);
    auto sum = node.open<crdt::pn_counter>("sum");
    const auto subscription = sum.on_change([&](const auto& counter) {
        if (counter.value() == 3) {
            loop.stop();
        }
    });
    asio::post(context, [&] { sum.update([&](auto counter) { counter.increment(options.id); }); });
    loop.spawn(node.run());
    context.run();
    std::cout << "Asio " << asio_version / 100'000 << '.' << asio_version / 100 % 1000 << " reads "
              << sum->value();
}
