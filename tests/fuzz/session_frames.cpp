// Sends arbitrary frames to a handshake or to a delta machine. Delta machines (replicator.hpp) synchronize replicas.
//
// The first eight bytes of an input select the test, and a stream of frames follows. Before these frames, a handshake
// may receive a correct hello, optionally followed by a correct proof. For some inputs, the test replaces all proofs by
// correct ones, so that the handshake accepts mutated hellos.
//
// The delta machine under test, the "victim", has two links: one to an honest machine, and one to a malicious peer, the
// "stranger", which sends the input. The victim may throw only `std::system_error`, and its memory must stay bounded.
// In the end, the victim and the honest machine must have the same batches. Their states must be equal, too, except for
// differences that a node cannot detect (see hearsay.hpp and is_alike()). A node cannot detect impersonation either, so
// the test skips frames in which the stranger poses as an honest node. At exit, the target prints how many frames of
// each kind were accepted and refused.
#include <phoenix/codec/detail/frame_reader.hpp>
#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/codec/error.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/crdt/register.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "../codec/random_frames.hpp"
#include "../codec/read_again.hpp"
#include "../replication/shard/delta/driven_replicator.hpp"
#include "hearsay.hpp"
#include "shard/replicator/replicator.hpp"
#include "transport/handshake.hpp"
#include "transport/mac.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <deque>
#include <optional>
#include <random>
#include <span>
#include <string>
#include <system_error>
#include <vector>

extern "C" std::size_t LLVMFuzzerMutate(std::uint8_t* data, std::size_t size, std::size_t max_size);

namespace {

using namespace phoenix;
using namespace phoenix::replication;
using namespace std::chrono_literals;
using codec::frame_kind;

using text_set = crdt::or_set<std::string>;
using text_register = crdt::causal_register<std::string>;

void expect(bool holds) {
    if (!holds) {
        __builtin_trap();
    }
}

constexpr std::size_t choices_bytes = 8;
constexpr std::uint64_t wall_us = 1'800'000'000'000'000;
constexpr crdt::replica_id victim_id{1, wall_us - 1000};
constexpr crdt::replica_id stranger_id{2, wall_us - 2000};
constexpr crdt::replica_id honest_id{3, wall_us - 3000};

struct tally {
    const char* title;
    std::array<std::uint64_t, 256> taken{};
    std::array<std::uint64_t, 256> refused{};

