#include "sim/udp_end.hpp"

#include "kernel/address.hpp"
#include "sim/sim_driver.hpp"
#include "sim/world_core.hpp"

#include <algorithm>
#include <cerrno>
#include <utility>

namespace phoenix::net::sim {

namespace {

using net::detail::is_any;
using net::detail::is_loopback;
using net::detail::is_multicast;
using net::detail::unmapped;

/// The memory that a kernel counts for a datagram, beyond its payload.
constexpr std::size_t datagram_overhead = 768;

bool is_broadcast(const endpoint& address) noexcept {
    return address == endpoint::ipv4({255, 255, 255, 255}, address.port());
}

bool is_for_many(const endpoint& address) noexcept {
    return is_multicast(address) || is_broadcast(address);
}

} // namespace

udp_end::udp_end(sim_driver& owner, const endpoint& local, const udp_options& options)
    : binding{local, options.reuse_address || options.reuse_port, options.v6_only}, owner_(owner),
      options_(options),
      capacity_(options.receive_buffer_bytes != 0 ? 2 * options.receive_buffer_bytes
                                                  : owner.around().options().connection_bytes) {}

endpoint udp_end::address_for_answers(const endpoint& asked) const noexcept {
    if (!is_for_many(asked)) {
        return asked.with_port(0);
    }
    return asked.family() == address_family::v4 ? owner_.source_for(asked, 0) : endpoint();
}

int udp_end::receive(recv_from_op& operation) {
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
                                 .local = is_any(local) ? address_for_answers(next.to) : endpoint(),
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

int udp_end::send(const datagram& message) {
    const endpoint to = unmapped(message.peer);
    const bool is_v4 = to.family() == address_family::v4;
    const node_number here = owner_.number();
    const node_number there = to.is_ip() ? owner_.node_of(to) : 0;
    if (to.port() == 0) {
        return -EINVAL;
    }
    if (!is_v4 && local.family() == address_family::v4) {
        return -EAFNOSUPPORT;
    }
    if ((there == 0 && !is_for_many(to)) ||
        (is_v4 && local.family() == address_family::v6 && (v6_only || !is_any(local)))) {
        return -ENETUNREACH;
    }
    if (message.data.size() > (is_v4 ? 65'507U : 65'527U)) {
        return -EMSGSIZE;
    }
    if (is_broadcast(to) && !options_.broadcast) {
        return -EACCES;
    }
    const endpoint from = message.local.is_ip()                    ? message.local.with_port(local.port())
                          : !is_any(local) && !is_multicast(local) ? local
                                                                   : owner_.source_for(to, local.port());
    if (!owner_.is_here(from) || (is_loopback(from) && there != here)) {
        return -EINVAL;
    }
    const packet sent{{message.data.begin(), message.data.end()}, from, to};
    owner_.around().trace(sent.data);
    if (!is_for_many(to)) {
        send_over_link(sent, there);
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
        all.at(all.due_over(here, here, 0), [&all, sent, here] { arrive(all, sent, here); });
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
            const bool is_taken = !is_lost && way.is_open() && arrive(all, sent, entry.peer);
            all.count_message(entry.node, entry.peer, is_taken ? entry.bytes : 0);
            entry.what = is_taken ? happening::arrived : happening::lost;
            all.tell(entry);
        });
    }
}

bool udp_end::arrive(world_core& all, const packet& arrived, node_number there) {
    if (!is_for_many(arrived.to)) {
        binding* const receiver = all.udp_ports().receiver_at(there, arrived.to, arrived.from);
        return receiver != nullptr && static_cast<udp_end*>(receiver)->take(arrived);
    }
    bool is_taken = false;
    for (binding* const each : all.udp_ports().receivers_at(there, arrived.to)) {
        auto& receiver = static_cast<udp_end&>(*each);
        if (is_broadcast(arrived.to) || receiver.groups.contains(arrived.to)) {
            is_taken |= receiver.take(arrived);
        }
    }
    return is_taken;
}

bool udp_end::take(const packet& arrived) {
    if (occupied_ >= capacity_) {
        return false;
    }
    occupied_ += arrived.data.size() + datagram_overhead;
    arrived_.push_back(arrived);
    if (receiving != nullptr) {
        recv_from_op& waiting = *std::exchange(receiving, nullptr);
        owner_.complete(waiting, receive(waiting));
    }
    return true;
}

} // namespace phoenix::net::sim
