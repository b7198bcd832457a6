// The rival of phoenix_bench_embedded: Cyclone DDS, with a keyed topic that is reliable and transient-local, and has a
// history of depth 1. embedded_load.hpp has the options and the load.

#include <rival_cyclone.h> // generated from rival_cyclone.idl

#include "embedded_load.hpp"

#include <array>
#include <chrono>
#include <cstdint>
#include <memory>
#include <stdexcept>
#include <string>
#include <thread>

#include <dds/dds.h>

namespace {

using namespace phoenix::bench::embedded;
using namespace std::chrono_literals;

std::int32_t checked(std::int32_t result, const char* call) {
    if (result < 0) {
        throw std::runtime_error(std::string(call) + ": " + dds_strretcode(result));
    }
    return result;
}

/// Returns a reader or a writer, which `create` makes. Only processes with the same `tag` find each other.
dds_entity_t join_topic(decltype(dds_create_reader)& create, pid_t tag, const dds_listener_t* listener) {
    const std::string on_loopback =
        "<General><Interfaces><NetworkInterface address='127.0.0.1'/></Interfaces>"
        "<AllowMulticast>false</AllowMulticast></General>"
        "<Discovery><ParticipantIndex>auto</ParticipantIndex><Peers><Peer address='127.0.0.1'/></Peers>"
        "<Tag>" +
        std::to_string(tag) + "</Tag></Discovery>";
    checked(dds_create_domain(0, on_loopback.c_str()), "dds_create_domain");
    // Without this, each write of a burst would be a datagram. It has no effect on a writer that already exists.
    dds_write_set_batch(true);
    const dds_entity_t participant =
        checked(dds_create_participant(0, nullptr, nullptr), "dds_create_participant");
    const std::unique_ptr<dds_qos_t, void (*)(dds_qos_t*)> qos(dds_create_qos(), dds_delete_qos);
    dds_qset_reliability(qos.get(), DDS_RELIABILITY_RELIABLE, DDS_SECS(100));
    dds_qset_durability(qos.get(), DDS_DURABILITY_TRANSIENT_LOCAL);
    dds_qset_history(qos.get(), DDS_HISTORY_KEEP_LAST, 1);
    const dds_entity_t topic =
        checked(dds_create_topic(participant, &Row_desc, "rows", qos.get(), nullptr), "dds_create_topic");
    return checked(create(participant, topic, qos.get(), listener), "creating a reader or a writer");
}

/// Runs on the thread that has received the samples. It takes them, because reading only the new ones would search all
/// keys.
void take_samples(dds_entity_t reader, void* shared) {
    Row row{};
    void* buffer = &row;
    dds_sample_info_t info{};
    while (dds_take(reader, &buffer, &info, 1, 1) == 1) {
        if (info.valid_data) {
            static_cast<board*>(shared)->see(row.number);
        }
    }
}

void receive(const settings& options, board& shared, int line) {
    const std::unique_ptr<dds_listener_t, void (*)(dds_listener_t*)> listener(dds_create_listener(&shared),
                                                                              dds_delete_listener);
    if (options.measured == quantity::delay) {
        dds_lset_data_available(listener.get(), take_samples);
    }
    const dds_entity_t reader = join_topic(dds_create_reader, getppid(), listener.get());
    const auto number_at = [&](std::size_t key) -> std::int64_t {
        Row row{};
        row.key = static_cast<std::int32_t>(key);
        void* buffer = &row;
        dds_sample_info_t info{};
        return dds_read_instance(reader, &buffer, &info, 1, 1, dds_lookup_instance(reader, &row)) == 1
                   ? row.number
                   : 0;
    };
    shared.is_ready = true;
    for (;;) {
        obey(line, options, number_at);
    }
}

void send(const settings&, std::uint16_t, workload& load) {
    const dds_entity_t writer = join_topic(dds_create_writer, getpid(), nullptr);
    while (checked(dds_get_matched_subscriptions(writer, nullptr, 0), "dds_get_matched_subscriptions") == 0) {
        std::this_thread::sleep_for(10ms);
    }
    const auto write = [&](std::size_t key, std::int64_t number) {
        const Row row = row_of<Row>(number, static_cast<std::int32_t>(key));
        checked(dds_write(writer, &row), "dds_write");
    };
    while (load.begin_phase()) {
        while (load.has_bursts()) {
            std::this_thread::sleep_for(load.pause());
            load.write_burst(write);
            dds_write_flush(writer);
        }
        checked(dds_wait_for_acks(writer, DDS_SECS(100)), "dds_wait_for_acks");
        load.end_phase();
    }
}

} // namespace

int main(int count, char** words) {
    return run(count, words, receive, send);
}