    ~tally() {
        for (std::size_t number = 0; number < taken.size(); ++number) {
            const auto name = codec::to_string(static_cast<frame_kind>(number));
            if (taken[number] + refused[number] > 0) {
                std::fprintf(stderr, "%s %-18.*s %12llu accepted %12llu refused\n", title,
                             static_cast<int>(name.size()), name.data(),
                             static_cast<unsigned long long>(taken[number]),
                             static_cast<unsigned long long>(refused[number]));
            }
        }
    }
};

tally in_handshakes{"handshake    "};
tally in_machines{"delta machine"};

constexpr codec::limits bounds{
    .frame_bytes_max = 16 * 1024, .key_bytes_max = 256, .object_bytes_max = 64 * 1024};

/// Returns the frames of a stream, and stops at the first malformed frame.
std::vector<codec::frame> frames_of(std::span<const std::byte> stream) {
    std::vector<codec::frame> found;
    try {
        codec::frame_reader reader(bounds);
        reader.feed(stream, [&](const codec::received_frame& each) { found.push_back(each.share()); });
    } catch (const std::system_error&) {
        // Return the frames that were read before the error.
    }
    return found;
}

handshake_options greeting_of(const crdt::replica_id& self) {
    handshake_options options;
    options.self = self;
    options.cluster = "fuzz";
    options.secret = "a secret of some length";
    // right_proof() makes the proofs of links whose frames are not authenticated.
    options.security.frames = frame_authentication::off;
    options.types = {{"counter", 1}, {"set", 2}};
    options.frames = bounds;
    options.window_bytes = bounds.frame_bytes_max;
    return options;
}

handshake::moment moment_of(std::byte seed) {
    handshake::moment at;
    at.time_us = wall_us;
    at.nonce.fill(seed);
    return at;
}

std::uint64_t known_incarnation(std::uint64_t node) {
    return node == stranger_id.node ? stranger_id.incarnation : 0;
}

codec::frame right_proof(const handshake_options& options, handshake::side which, const codec::frame& dialers,
                         const codec::frame& acceptors) {
    using namespace std::string_view_literals;
    const auto label = which == handshake::side::dialer ? "phoenix dialer\0"sv : "phoenix acceptor\0"sv;
    const digest256 both = sha256({sha256({dialers.payload()}), sha256({acceptors.payload()})});
    return codec::encode(codec::proof{hmac_sha256(options.secret, label, both)});
}

void meet_handshake(std::span<const std::uint8_t> choices, const std::vector<codec::frame>& frames) {
    const bool is_dialer = choices[0] % 2 == 0;
    const bool proves = choices[1] % 2 == 0;
    const auto side = is_dialer ? handshake::side::dialer : handshake::side::acceptor;
    const auto other = is_dialer ? handshake::side::acceptor : handshake::side::dialer;
    const handshake_options mine = greeting_of(victim_id);
    const handshake_options theirs = greeting_of(stranger_id);
    handshake victim(side, mine, moment_of(std::byte{1}), known_incarnation);
    const handshake peer(other, theirs, moment_of(std::byte{2}), known_incarnation);
    codec::frame their_hello = peer.hello();
    const auto proof = [&] {
        return is_dialer ? right_proof(mine, other, victim.hello(), their_hello)
                         : right_proof(mine, other, their_hello, victim.hello());
    };
    const unsigned honest_frames = choices[2] % 3;
    bool was_proved = honest_frames == 2;
    if (honest_frames > 0) {
        (void)victim.receive(their_hello);
    }
    if (honest_frames > 1) {
        (void)victim.receive(proof());
    }
    for (const codec::frame& each : frames) {
        codec::frame next = each;
        if (next.kind() == frame_kind::proof && proves) {
            next = proof();
            was_proved = true;
        }
        if (next.kind() == frame_kind::hello) {
            their_hello = next;
        }
        const auto number = static_cast<std::size_t>(next.kind());
        try {
            const auto answer = victim.receive(next);
            expect(answer.size() <= 2);
        } catch (const handshake_refused& e) {
            ++in_handshakes.refused[number];
            expect(e.is_by_peer() || e.bye().payload().size() <= bounds.frame_bytes_max);
            expect(e.highest_incarnation() == 0 || victim.is_authenticated());
            break;
        } catch (const std::system_error& e) {
            ++in_handshakes.refused[number];
            expect(e.code().category() == codec::category());
            break;
        }
        ++in_handshakes.taken[number];
        if (victim.is_complete()) {
            break;
        }
    }
    expect(was_proved || !victim.is_authenticated());
}

const type_registry& types() {
    static const type_registry made = [] {
        type_registry all;
        all.add<text_set>("set");
        all.add<text_register>("register");
        all.add<crdt::pn_counter>("counter");
        return all;
    }();
    return made;
}

delta_options small() {
    delta_options options;
    options.frames = bounds;
    options.buffer_bytes_max = 32 * 1024;
    options.buffer_batches_max = 16;
    options.window_bytes = 16 * 1024;
    options.transfer_window_bytes = 4 * 1024;
    options.acks.nodes_max = 8;
    options.acks.origins_max = 32;
    return options;
}

struct node {
    explicit node(const crdt::replica_id& self)
        : objects(types(), self, {.key_bytes_max = bounds.key_bytes_max, .clock = {}}),
          driven(objects, members, small()) {
        objects.set_wall_time(wall_us);
    }

    void write(const std::string& key, const std::string& what) {
        try {
            objects.edit<text_set>(key, [&](auto&& set) { set.add(what); });
            objects.edit<text_register>(key, [&](auto&& reg) { reg.set(what, objects.stamp()); });
            objects.change<crdt::pn_counter>(
                key, [](auto& counter, const auto& self) { return counter.increment(self, 1); });
        } catch (const std::system_error&) {
            // A counter has reached its limit.
        }
    }

