#include <bench/runner/program.hpp>

#include <phoenix/bench/run.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/when_any.hpp>

#include "daemon/standard_streams.hpp"
#include <bench/compare/compare.hpp>
#include <bench/options.hpp>
#include <bench/report/report.hpp>
#include <bench/report/terminal.hpp>
#include <bench/report/text.hpp>
#include <bench/runner/client.hpp>
#include <bench/runner/control.hpp>
#include <bench/runner/server.hpp>
#include <bench/runner/sweep.hpp>
#include <bench/workloads/workload.hpp>

#include <boost/json/serialize.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <exception>
#include <filesystem>
#include <fstream>
#include <functional>
#include <iostream>
#include <optional>
#include <stdexcept>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include <sys/prctl.h>
#include <unistd.h>

namespace phoenix::bench {

namespace {

net::task<> serve_tests(const program* self, const command* wanted) {
    net::loop& here = co_await net::this_loop();
    const net::endpoint address = net::endpoint::parse(wanted->address);
    std::optional<net::listener> door;
    net::listener_options options;
    options.accepted = connection_options();
    const auto open = [&] {
        door.emplace(here, address, options);
    };
    try {
        co_await net::until_free(open);
    } catch (const std::system_error& e) {
        if (e.code() != std::errc::address_in_use) {
            throw;
        }
        throw std::runtime_error("--port: expected a free port, found a program that already listens at " +
                                 address.to_string());
    }
    const net::endpoint listens = door->local_endpoint();
    std::cout << program_invocation_short_name << " listens at " << listens.to_string()
              << ", and its nodes use the next port: allow the TCP ports " << listens.port() << " and "
              << listens.port() + 1 << std::endl;
    test_server tests(here, *self, listens, std::cout, wanted->wanted.credentials);
    const auto talk = std::bind_front(&test_server::talk, &tests);
    co_await net::serve(*door, talk);
}

/// The first signal during the measurement ends the test early, and the results so far are shown. A second signal, or a
/// signal before the measurement, ends this task and thereby cancels the test.
net::task<> until_interrupted(test_order* order) {
    co_await net::until_signal();
    if (order->is_measuring) {
        order->is_enough.set();
        co_await net::until_signal();
    }
}

void write_report(const boost::json::object& run, const std::string& file) {
    std::ofstream out(file, std::ios::binary);
    out << html_report(run) << std::flush;
    if (!out) {
        throw std::runtime_error("cannot write the report to " + file);
    }
}

/// Checks the file before the test, so that a long test is not run in vain.
void require_writable(const std::string& file) {
    const bool is_new = !std::filesystem::exists(file);
    if (!std::ofstream(file, std::ios::app)) {
        throw std::runtime_error("--report: expected a file that can be written, found " + file);
    }
    if (is_new) {
        // Do not leave an empty report behind if the test fails.
        std::filesystem::remove(file);
    }
}

void convert_to_report(const std::string& from, const std::string& to) {
    const std::vector<boost::json::object> runs = read_documents(from);
    if (runs.size() != 1) {
        throw std::runtime_error(fmt::format("{}: expected one run, found {}", from, runs.size()));
    }
    write_report(runs.front(), to);
}

/// Prints or saves the document as the user has asked, and then throws if the test has failed.
void publish(const command& wanted, const boost::json::object& document) {
    if (wanted.as_json) {
        std::cout << boost::json::serialize(document) << std::endl;
    }
    if (!wanted.report.empty()) {
        write_report(document, wanted.report);
    }
    flush_output(std::cout);
    if (const boost::json::value* const failure = document.if_contains("failure")) {
        throw std::runtime_error(std::string(failure->as_string()));
    }
}

template <class Result>
auto run_unless_interrupted(net::loop& here, net::task<Result> work, test_order& order) {
    auto done = here.run(net::when_any(std::move(work), until_interrupted(&order)));
    if (done.index() != 0) {
        throw std::runtime_error("interrupted");
    }
    return std::get<0>(std::move(done));
}

void run_client(net::loop& here, const program& self, const command& wanted) {
    if (!wanted.report.empty()) {
        require_writable(wanted.report);
    }
    if (const std::uint64_t room = connections_max(); wanted.wanted.parallel > room) {
        throw std::runtime_error(fmt::format("--parallel: expected at most {}, since this process may not "
                                             "open more files (see ulimit -n), found {}",
                                             count(room), count(wanted.wanted.parallel)));
    }
    terminal shown(std::cout, ::isatty(STDOUT_FILENO) == 1);
    observer nobody;
    observer* const seen = wanted.as_json ? &nobody : &shown;
    test_order order{self.find(wanted.wanted.workload), wanted.wanted, wanted.address, wanted.interval_s};
    if (wanted.p99_limit) {
        sweep steps(*wanted.p99_limit);
        run_unless_interrupted(here, run_sweep(&order, &steps, seen), order);
        seen->end_sweep(steps);
        publish(wanted, steps.to_json());
    } else {
        const result measured = run_unless_interrupted(here, run_test(&order, seen), order);
        seen->end(measured);
        publish(wanted, measured.to_json());
    }
}

int run_command(const program& self, const command& wanted) {
    if (wanted.what == action::compare) {
        compare_files(wanted.files, wanted.as_json, std::cout);
        flush_output(std::cout);
        return 0;
    }
    if (wanted.what == action::report) {
        convert_to_report(wanted.files.front(), wanted.files.back());
        return 0;
    }
    // By default, the kernel delays timers by up to 50 us. That would delay messages that are sent at a fixed rate.
    ::prctl(PR_SET_TIMERSLACK, 1);
    (void)std::signal(SIGPIPE, SIG_IGN);
    net::loop_options options = wanted.loop;
    // A node logs a warning if it stops before its peers have its data. This is normal at the end of a test.
    options.log.level = net::log_level::error;
    net::loop here(options);
    if (wanted.what == action::measure) {
        run_client(here, self, wanted);
        return 0;
    }
    here.run(net::when_any(serve_tests(&self, &wanted), net::until_signal()));
    return 0;
}

} // namespace

bool program::has(std::string_view name) const noexcept {
    return std::ranges::contains(workloads, name, &workload::name);
}

const workload& program::find(std::string_view name) const {
    std::string names;
    for (const workload* const each : workloads) {
        if (each->name == name) {
            return *each;
        }
        names.append(names.empty() ? "" : ", ").append(each->name);
    }
    // The name is not quoted, since any stray word of the command line arrives here, even a password.
    throw std::runtime_error("unknown workload, expected one of: " + names);
}

int run_program(const program& self, int argc, char** argv) {
    try {
        replication::detail::keep_standard_streams();
        const parsed_command parsed = parse_command(self, argc, argv);
        return parsed.exit_code ? *parsed.exit_code : run_command(self, parsed.wanted);
    } catch (const std::exception& error) {
        std::cerr << program_invocation_short_name << ": " << error.what() << '\n';
        return 1;
    }
}

int detail::run_erased(int argc, char** argv, const erased_type& type) {
    const program self{type,
                       {&delta_workload, &cluster_workload, &join_workload, &converge_workload,
                        &repair_workload, &durable_workload}};
    return run_program(self, argc, argv);
}

} // namespace phoenix::bench
