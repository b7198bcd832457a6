#include "clusters_judge.hpp"

#include <chrono>
#include <format>

namespace phoenix::simulation {

namespace {

constexpr const char* judged_key = "elements";
constexpr net::nanoseconds answer_timeout = std::chrono::seconds(2);
/// Each start adds one to a digit of its own, in base 4.
constexpr std::size_t starts_per_counter = 30;
constexpr std::int64_t doubled_digits = 0x2aaa'aaaa'aaaa'aaaa;

[[nodiscard]] auto counter_of(replication::node& at, std::size_t start) {
    return at.open<crdt::pn_counter>(std::format("starts {}", start / starts_per_counter));
}

} // namespace

void clusters_judge::count_start(replication::node& at) {
    const std::int64_t digit = std::int64_t{1} << (2 * (starts_ % starts_per_counter));
    counter_of(at, starts_++).update([digit](auto starts) { starts.increment(digit); });
}

net::task<std::string> clusters_judge::write(replication::node* at, bool is_durable) {
    const std::uint64_t element = writes_.size();
    writes_.push_back({.cluster = cluster_id_of(*at)});
    const replication::consistency_level majority = replication::consistency_level::majority;
    const replication::call_options options(is_durable ? majority.durable() : majority, answer_timeout);
    const auto written =
        co_await at->open<element_set>(judged_key).update([element](auto set) { set.add(element); }, options);
    write_record& record = writes_[element];
    record.is_rejected = written.outcome == replication::outcome::rejected;
    if (!written) {
        co_return std::string();
    }
    record.confirmed_in = cluster_id_of(*at);
    record.confirmed_at = ++answers_;
    co_return record.confirmed_in == 0 ? "a node without a cluster has confirmed a write" : "";
}

net::task<std::string> clusters_judge::read(replication::node* at) {
    const std::uint64_t began_at = answers_;
    const replication::call_options options(replication::consistency_level::majority, answer_timeout);
    if (!co_await at->read_barrier(options)) {
        co_return std::string();
    }
    ++answers_;
    const std::uint64_t cluster = cluster_id_of(*at);
    const auto set = at->open<element_set>(judged_key);
    for (std::uint64_t element = first_promised_; element < writes_.size(); ++element) {
        const write_record& record = writes_[element];
        if (record.confirmed_in == cluster && record.confirmed_at <= began_at && !set->contains(element)) {
            co_return std::format("a majority read of node {} misses the confirmed write {}",
                                  std::uint64_t{at->self().node}, element);
        }
    }
    co_return cluster == 0 ? "a node without a cluster has confirmed a read" : "";
}

std::string clusters_judge::check_content(replication::node& at) const {
    const std::uint64_t cluster = cluster_id_of(at);
    for (std::size_t start = 0; start < starts_; start += starts_per_counter) {
        if (const std::int64_t digits = counter_of(at, start)->value(); (digits & doubled_digits) != 0) {
            return std::format("node {} has counted a start twice: {:x}", std::uint64_t{at.self().node},
                               digits);
        }
    }
    const auto set = at.open<element_set>(judged_key);
    for (const std::uint64_t element : set.read()) {
        if (const write_record& record = writes_.at(element);
            record.is_rejected || (record.cluster != 0 && record.cluster != cluster)) {
            return std::format("node {} has the write {}, which was {}", std::uint64_t{at.self().node},
                               element, record.is_rejected ? "rejected" : "made in another cluster");
        }
    }
    return {};
}

} // namespace phoenix::simulation
