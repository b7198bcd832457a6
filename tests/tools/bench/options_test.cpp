#include <bench/options.hpp>
#include <bench/program/workloads.hpp>

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <exception>
#include <string>
#include <vector>

using namespace std::chrono_literals;
using namespace phoenix;
using namespace phoenix::bench;

BOOST_AUTO_TEST_SUITE(options_test)

namespace {

command parse(std::vector<std::string> words) {
    words.insert(words.begin(), "phoenix-bench");
    std::vector<char*> arguments;
    for (std::string& each : words) {
        arguments.push_back(each.data());
    }
    const parsed_command parsed =
        parse_command(phoenix_bench(), static_cast<int>(arguments.size()), arguments.data());
    BOOST_TEST_REQUIRE(!parsed.exit_code.has_value());
    return parsed.wanted;
}

std::string error_of_words(const std::vector<std::string>& words) {
    try {
        (void)parse(words);
    } catch (const std::exception& e) {
        return e.what();
    }
    return "";
}

} // namespace

BOOST_AUTO_TEST_CASE(the_rate_of_a_stream_is_given_in_bits) {
    const command stream = parse({"-c", "host", "stream", "-b", "8M", "-l", "1K"});
    BOOST_TEST(stream.wanted.rate == 1e6 / 1024);
    BOOST_TEST(stream.wanted.bytes == 1024U);
    BOOST_TEST(parse({"-c", "host", "ping", "-b", "8k"}).wanted.rate == 8000);
}

BOOST_AUTO_TEST_CASE(defaults_depend_on_the_workload) {
    BOOST_TEST(parse({"-c", "host"}).wanted.workload == "ping");
    BOOST_TEST(parse({"-c", "host"}).wanted.omit == 1);
    BOOST_TEST(parse({"-c", "host", "join"}).wanted.omit == 0);
    BOOST_TEST(parse({"-c", "host", "join"}).address == "host:7801");
    BOOST_TEST(parse({"-c", "host", "resp"}).address == "host:6379");
}

BOOST_AUTO_TEST_CASE(options_that_do_not_fit_together_are_refused) {
    const std::string either = "expected either -s for the server, or -c HOST for the client; see --help";
    BOOST_TEST(error_of_words({}) == either);
    BOOST_TEST(error_of_words({"-s", "-c", "host"}) == either);
    BOOST_TEST(error_of_words({"-s", "-B", "host:7802"}) ==
               "--bind: expected a host without a port, found 'host:7802'; set the port with --port");
    BOOST_TEST(error_of_words({"-s", "resp"}) ==
               "-s: expected no workload, since each client chooses one, found 'resp'");
    BOOST_TEST(error_of_words({"-s", "-p", "65535"}) ==
               "--port: expected at most 65534, since some tests also use the next port");
    BOOST_TEST(error_of_words({"-c", "host", "join", "-b", "100"}) ==
               "--rate: expected no rate for the workload join (it restarts when all objects have arrived), "
               "found 100 "
               "per second");
    BOOST_TEST(error_of_words({"-c", "host", "join", "-P", "2"}) == "--parallel: join supports only 1");
    BOOST_TEST(error_of_words({"-c", "host", "--tls"}) == "--tls: expected the workload resp, found ping");
}

BOOST_AUTO_TEST_CASE(several_servers_are_a_cluster_with_a_writer_at_each) {
    const command cluster = parse({"-c", "a,a:9000,::1,[::2]:9000,[::3]", "-p", "8000"});
    BOOST_TEST(cluster.address == "a:8000,a:9000,[::1]:8000,[::2]:9000,[::3]:8000");
    BOOST_TEST(cluster.wanted.workload == "cluster");
    BOOST_TEST(cluster.wanted.parallel == 5U);
    BOOST_TEST(parse({"-c", "a,b", "-P", "1"}).wanted.parallel == 1U);
    BOOST_TEST(error_of_words({"-c", "a,b", "ping"}).starts_with("--client: expected one server"));
    BOOST_TEST(error_of_words({"-c", "a", "cluster"}).starts_with("--client: expected 2 to 256 servers"));
    BOOST_TEST(error_of_words({"-c", "a,b,"}).starts_with("--client: expected different servers"));
    BOOST_TEST(error_of_words({"-c", "a,a:7801"}).starts_with("--client: expected different servers"));
}

BOOST_AUTO_TEST_CASE(only_a_stream_can_be_reversed) {
    BOOST_TEST(parse({"-c", "host", "stream", "-R"}).wanted.is_reverse);
    BOOST_TEST(error_of_words({"-c", "host", "-R"}).starts_with("--reverse: expected the workload stream"));
}

BOOST_AUTO_TEST_CASE(arrivals_are_random_by_default_unless_the_workload_is_a_stream) {
    BOOST_TEST(!parse({"-c", "host", "-b", "1k"}).wanted.has_even_arrivals);
    BOOST_TEST(parse({"-c", "host", "-b", "1k", "--arrivals", "even"}).wanted.has_even_arrivals);
    BOOST_TEST(parse({"-c", "host", "stream", "-b", "1M"}).wanted.has_even_arrivals);
    BOOST_TEST(error_of_words({"-c", "host", "--arrivals", "even"}) ==
               "--arrivals: expected --rate or --sweep, found a closed loop");
}

BOOST_AUTO_TEST_CASE(a_sweep_has_short_steps_and_a_limit) {
    const command usual = parse({"-c", "host", "--sweep"});
    BOOST_TEST(usual.wanted.seconds == 1);
    BOOST_TEST(usual.wanted.rate == 1000);
    BOOST_TEST((usual.p99_limit == 1ms));
    BOOST_TEST((parse({"-c", "host", "--sweep", "--p99", "0.25ms"}).p99_limit == 250us));
    BOOST_TEST((parse({"-c", "host", "--sweep", "--p99", "80us"}).p99_limit == 80us));
    BOOST_TEST(!parse({"-c", "host"}).p99_limit.has_value());
    BOOST_TEST(
        error_of_words({"-c", "host", "--sweep", "stream"}).starts_with("--sweep: expected a workload"));
    BOOST_TEST(
        error_of_words({"-c", "host", "--sweep", "-t", "0"}).starts_with("--time: expected more than 0"));
}

BOOST_AUTO_TEST_SUITE_END()