    object_store objects;
    member_list members{objects.self().node};
    testing::driven_replicator driven;
    replicator& machine = *driven;
};

[[nodiscard]] bool is_honest(std::uint64_t node) {
    return node == victim_id.node || node == honest_id.node;
}

[[nodiscard]] bool names_honest(const std::vector<codec::vector_entry>& has) {
    return std::ranges::any_of(has, is_honest, [](const auto& each) { return each.origin.node; });
}

/// True if the state contains a dot of an honest node.
template <class T>
[[nodiscard]] bool stands_for_honest(std::span<const std::byte> bytes) {
    bool any = false;
    crdt::decode<T>(bytes).live().for_each_interval(
        [&](const crdt::replica_id& by, auto /*first*/, auto /*last*/) { any = any || is_honest(by.node); });
    return any;
}

[[nodiscard]] bool writes_for_honest(std::uint64_t type, std::span<const std::byte> bytes) {
    try {
        return (type == types().at<text_set>().id() && stands_for_honest<text_set>(bytes)) ||
               (type == types().at<text_register>().id() && stands_for_honest<text_register>(bytes));
    } catch (const std::system_error&) {
        return false;
    }
}

template <class Entries>
[[nodiscard]] bool write_for_honest(const Entries& entries) {
    return std::ranges::any_of(
        entries, [](const codec::entry& each) { return writes_for_honest(each.type, each.delta); });
}

/// True if the frame contains data in the name of an honest node. The test skips such frames.
bool speaks_for_others(const codec::frame& frame) {
    try {
        switch (frame.kind()) {
        case frame_kind::batch: {
            const auto message = codec::batch_view::read(frame.payload(), bounds);
            return is_honest(message.head().origin.node) ||
                   names_honest({message.restored().begin(), message.restored().end()}) ||
                   write_for_honest(message.entries());
        }
        case frame_kind::batch_part: {
            const auto message = codec::decode<codec::batch_part>(frame.payload(), bounds);
            return is_honest(message.head.origin.node) ||
                   writes_for_honest(message.part.type, message.part.bytes);
        }
        case frame_kind::behind:
            return names_honest(codec::decode<codec::behind>(frame.payload(), bounds).has);
        case frame_kind::transfer_begin: {
            const auto message = codec::decode<codec::transfer_begin>(frame.payload(), bounds);
            return names_honest(message.has) || names_honest(message.dots) ||
                   names_honest(message.mark_batches);
        }
        case frame_kind::transfer_objects:
            return write_for_honest(codec::transfer_objects_view::read(frame.payload(), bounds).entries());
        case frame_kind::transfer_part: {
            const auto message = codec::decode<codec::transfer_part>(frame.payload(), bounds);
            return writes_for_honest(message.part.type, message.part.bytes);
        }
        case frame_kind::ack:
            return names_honest(codec::decode<codec::ack>(frame.payload(), bounds).has);
        default:
            return false;
        }
    } catch (const std::system_error&) {
        return false;
    }
}

template <class T>
[[nodiscard]] bool is_alike(const T& a, const T& b) {
    return a == b;
}

/// A register keeps the first value that it sees for a dot. If a malicious peer sends two values for the same dot of
/// that peer, nodes may keep different values. Values that honest nodes wrote must be equal.
[[nodiscard]] bool is_alike(const text_register& a, const text_register& b) {
    return a.digest() == b.digest() &&
           std::ranges::equal(a.siblings(), b.siblings(), [](const auto& mine, const auto& theirs) {
               return mine.by == theirs.by && (!is_honest(mine.by.replica.node) ||
                                               (mine.time == theirs.time && mine.value == theirs.value));
           });
}

template <class T>
[[nodiscard]] T joined(T a, const T& b) {
    a.join(b);
    return a;
}

struct cluster {
    static constexpr link_id to_victim{1};

    node victim{victim_id};
    node honest{honest_id};
    net::monotonic_time now{1s};
    /// The victim's link to the stranger, if that link is up.
    std::optional<link_id> stranger;
    link_id honest_link{1};
    std::uint64_t links = 1;
    bool is_linked = false;
    /// Data that the stranger sent in state transfers or in refused batches.
    testing::hearsay said_aside{bounds};

    void link_honest() {
        if (!is_linked) {
            honest_link = link_id{++links};
            victim.machine.link_up(now, honest_link, {.replica = honest_id});
            honest.machine.link_up(now, to_victim, {.replica = victim_id});
            is_linked = true;
        }
    }

    void link_unauthenticated() {
        if (!stranger) {
            stranger = link_id{++links};
            victim.machine.link_up(now, *stranger, {.replica = stranger_id});
        }
    }

