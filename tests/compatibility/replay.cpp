// Replays the messages that two peers of the latest release exchanged (recorded by record.py). A current node, built
// from this source tree, takes the place of one of the peers.
//
//   phoenix_tests_compatibility -- tests/compatibility/recording.txt
#define BOOST_TEST_MODULE phoenix.compatibility
#include <phoenix/codec/crc32c.hpp>
#include <phoenix/codec/messages.hpp>
#include <phoenix/replication/core/type_id.hpp>
#include <phoenix/replication/delta/delta_machine.hpp>
#include <phoenix/replication/session/handshake.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <cstdio>
#include <fstream>
#include <map>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

#include <resp/redis_value.hpp>

namespace {

using namespace phoenix;
using namespace std::chrono_literals;
using codec::frame_kind;
using replication::handshake;
using side = handshake::side;

struct recorded_frame {
    side from{};
    codec::frame frame;
};

struct recording {
    std::string secret;
    std::string cluster;
    std::vector<recorded_frame> frames;
    /// The values that both peers had in the end, sorted.
    std::vector<std::string> content;

    [[nodiscard]] const codec::frame& first(side from, frame_kind kind) const {
        const auto found = std::ranges::find_if(frames, [&](const recorded_frame& each) {
            return each.from == from && each.frame.kind() == kind;
        });
        BOOST_TEST_REQUIRE((found != frames.end()), "expected a recorded " << codec::to_text(kind));
        return found->frame;
    }

    template <class Message>
    [[nodiscard]] Message first(side from) const {
        return codec::decode<Message>(first(from, Message::kind).payload(), {});
    }
};

template <class Number>
Number number_of(std::string_view text, int base) {
    Number value{};
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value, base);
    if (error != std::errc() || end != text.data() + text.size()) {
        throw std::runtime_error("expected a number in the recording, found " + std::string(text));
    }
    return value;
}

/// Reads pairs of hexadecimal digits. `76*99;` stands for 99 bytes with the value 0x76.
std::vector<std::byte> from_hex(std::string_view text) {
    std::vector<std::byte> bytes;
    while (!text.empty()) {
        const std::byte each{number_of<std::uint8_t>(text.substr(0, 2), 16)};
        text.remove_prefix(std::min<std::size_t>(text.size(), 2));
        std::size_t count = 1;
        if (text.starts_with('*')) {
            const std::size_t end = std::min(text.find(';'), text.size() - 1);
            count = number_of<std::size_t>(text.substr(1, end - 1), 10);
            text.remove_prefix(end + 1);
        }
        bytes.insert(bytes.end(), count, each);
    }
    return bytes;
}

recording read_recording(const std::string& path) {
    recording read;
    std::ifstream lines(path);
    std::map<side, codec::frame_reader> readers;
    for (std::string word, rest; lines >> word && std::getline(lines >> std::ws, rest);) {
        if (word == "secret") {
            read.secret = rest;
        } else if (word == "cluster") {
            read.cluster = rest;
        } else if (word == "content") {
            read.content.push_back(rest);
        } else if (word == "dialer" || word == "acceptor") {
            const side from = word == "dialer" ? side::dialer : side::acceptor;
            codec::frame_reader& reader = readers.try_emplace(from, codec::limits{}).first->second;
            reader.feed(from_hex(rest),
                        [&](const auto& each) { read.frames.push_back({from, each.share()}); });
        }
    }
    return read;
}

const recording& recorded() {
    static const recording made = [] {
        const auto& suite = boost::unit_test::framework::master_test_suite();
        BOOST_TEST_REQUIRE(suite.argc == 2,
                           "expected the path of the recording as the only argument after --");
        recording read = read_recording(suite.argv[1]);
        BOOST_TEST_REQUIRE(!read.frames.empty(), "expected frames in " << suite.argv[1]);
        return read;
    }();
    return made;
}

const replication::type_registry& types() {
    static const replication::type_registry made = [] {
        replication::type_registry all;
        resp::add_redis_value(all);
        return all;
    }();
    return made;
}

template <class... Messages>
bool decode_as_one_of(const codec::frame& frame) {
    return ((frame.kind() == Messages::kind &&
             (static_cast<void>(codec::decode<Messages>(frame.payload(), {})), true)) ||
            ...);
}

crdt::replica_id from_wire(const codec::identity& of) {
    return {of.node, of.incarnation};
}

replication::digest256 proof_of(side from, const codec::frame& dialers_hello,
                                const codec::frame& acceptors_hello) {
    return replication::hmac_sha256(
        recorded().secret,
        from == side::dialer ? std::string_view("phoenix dialer\0", 15)
                             : std::string_view("phoenix acceptor\0", 17),
        replication::sha256({dialers_hello.payload(), acceptors_hello.payload()}));
}

