#include <phoenix/replication/comparison.hpp>

#include <phoenix/codec/repair_messages.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/anti_entropy/field_element.hpp>
#include <phoenix/replication/anti_entropy/name_range.hpp>
#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/core/identity.hpp>
#include <phoenix/replication/store/stored_object.hpp>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <tuple>
#include <utility>

namespace phoenix::replication {

namespace {

/// A range is not split further if ranges of its size hold fewer than this many objects on average.
constexpr std::uint64_t objects_a_range = 8;

struct object_state {
    std::uint64_t type = 0;
    std::string key;
    std::vector<std::byte> state;
    /// 0 if the node does not have the object.
    std::uint64_t hash = 0;
};

/// Sends queries to one of the two nodes. The *name* of an object is a hash of its type and key.
class source {
public:
    using names = std::set<std::uint64_t>;
    using objects = std::map<std::uint64_t, object_state>;

    static constexpr std::size_t ranges_a_question = 64;
    static constexpr std::size_t names_a_request = 128;

    explicit source(visitor& node) noexcept : node_(node) {}

    [[nodiscard]] net::task<codec::state_digest> digest() {
        const codec::frame question = codec::encode(codec::state_digest(), node_.limits());
        const codec::frame answer = co_await node_.ask(question, codec::frame_kind::state_digest);
        co_return codec::decode<codec::state_digest>(answer.payload(), node_.limits());
    }

    /// Returns the lowest 16 bits of the sum of all state hashes in each range.
    [[nodiscard]] net::task<std::vector<std::uint16_t>> sums(unsigned bits, std::uint64_t first,
                                                             std::uint32_t count) {
        codec::range_sketches question{.comparison = ++questions_};
        question.sum_bits = static_cast<std::uint8_t>(bits);
        question.sum_first = first;
        question.sum_count = count;
        codec::range_differences answer = co_await ask(std::move(question));
        if (answer.sums.size() != count) {
            throw_error(errc::protocol_violation, "comparing two nodes: expected " + std::to_string(count) +
                                                      " sums, found " + std::to_string(answer.sums.size()));
        }
        co_return std::move(answer.sums);
    }

    /// Adds the names of all objects in these ranges to `found`.
    [[nodiscard]] net::task<> list(std::set<name_range> ranges, names* found) {
        while (!ranges.empty()) {
            const unsigned bits = ranges.begin()->bits;
            codec::range_sketches question{.comparison = ++questions_,
                                           .bits = static_cast<std::uint8_t>(bits)};
            while (!ranges.empty() && ranges.begin()->bits == bits &&
                   question.prefixes.size() < ranges_a_question) {
                question.prefixes.push_back(ranges.extract(ranges.begin()).value().prefix);
            }
            // The question lists no objects, so the node reports every object that it has in these ranges as different.
            const codec::range_differences answer = co_await ask(std::move(question));
            found->insert(answer.names.begin(), answer.names.end());
            for (const std::uint64_t prefix : answer.overflowed) {
                const auto halves = name_range{bits, prefix}.halves();
                ranges.insert(halves.begin(), halves.end());
            }
        }
    }

    [[nodiscard]] net::task<objects> fetch(const names* wanted) {
        std::vector<std::uint64_t> left(wanted->rbegin(), wanted->rend());
        objects found;
        std::vector<std::byte> parts;
        while (!left.empty()) {
            codec::object_request question{
                .request = ++questions_, .names = {}, .digests = {}, .offset = parts.size()};
            const std::size_t count = parts.empty() ? std::min(left.size(), names_a_request) : 1;
            question.names.assign(left.rbegin(), left.rbegin() + static_cast<std::ptrdiff_t>(count));
            question.digests.resize(count);
            const codec::frame sent = codec::encode(question, node_.limits());
            const codec::frame received = co_await node_.ask(sent, codec::frame_kind::object_copies);
            const auto answer = codec::decode<codec::object_copies>(received.payload(), node_.limits());
            for (const codec::object_copy& each : answer.copies) {
                if (answer.offset != parts.size() || left.empty()) {
                    // The earlier parts belong to a state of the object that the node no longer has.
                    parts.clear();
                    break;
                }
                parts.insert(parts.end(), each.state.begin(), each.state.end());
                if (answer.total <= parts.size()) {
                    found[left.back()] = {each.type, std::string(key_text(each.key)),
                                          std::exchange(parts, {}), each.hash};
                    left.pop_back();
                }
            }
        }
        co_return found;
    }

private:
    [[nodiscard]] net::task<codec::range_differences> ask(codec::range_sketches question) {
        const codec::frame sent = codec::encode(question, node_.limits());
        const codec::frame answer = co_await node_.ask(sent, codec::frame_kind::range_differences);
        co_return codec::decode<codec::range_differences>(answer.payload(), node_.limits());
    }

    visitor& node_;
    std::uint64_t questions_ = 0;
};

class comparer {
public:
    comparer(visitor& first, visitor& second, const type_registry& types) noexcept
        : first_(first), second_(second), types_(types) {}