    void unlink_unauthenticated() {
        if (stranger) {
            victim.machine.link_down(now, *stranger);
            stranger.reset();
        }
    }

    /// Ticks both machines until they have nothing more to send to each other. Frames to the stranger are lost.
    void exchange() {
        for (int round = 0;; ++round) {
            expect(round < 1000);
            protocol_output said;
            victim.driven.tick(now, said);
            for (const protocol_output::failed_link& failed : said.failed) {
                // The victim must never close the link to the honest node.
                expect(failed.link != honest_link);
                if (failed.link == stranger) {
                    unlink_unauthenticated();
                }
            }
            protocol_output answered;
            honest.driven.tick(now, answered);
            expect(answered.failed.empty());
            std::size_t moved = 0;
            for (const auto& [link, frame] : said.frames) {
                if (frame.kind() == frame_kind::transfer_request) {
                    const auto asked =
                        codec::decode<codec::transfer_request>(frame.payload(), bounds).transfer;
                    said_aside.asked(link == stranger ? asked : 0);
                }
                if (link == honest_link) {
                    honest.machine.receive(now, to_victim, frame);
                    ++moved;
                }
            }
            for (const auto& [link, frame] : answered.frames) {
                victim.machine.receive(now, honest_link, frame);
                ++moved;
            }
            if (moved == 0) {
                return;
            }
        }
    }

    void receive(const codec::frame& frame) {
        if (!stranger || speaks_for_others(frame)) {
            return;
        }
        const auto kind = frame.kind();
        const auto number = static_cast<std::size_t>(kind);
        const crdt::version_vector told = victim.machine.links().at(*stranger).peer.has;
        const bool is_believed = !told.leq(victim.machine.joined());
        const std::uint64_t changes = victim.objects.changes();
        try {
            victim.machine.receive(now, *stranger, frame);
            ++in_machines.taken[number];
        } catch (const std::system_error&) {
            ++in_machines.refused[number];
            unlink_unauthenticated();
            if (kind == frame_kind::batch && victim.objects.changes() > changes) {
                said_aside.in_broken(frame);
            }
        }
        if (kind == frame_kind::transfer_objects || kind == frame_kind::transfer_part) {
            said_aside.in_transfer(frame, told, is_believed);
        }
    }

    void expect_bounded() const {
        const delta_options options = small();
        const replicator& machine = victim.machine;
        // The newest batch stays in the buffer, however large it is.
        expect(machine.log().bytes() <= options.buffer_bytes_max + 2 * bounds.object_bytes_max);
        expect(machine.log().batches() <= options.buffer_batches_max);
        expect(machine.others().peers().all().size() <= options.acks.nodes_max);
        expect(machine.joined().size() <= options.acks.origins_max);
        for (const auto& [id, peer] : machine.others().peers().all()) {
            expect(peer.has.size() <= options.acks.origins_max);
        }
        for (const auto& [id, link] : machine.links()) {
            expect(link.sender.window().bytes() <= options.window_bytes + 2 * bounds.object_bytes_max);
            expect(link.receiver.held_bytes() <= 2 * bounds.object_bytes_max);
        }
    }

    template <class T>
    void expect_equal() const {
        for (const node* each : {&victim, &honest}) {
            for (std::size_t index = 0; index < each->objects.indices(); ++index) {
                const stored_object& object = each->objects.at(index);
                if (&object.type() == &types().at<T>()) {
                    expect_equal<T>(object.key());
                }
            }
        }
    }

