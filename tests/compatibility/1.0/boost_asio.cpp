// The part of program.cpp that uses Boost.Asio, since some of its versions cannot share a source with standalone Asio.
#include <phoenix/net/asio/boost.hpp>
#include <phoenix/net/loop.hpp>

#include <boost/asio/detached.hpp>

namespace net = phoenix::net;

net::task<> wait_for(boost::asio::steady_timer& timer) {
    co_await timer.async_wait(net::use_task);
}

void run_inside(boost::asio::io_context& context) {
    net::loop guest(net::make_asio_driver(context));
    boost::asio::steady_timer timer(net::asio_context(guest));
    net::co_spawn(guest, wait_for(timer), boost::asio::detached);
    context.run();
}