    /// Fills in everything except compared_node::node.
    [[nodiscard]] net::task<comparison> run() {
        const codec::state_digest first = co_await first_.digest();
        const codec::state_digest second = co_await second_.digest();
        if (first.scope != second.scope) {
            throw_error(errc::unsupported_type,
                        "comparing two nodes: expected both to have the same object types and "
                        "the same secret, found different ones");
        }
        objects_ = std::max(first.objects, second.objects);
        comparison result{
            {{}, first.objects, from_wire(first.has)}, {{}, second.objects, from_wire(second.has)}, {}};
        // Both nodes can have the same sum for a range by chance, although their objects differ. In that case, the
        // differences found do not add up to the total difference, and the search is repeated with other ranges.
        field_element left = field_element(first.states) - field_element(second.states);
        for (unsigned bits = 12; bits > 9 && left != field_element(); --bits) {
            co_await search(bits);
            left = field_element(first.states) - field_element(second.states) - difference();
        }
        if (!first_copies().empty()) {
            co_await net::sleep_for(std::chrono::seconds(1));
            co_await fetch();
        }
        for (const auto& [name, copy] : first_copies()) {
            if (copy.hash != second_copies().at(name).hash) {
                result.differing.push_back(judge(copy, second_copies().at(name)));
            }
        }
        std::ranges::sort(result.differing, {}, &differing_object::key);
        co_return result;
    }

private:
    /// Finds the objects in all ranges whose sums differ. The search starts with 2^`bits` ranges.
    [[nodiscard]] net::task<> search(unsigned bits) {
        std::vector<name_range> open{name_range()};
        std::set<name_range> small;
        while (!open.empty()) {
            const name_range range = open.back();
            open.pop_back();
            const unsigned next = std::min(range.bits == 0 ? bits : range.bits + 6, field_element::bits);
            const std::uint64_t begin = range.prefix << (next - range.bits);
            const std::uint32_t count = std::uint32_t{1} << (next - range.bits);
            const auto sums =
                co_await net::when_all(first_.sums(next, begin, count), second_.sums(next, begin, count));
            const auto& [ours, theirs] = sums;
            for (std::size_t at = 0; at < count; ++at) {
                if (ours[at] != theirs[at]) {
                    const name_range part{next, begin + at};
                    if (objects_ >> next < objects_a_range || next == field_element::bits) {
                        small.insert(part);
                    } else {
                        open.push_back(part);
                    }
                }
            }
        }
        // Query both nodes concurrently. Otherwise, a node could close its connection after seconds without a query.
        while (!small.empty()) {
            std::set<name_range> next;
            while (!small.empty() && next.size() < source::ranges_a_question) {
                next.insert(next.end(), small.extract(small.begin()).value());
            }
            source::names others;
            co_await net::when_all(first_.list(next, &names_), second_.list(next, &others));
            names_.merge(others);
        }
        co_await fetch();
    }

    [[nodiscard]] net::task<> fetch() {
        std::get<0>(copies_).clear();
        std::get<1>(copies_).clear();
        for (auto from = names_.begin(); from != names_.end();) {
            source::names next;
            for (; from != names_.end() && next.size() < source::names_a_request; ++from) {
                next.insert(next.end(), *from);
            }
            auto fetched = co_await net::when_all(first_.fetch(&next), second_.fetch(&next));
            std::get<0>(copies_).merge(std::get<0>(fetched));
            std::get<1>(copies_).merge(std::get<1>(fetched));
        }
        std::erase_if(names_, [&](std::uint64_t name) {
            return first_copies().at(name).hash == second_copies().at(name).hash;
        });
    }

    [[nodiscard]] const source::objects& first_copies() const noexcept { return std::get<0>(copies_); }

    [[nodiscard]] const source::objects& second_copies() const noexcept { return std::get<1>(copies_); }

    [[nodiscard]] field_element difference() const {
        field_element sum;
        for (const auto& [name, copy] : first_copies()) {
            sum += field_element(copy.hash) - field_element(second_copies().at(name).hash);
        }
        return sum;
    }

    [[nodiscard]] differing_object judge(const object_state& first, const object_state& second) const {
        const object_state& known = first.type != 0 ? first : second;
        differing_object found{known.key, {}, differing_object::lag::unknown, first.state, second.state};
        const object_type* const type = types_.find(known.type);
        if (type == nullptr || type->id() != known.type) {
            return found;
        }
        found.type = type->name();
        const auto lacks_part = [&](const object_state& one, const object_state& other) {
            const std::unique_ptr<stored_object> joined = type->create(known.key);
            if (!one.state.empty()) {
                joined->join(one.state, nullptr);
            }
            return !other.state.empty() && joined->join_if_new(other.state, nullptr);
        };
        const bool is_first_behind = lacks_part(first, second);
        const bool is_second_behind = lacks_part(second, first);
        found.behind = is_first_behind && is_second_behind ? differing_object::lag::both
                       : is_first_behind                   ? differing_object::lag::first
                       : is_second_behind                  ? differing_object::lag::second
                                                           : differing_object::lag::neither;
        return found;
    }

    source first_;
    source second_;
    const type_registry& types_;
    std::uint64_t objects_ = 0;
    source::names names_;
    std::tuple<source::objects, source::objects> copies_;
};

} // namespace

net::task<comparison> compare_nodes(visitor* first, visitor* second, const type_registry* types) {
    if (first->node() == second->node()) {
        throw_error(errc::invalid_options, "comparing two nodes: expected two different nodes, found node " +
                                               std::to_string(first->node().node) + " at both addresses");
    }
    comparer both(*first, *second, *types);
    comparison found = co_await both.run();
    found.first.node = first->node();
    found.second.node = second->node();
    co_return found;
}

} // namespace phoenix::replication