    /// Checks that the victim has everything that the honest node has. The victim may have additional data only in the
    /// cases that hearsay.hpp describes.
    template <class T>
    void expect_equal(std::string_view key) const {
        const T& mine = victim.objects.read<T>(key);
        const T& theirs = honest.objects.read<T>(key);
        expect(is_alike(joined(theirs, mine), mine));
        const T most =
            joined(theirs, said_aside.believed<T>(types().at<T>().id(), key, victim.machine.joined()));
        expect(is_alike(joined(most, mine), most));
    }
};

void meet_machine(std::span<const std::uint8_t> choices, const std::vector<codec::frame>& frames) {
    cluster all;
    // If there are more batches than the log keeps, a new node needs a state transfer.
    for (unsigned i = 0; i < choices[1] % 32; ++i) {
        all.victim.write(std::to_string(i % 4), std::to_string(i));
        (void)all.victim.machine.close_batch(all.now);
    }
    const unsigned honest_from = choices[2] % 8;
    all.link_unauthenticated();
    for (std::size_t at = 0; at < frames.size(); ++at) {
        if (at == honest_from) {
            all.link_honest();
        }
        all.receive(frames[at]);
        switch (choices[3 + at % 5] % 8) {
        case 0:
            all.now += 40ms;
            break;
        case 1:
            all.now += 3s;
            break;
        case 2:
            all.victim.write("v", std::to_string(at));
            break;
        case 3:
            all.honest.write("h", std::to_string(at));
            break;
        default:
            break;
        }
        all.exchange();
        all.expect_bounded();
        all.link_unauthenticated();
    }
    all.unlink_unauthenticated();
    all.link_honest();
    all.victim.write("last of the victim", "tea");
    all.honest.write("last of the honest", "tea");
    for (int i = 0; i < 40; ++i) {
        all.now += 1s;
        all.exchange();
    }
    all.expect_bounded();
    expect(all.victim.machine.joined() == all.honest.machine.joined());
    all.expect_equal<text_set>();
    all.expect_equal<text_register>();
    all.expect_equal<crdt::pn_counter>();
}

/// Returns a frame that the stranger could send, often with valid batch, transfer and sequence numbers.
codec::frame likely_frame(std::minstd_rand& random) {
    const codec::identity self = to_wire(stranger_id);
    const auto below = [&](std::uint64_t end) {
        return std::uint64_t{random()} % end;
    };
    const std::uint64_t number = 1 + below(3);
    const codec::batch_head head{self, number, number, {wall_us, 0}, 0, number, below(2) == 0};
    const std::string key = std::to_string(below(4));
    const auto key_bytes = std::as_bytes(std::span(key));
    text_set set;
    text_register reg;
    for (std::uint64_t i = 0; i <= below(4); ++i) {
        const std::string what = std::string(below(40), 'x') + std::to_string(i);
        set.add(stranger_id, what);
        reg.set(stranger_id, what, {wall_us + below(3), 0});
    }
    const bool is_set = below(4) > 0;
    const std::uint64_t type = is_set ? types().at<text_set>().id() : types().at<text_register>().id();
    const std::vector<std::byte> bytes = is_set ? crdt::encode(set) : crdt::encode(reg);
    codec::entries_writer writer(bounds);
    writer.add(type, key_bytes, bytes);
    const codec::object_part part{type, key_bytes, 0, bytes.size(), bytes};
    switch (below(12)) {
    case 0:
        return codec::encode(codec::ack{.has = {{self, number}}, .links = 1});
    case 1:
        return codec::encode(
            codec::ack{.has = {{{5, wall_us}, number}}, .joined_us = wall_us, .wants_times = true});
    case 2:
        return codec::encode(codec::behind{{{self, 1 + below(5)}}});
    case 3:
        return codec::encode(codec::transfer_begin{.transfer = 1 + below(2),
                                                   .has = {{self, 4}},
                                                   .latest = {wall_us, 0},
                                                   .objects = 1,
                                                   .dots = {{self, 4}},
                                                   .mark_batches = {{self, number}},
                                                   .mark_dots = {{self, number}},
                                                   .is_complete = true});
    case 4:
        return writer.finish(1 + below(2), below(3));
    case 5:
        return codec::encode(codec::transfer_part{1 + below(2), part, below(3)});
    case 6:
        return codec::encode(codec::transfer_end{1 + below(2), below(3), below(3), 0});
    case 7:
        return codec::encode(codec::transfer_request{1 + below(3), to_wire(victim_id), below(3)});
    case 8:
        return codec::encode(codec::transfer_ack{1 + below(3), below(4)});
    case 9:
        return codec::encode(codec::batch_part{head, part});
    case 10:
        return codec::encode(codec::ack{});
    default:
        return writer.finish(head);
    }
}

codec::frame likely_greeting(std::minstd_rand& random) {
    const handshake_options options = greeting_of(stranger_id);
    switch (random() % 4) {
    case 0:
    case 1: {
        codec::hello mine;
        mine.wire_max = static_cast<std::uint16_t>(codec::wire_version_max + random() % 2);
        mine.cluster = options.cluster;
        mine.node = stranger_id.node;
        mine.incarnation = stranger_id.incarnation + random() % 3 - 1;
        mine.wall_us = wall_us + random() % 2 * 29'000'000;
        mine.nonce.fill(static_cast<std::byte>(random()));
        return codec::encode(mine);
    }
    case 2:
        return codec::encode(codec::proof{});
    default: {
        codec::welcome mine;
        mine.software = options.software;
        mine.frames = options.frames;
        mine.window_bytes = options.window_bytes;
        mine.types = options.types;
        return codec::encode(mine);
    }
    }
}

std::vector<std::size_t> starts(std::span<const std::uint8_t> stream) {
    std::vector<std::size_t> found;
    for (std::size_t at = 0; at + codec::frame_header::size <= stream.size();) {
        found.push_back(at);
        at += codec::frame_bytes(
            codec::frame_header::read(reinterpret_cast<const std::byte*>(stream.data() + at)).length);
    }
    return found;
}

bool is_greeting(std::span<const std::uint8_t> choices) {
    return choices[0] % 8 < 2;
}

void append(std::vector<std::uint8_t>& out, const codec::frame& made) {
    const auto* const bytes = reinterpret_cast<const std::uint8_t*>(made.bytes().data());
    out.insert(out.end(), bytes, bytes + made.bytes().size());
}

} // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    if (size < choices_bytes) {
        return 0;
    }
    const std::span choices(data, choices_bytes);
    const auto frames = frames_of(std::as_bytes(std::span(data, size).subspan(choices_bytes)));
    if (is_greeting(choices)) {
        meet_handshake(choices, frames);
    } else {
        meet_machine(choices, frames);
    }
    return 0;
}