/// Replays the recorded handshake with a current node in the role `mine`. Neither side may refuse the other.
void meet(side mine, const std::vector<codec::type_entry>& my_types) {
    const side theirs = mine == side::dialer ? side::acceptor : side::dialer;
    const auto replaced = recorded().first<codec::hello>(mine);
    replication::handshake_options how;
    how.self = from_wire(replaced.self);
    how.cluster = recorded().cluster;
    how.secret = recorded().secret;
    how.types = my_types;
    for (const auto& each : types().all()) {
        if (each->previous_id() != 0) {
            how.previous_types.push_back(
                {each->name(), replication::type_fingerprint(each->name(), each->version() - 1)});
        }
    }
    handshake greeting(mine, how, {replaced.wall_us, replaced.nonce}, [](std::uint64_t) { return 0; });
    const codec::frame& their_hello = recorded().first(theirs, frame_kind::hello);
    const codec::frame& dialers = mine == side::dialer ? greeting.hello() : their_hello;
    const codec::frame& acceptors = mine == side::dialer ? their_hello : greeting.hello();
    const auto my_hello = codec::decode<codec::hello>(greeting.hello().payload(), {});
    BOOST_TEST(my_hello.wire_min <= recorded().first<codec::hello>(theirs).wire_max);

    std::vector<codec::frame> answers = greeting.receive(their_hello);
    for (const codec::frame& each : {codec::encode(codec::proof{proof_of(theirs, dialers, acceptors)}),
                                     recorded().first(theirs, frame_kind::welcome)}) {
        for (codec::frame& answer : greeting.receive(each)) {
            answers.push_back(std::move(answer));
        }
    }
    BOOST_TEST(greeting.is_complete());
    BOOST_TEST((greeting.peer().replica == from_wire(recorded().first<codec::hello>(theirs).self)));

    // The release accepts nothing but a proof and a welcome, in this order.
    BOOST_TEST_REQUIRE(answers.size() == 2U);
    BOOST_TEST_REQUIRE((answers[0].kind() == frame_kind::proof && answers[1].kind() == frame_kind::welcome));
    BOOST_TEST(
        (codec::decode<codec::proof>(answers[0].payload(), {}).mac == proof_of(mine, dialers, acceptors)));
    const auto my_welcome = codec::decode<codec::welcome>(answers[1].payload(), {});
    const auto their_welcome = recorded().first<codec::welcome>(theirs);
    BOOST_TEST((my_welcome.types == their_welcome.types),
               "expected a welcome with exactly the types that the release has");
    BOOST_TEST(my_welcome.frame_bytes_max >= their_welcome.frame_bytes_max);
    BOOST_TEST(my_welcome.entries_max >= their_welcome.entries_max);
    BOOST_TEST(my_welcome.key_bytes_max >= their_welcome.key_bytes_max);
    BOOST_TEST(my_welcome.object_bytes_max >= their_welcome.object_bytes_max);
}

std::vector<codec::type_entry> type_entries() {
    std::vector<codec::type_entry> entries;
    for (const auto& each : types().all()) {
        entries.push_back({each->name(), each->fingerprint()});
    }
    std::ranges::sort(entries, {}, &codec::type_entry::name);
    return entries;
}

/// Long values are represented by their size and checksum.
std::string text_of(std::string_view value) {
    constexpr std::size_t size_max = 40;
    if (value.size() <= size_max) {
        return std::string(value);
    }
    char sum[9];
    std::snprintf(sum, sizeof sum, "%08x",
                  static_cast<unsigned>(codec::crc32c(std::as_bytes(std::span(value)))));
    return std::to_string(value.size()) + ":" + sum;
}

/// Describes all values in the same way as record.py.
std::vector<std::string> describe(const replication::object_store& objects) {
    std::vector<std::string> lines;
    for (std::size_t place = 0; place < objects.places(); ++place) {
        const std::string key(objects.at(place).key());
        const auto& value = objects.read<resp::redis_value>(key);
        if (value.visible() == resp::redis_value::type::none) {
            continue;
        }
        resp::scalar::digits room;
        if (value.string().exists()) {
            lines.push_back("string " + key + " " + text_of(value.string().text(room)));
        }
        for (const std::string_view each : value.members()) {
            lines.push_back("member " + key + " " + std::string(each));
        }
        for (const auto& [name, field] : value.fields()) {
            lines.push_back("field " + key + " " + std::string(name) + " " + text_of(field.text(room)));
        }
        if (value.deadline() != resp::never) {
            lines.push_back("deadline " + key + " " + std::to_string(value.deadline() / 1000));
        }
    }
    std::ranges::sort(lines);
    return lines;
}

/// A current delta machine that takes the place of the recorded dialer.
class current_dialer {
public:
    current_dialer()
        : objects_(types(), from_wire(recorded().first<codec::hello>(side::dialer).self)),
          machine_(objects_) {
        const auto peer = recorded().first<codec::hello>(side::acceptor);
        objects_.set_wall_time(peer.wall_us);
        machine_.link_up(
            now_, link_,
            {from_wire(peer.self), recorded().first<codec::welcome>(side::acceptor).window_bytes});
        tick();
    }

