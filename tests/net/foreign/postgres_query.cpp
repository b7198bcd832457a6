// Runs a query with libpq, and prints its value and how often a timer has fired meanwhile:
// postgres_query CONNECTION SQL uring|asio
#include <phoenix/net/descriptor.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>

#include <iostream>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>

#include <libpq-fe.h>

namespace net = phoenix::net;
using namespace std::literals;

void check(PGconn* database, bool succeeded) {
    if (!succeeded) {
        throw std::runtime_error(PQerrorMessage(database));
    }
}

net::task<std::string> query(PGconn* database, std::string sql) {
    check(database, PQsendQuery(database, sql.c_str()) == 1);
    while (PQflush(database) != 0) {
        co_await net::when_any(net::writable(PQsocket(database)), net::readable(PQsocket(database)));
        check(database, PQconsumeInput(database) == 1);
    }
    std::string last;
    for (;;) {
        while (PQisBusy(database) == 1) {
            co_await net::readable(PQsocket(database));
            check(database, PQconsumeInput(database) == 1);
        }
        const std::unique_ptr<PGresult, decltype(&PQclear)> result(PQgetResult(database), &PQclear);
        if (result == nullptr) {
            co_return last;
        }
        check(database, PQresultStatus(result.get()) == PGRES_TUPLES_OK);
        last = PQgetvalue(result.get(), 0, 0);
    }
}

net::task<std::string> connect_and_query(PGconn* database, std::string sql) {
    for (auto state = PGRES_POLLING_WRITING; state != PGRES_POLLING_OK; state = PQconnectPoll(database)) {
        check(database, state != PGRES_POLLING_FAILED);
        const auto ready = state == PGRES_POLLING_READING ? &net::readable : &net::writable;
        co_await ready(PQsocket(database));
    }
    PQsetnonblocking(database, 1);
    co_return co_await query(database, sql);
}

net::task<> count_ticks(int& ticks) {
    for (;; ++ticks) {
        co_await net::sleep_for(10ms);
    }
}

int main(int, char** argv) {
    net::loop loop({.driver = argv[3] == "asio"sv ? net::driver_kind::asio : net::driver_kind::uring});
    const std::unique_ptr<PGconn, decltype(&PQfinish)> database(PQconnectStart(argv[1]), &PQfinish);
    int ticks = 0;
    const auto first =
        loop.run(net::when_any(connect_and_query(database.get(), argv[2]), count_ticks(ticks)));
    std::cout << std::get<0>(first) << ' ' << ticks << '\n';
}