extern "C" std::size_t LLVMFuzzerCustomMutator(std::uint8_t* data, std::size_t size, std::size_t max_size,
                                               unsigned int seed) {
    std::minstd_rand random(seed);
    std::vector<std::uint8_t> out(data, data + std::min(size, choices_bytes));
    out.resize(choices_bytes);
    const std::span stream = std::span(data, size).subspan(std::min(size, choices_bytes));
    const auto found = starts(stream);
    const auto choice = random() % 16;
    if (choice == 0 || size < choices_bytes) {
        for (std::uint8_t& each : out) {
            each = static_cast<std::uint8_t>(random());
        }
        out.insert(out.end(), stream.begin(), stream.end());
    } else if (choice <= 6 || found.empty()) {
        codec::testing::random_frames from(random());
        const std::size_t at = found.empty() ? 0 : random() % (found.size() + 1);
        const std::size_t split = at < found.size() ? found[at] : stream.size();
        out.insert(out.end(), stream.begin(), stream.begin() + static_cast<std::ptrdiff_t>(split));
        append(out, choice > 4         ? codec::testing::some_frame(from)
                    : is_greeting(out) ? likely_greeting(random)
                                       : likely_frame(random));
        out.insert(out.end(), stream.begin() + static_cast<std::ptrdiff_t>(split), stream.end());
    } else {
        // Mutate the payload of a frame, and give it a correct header.
        const std::size_t chosen = found[random() % found.size()];
        const auto header =
            codec::frame_header::read(reinterpret_cast<const std::byte*>(stream.data() + chosen));
        const std::size_t begin = chosen + codec::frame_header::size;
        const std::size_t length = std::min<std::size_t>(header.length, stream.size() - begin);
        std::vector<std::uint8_t> payload(stream.begin() + static_cast<std::ptrdiff_t>(begin),
                                          stream.begin() + static_cast<std::ptrdiff_t>(begin + length));
        payload.resize(length + 64);
        payload.resize(LLVMFuzzerMutate(payload.data(), length, payload.size()));
        const std::size_t end = std::min(stream.size(), chosen + codec::frame_bytes(header.length));
        out.insert(out.end(), stream.begin(), stream.begin() + static_cast<std::ptrdiff_t>(chosen));
        append(out,
               codec::frame::of(header.kind, codec::lane_of(header.kind), std::as_bytes(std::span(payload))));
        out.insert(out.end(), stream.begin() + static_cast<std::ptrdiff_t>(end), stream.end());
    }
    const std::size_t kept = std::min(out.size(), max_size);
    std::memcpy(data, out.data(), kept);
    return kept;
}
