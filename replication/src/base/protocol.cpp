#include <phoenix/replication/protocol.hpp>

#include <algorithm>
#include <iterator>
#include <utility>

namespace phoenix::replication {

net::task<> service::run() {
    co_return;
}

void protocol_output::send(link_id link, codec::frame frame) {
    frames.push_back({link, std::move(frame)});
}

void protocol_output::fail(link_id link, std::string why, bool is_violation) {
    failed.push_back({link, std::move(why), is_violation});
}

void protocol_output::log(net::log_level level, std::string_view key, std::string text,
                          std::vector<log_field> fields) {
    records.push_back({level, key, std::move(text), std::move(fields)});
}

void protocol_output::take_from(protocol_output& other) {
    std::ranges::move(other.frames, std::back_inserter(frames));
    std::ranges::move(other.failed, std::back_inserter(failed));
    std::ranges::move(other.records, std::back_inserter(records));
    other.clear();
}

void protocol_output::clear() noexcept {
    frames.clear();
    failed.clear();
    records.clear();
}

} // namespace phoenix::replication