    void receive(const codec::frame& frame) {
        if (std::ranges::find(machine_.kinds(), frame.kind()) != machine_.kinds().end()) {
            machine_.receive(now_, link_, frame);
            tick();
        }
    }

    /// Mirrors a frame that the recorded dialer sent. If that frame asks for a report, the machine asks for one, too;
    /// otherwise the machine would refuse the recorded answer. If the frame requests a state transfer, checks that the
    /// machine has requested the same transfer.
    void repeat(const codec::frame& frame) {
        if (frame.kind() == frame_kind::report) {
            const std::uint64_t asked = codec::decode<codec::report>(frame.payload(), {}).asks;
            for (; questions_ < asked; ++questions_) {
                machine_.reports().ask_all();
            }
            tick();
        } else if (frame.kind() == frame_kind::transfer_request) {
            const auto theirs = codec::decode<codec::transfer_request>(frame.payload(), {});
            BOOST_TEST((requested_ == theirs), "expected the same transfer request as in the recording");
        }
    }

    [[nodiscard]] const replication::object_store& objects() const noexcept { return objects_; }

    [[nodiscard]] const replication::delta_machine& machine() const noexcept { return machine_; }

private:
    void tick() {
        now_ += 1ms;
        replication::protocol_output out;
        machine_.tick(now_, out);
        for (const auto& each : out.frames) {
            if (each.frame.kind() == frame_kind::transfer_request) {
                requested_ = codec::decode<codec::transfer_request>(each.frame.payload(), {});
            }
        }
        for (const auto& each : out.failed) {
            BOOST_FAIL("expected no failed link, found: " << each.why);
        }
    }

    static constexpr replication::link_id link_{1};
    net::monotonic_time now_{1s};
    replication::object_store objects_;
    replication::delta_machine machine_;
    std::uint64_t questions_ = 0;
    std::optional<codec::transfer_request> requested_;
};

} // namespace

BOOST_AUTO_TEST_CASE(every_recorded_frame_of_the_latest_release_can_be_decoded) {
    std::map<frame_kind, int> kinds;
    for (const recorded_frame& each : recorded().frames) {
        const codec::frame& frame = each.frame;
        ++kinds[frame.kind()];
        if (frame.kind() == frame_kind::batch) {
            static_cast<void>(codec::batch_view::read(frame.payload(), {}));
        } else if (frame.kind() == frame_kind::transfer_objects) {
            static_cast<void>(codec::transfer_objects_view::read(frame.payload(), {}));
        } else {
            const bool is_known =
                decode_as_one_of<codec::hello, codec::proof, codec::welcome, codec::bye, codec::ping,
                                 codec::pong, codec::report, codec::batch_part, codec::batch_ack,
                                 codec::behind, codec::transfer_request, codec::transfer_begin,
                                 codec::transfer_part, codec::transfer_ack, codec::transfer_end,
                                 codec::transfer_cancel>(frame);
            BOOST_TEST(is_known, "expected a known kind, found " << static_cast<int>(frame.kind()));
        }
    }
    for (const frame_kind each :
         {frame_kind::batch, frame_kind::batch_part, frame_kind::behind, frame_kind::bye,
          frame_kind::transfer_objects, frame_kind::transfer_part, frame_kind::transfer_end}) {
        BOOST_TEST(kinds[each] > 0, "expected a recorded " << codec::to_text(each));
    }
}

BOOST_AUTO_TEST_CASE(a_peer_of_the_latest_release_can_dial_a_current_peer) {
    meet(side::acceptor, type_entries());
}

BOOST_AUTO_TEST_CASE(a_current_peer_can_dial_a_peer_of_the_latest_release) {
    meet(side::dialer, type_entries());
}

BOOST_AUTO_TEST_CASE(an_additional_type_does_not_prevent_a_connection_with_the_latest_release) {
    std::vector<codec::type_entry> more = type_entries();
    more.push_back({"type of a later release", 1});
    meet(side::acceptor, more);
    meet(side::dialer, more);
}

BOOST_AUTO_TEST_CASE(a_current_peer_reaches_the_same_state_as_the_latest_release) {
    current_dialer replaced;
    for (const recorded_frame& each : recorded().frames) {
        if (each.from == side::acceptor) {
            replaced.receive(each.frame);
        } else {
            replaced.repeat(each.frame);
        }
    }
    BOOST_TEST(replaced.machine().counters().transfers_joined == 1U);
    BOOST_TEST(replaced.machine().counters().batches_joined > 0U);
    BOOST_TEST(!recorded().content.empty());
    BOOST_TEST(describe(replaced.objects()) == recorded().content, boost::test_tools::per_element());
}
