#include "sim/udp_end.hpp"

#include "kernel/address.hpp"
#include "sim/sim_driver.hpp"
#include "sim/world_core.hpp"

#include <algorithm>
#include <cerrno>
#include <utility>

namespace phoenix::net::sim {

namespace {

using net::detail::bits_of;
using net::detail::is_any;
using net::detail::is_loopback;
using net::detail::is_multicast;
using net::detail::unmapped;
using net::detail::with_interface;

/// The memory that a kernel counts for a datagram, beyond its payload.
constexpr std::size_t datagram_overhead = 768;

bool is_for_many(const endpoint& address) noexcept {
    return is_multicast(address) || is_broadcast(address);
}

} // namespace

bool is_broadcast(const endpoint& address) noexcept {
    const std::uint32_t bits = address.family() == address_family::v4 ? bits_of(address) : 0;
    return bits == 0xffff'ffff || bits == 0x0aff'ffff || bits == 0x7fff'ffff;
}

udp_end::udp_end(sim_driver& owner, const endpoint& local, const udp_options& options)
    : binding{local, options.reuse_port, options.v6_only, options.reuse_address}, owner_(owner),
      options_(options), was_wildcard_(is_any(local)),
      capacity_(options.receive_buffer_bytes != 0 ? 2 * options.receive_buffer_bytes
                                                  : owner.around().options().connection_bytes) {}

endpoint udp_end::address_for_answers(const endpoint& asked) const noexcept {
    if (!is_for_many(asked)) {
        return asked.with_port(0);
    }
    return asked.family() == address_family::v4 ? owner_.source_for(asked, 0) : endpoint();
}

int udp_end::connect(const endpoint& address) {
    packet path;
    if (const int refusal = route(address, endpoint(), path); refusal != 0) {
        return refusal;
    }
    peer = path.to;
    local = is_any(local) ? path.from : local;
    return 0;
}

int udp_end::receive(recv_from_op& operation) {
    if (failure_ != 0) {
        return std::exchange(failure_, 0);
    }
    if (arrived_.empty()) {
        return -EAGAIN;
    }
    const std::size_t count = owner_.part_to_send(std::min(arrived_.size(), datagram_batch));
    for (std::size_t i = 0; i < count; ++i) {
        const packet& next = arrived_.front();
        const std::size_t size = std::min(next.data.size(), operation.buffers[i].size());
        std::copy_n(next.data.begin(), size, operation.buffers[i].begin());
        operation.received[i] = {.data = operation.buffers[i].first(size),
                                 .peer = next.from,
                                 .local = was_wildcard_ ? address_for_answers(next.to) : endpoint(),
                                 .destination = next.to,
                                 .truncated_bytes = next.data.size() - size};
        occupied_ -= next.data.size() + datagram_overhead;
        arrived_.pop_front();
    }
    return static_cast<int>(count);
}

int udp_end::send(const send_to_op& operation) {
    int count = 0;
    for (const datagram& each :
         operation.datagrams.first(std::min(operation.datagrams.size(), datagram_batch))) {
        if (const int refusal = send(each); refusal != 0) {
            return count > 0 ? count : refusal;
        }
        ++count;
    }
    return count;
}

int udp_end::route(const endpoint& receiver, const endpoint& source, packet& out) const {
    if (receiver.family() != address_family::v4 && local.family() == address_family::v4) {
        return -EAFNOSUPPORT;
    }
    endpoint to = with_interface(unmapped(receiver), 0);
    if (to.port() == 0) {
        return -EINVAL;
    }
    const bool has_address = !is_any(local) && !is_for_many(local);
    if (is_any(to)) {
        // The wildcard address stands for the machine itself.
        const bool is_own = has_address && local.family() == to.family();
        to = is_own ? local.with_port(to.port()) : owner_.source_for(to, to.port());
    }
    const node_number there = owner_.node_of(to);
    const bool is_v4 = to.family() == address_family::v4;
    if ((there == 0 && !is_for_many(to)) ||
        (is_v4 && local.family() == address_family::v6 && (v6_only || !is_any(local)))) {
        return -ENETUNREACH;
    }
    if (is_broadcast(to) && !options_.broadcast) {
        return -EACCES;
    }
    out.to = to;
    out.from = source.is_ip() ? source.with_port(local.port())
               : has_address  ? local
                              : owner_.source_for(to, local.port());
    return owner_.is_here(out.from) && (!is_loopback(out.from) || there == owner_.number()) ? 0 : -EINVAL;
}

int udp_end::send(const datagram& message) {
    const bool names_peer = message.peer.family() != address_family::none;
    if (!names_peer && !peer.is_ip()) {
        return -EDESTADDRREQ;
    }
    packet sent;
    if (const int refusal = route(names_peer ? message.peer : peer, message.local, sent); refusal != 0) {
        return refusal;
    }
    const endpoint& to = sent.to;
    if (message.data.size() > (to.family() == address_family::v4 ? 65'507U : 65'527U)) {
        return -EMSGSIZE;
    }
    if (failure_ != 0) {
        return std::exchange(failure_, 0);
    }
    sent.data.assign(message.data.begin(), message.data.end());
    sent.is_from_connected = peer.is_ip();
    owner_.around().trace(sent.data);
    if (!is_for_many(to) || is_loopback(to)) {
        send_over_link(sent, owner_.node_of(to));
        return 0;
    }
    for (const node_number each : owner_.around().udp_ports().machines_at(to.port())) {
        send_over_link(sent, each);
    }
    return 0;
}

void udp_end::send_over_link(const packet& sent, node_number there) {
    world_core& all = owner_.around();
    const node_number here = owner_.number();
    if (there == here) {
        all.at(all.due_over(here, here, 0), [&all, sent, here] { arrive(all, sent, here, here); });
        return;
    }
    const link& way = all.link_between(here, there);
    const bool is_overloaded = way.free_at - all.now() > all.time_to_send(all.options().connection_bytes);
    const int copies = way.is_open() && !is_overloaded ? all.copies_of_datagram() : 0;
    for (int copy = 0; copy < std::max(copies, 1); ++copy) {
        journal_entry entry{.what = happening::sent, .node = here, .peer = there, .bytes = sent.data.size()};
        entry.number = all.number_message();
        all.tell(entry);
        const monotonic_time due = copies > 0 ? all.due_over(here, there, sent.data.size()) : all.now();
        entry.duration = due - all.now();
        all.at(due, [&all, &way, sent, entry, is_lost = copies == 0]() mutable {
            const bool is_taken = !is_lost && way.is_open() && arrive(all, sent, entry.node, entry.peer);
            all.count_message(entry.node, entry.peer, is_taken ? entry.bytes : 0);
            entry.what = is_taken ? happening::arrived : happening::lost;
            all.tell(entry);
        });
    }
}

bool udp_end::arrive(world_core& all, const packet& arrived, node_number here, node_number there) {
    if (!is_for_many(arrived.to)) {
        binding* const receiver = all.udp_ports().receiver_at(there, arrived.to, arrived.from);
        if (receiver == nullptr && arrived.is_from_connected) {
            refuse(all, arrived, here, there);
        }
        return receiver != nullptr && static_cast<udp_end*>(receiver)->take(arrived, arrived.to);
    }
    bool is_taken = false;
    for (binding* const each : all.udp_ports().receivers_at(there, arrived.to, arrived.from)) {
        auto& receiver = static_cast<udp_end&>(*each);
        const auto group = std::ranges::find(
            receiver.groups, arrived.to, [](const endpoint& joined) { return with_interface(joined, 0); });
        if (is_broadcast(arrived.to)) {
            is_taken |= receiver.take(arrived, arrived.to);
        } else if (group != receiver.groups.end()) {
            is_taken |= receiver.take(arrived, *group);
        }
    }
    return is_taken;
}

void udp_end::refuse(world_core& all, const packet& unwanted, node_number here, node_number there) {
    const machine& refusing = all.at_machine(there);
    if (!refusing.has_power || refusing.starts == 0 || !all.link_between(there, here).is_open()) {
        return;
    }
    all.at(all.due_over(there, here, 0), [&all, here, from = unwanted.from, to = unwanted.to] {
        auto* const sender = static_cast<udp_end*>(all.udp_ports().receiver_at(here, from, to));
        if (sender != nullptr && sender->peer == to) {
            sender->failure_ = -ECONNREFUSED;
            sender->wake_receiver();
        }
    });
}

bool udp_end::take(const packet& arrived, const endpoint& destination) {
    if (occupied_ >= capacity_) {
        return false;
    }
    occupied_ += arrived.data.size() + datagram_overhead;
    arrived_.push_back({arrived.data, arrived.from, destination});
    wake_receiver();
    return true;
}

void udp_end::wake_receiver() {
    if (receiving != nullptr) {
        recv_from_op& waiting = *std::exchange(receiving, nullptr);
        owner_.complete(waiting, receive(waiting));
    }
}

} // namespace phoenix::net::sim
