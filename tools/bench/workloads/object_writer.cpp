#include <bench/workloads/object_writer.hpp>

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/unstable.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <chrono>
#include <stdexcept>

namespace phoenix::bench {

object_writer::object_writer(replication::node& node, const plan& wanted, std::uint64_t object,
                             std::uint64_t seed)
    : node_(node), wanted_(wanted), type_(wanted.type->find(replication::unstable::objects(node).types())),
      object_(object), key_(std::to_string(object)), write_(wanted.type->open(node, key_)), values_(seed),
      compares_states_(object == 0) {}

std::string object_writer::next_payload(std::size_t bytes_min) {
    const std::size_t bytes = std::max<std::size_t>(wanted_.bytes, bytes_min);
    return wanted_.has_json_values ? values_.next_json(bytes) : values_.next(bytes);
}

void object_writer::write(std::uint64_t number, const std::string& payload) {
    // A type may return a delta although its state stays the same. Only a comparison of states shows that. It would
    // distort the results, so it is limited to ever fewer writes of one object, while that object is small.
    constexpr std::size_t compared_bytes_max = 16 * 1024;
    const bool is_compared = compares_states_ && std::has_single_bit(number + 1);
    const std::vector<std::byte> before = is_compared ? encoded_state() : std::vector<std::byte>();
    write_({object_, number, payload, node_});
    const replication::stored_object* const object =
        replication::unstable::objects(node_).find_object(type_, key_);
    if (object == nullptr || !wanted_.type->has_delta(*object) ||
        (is_compared && encoded_state() == before)) {
        throw std::runtime_error(
            fmt::format("expected each write to change its object, but write {} to object {} has "
                        "changed nothing: make it depend on next_write::number or next_write::payload",
                        number, object_));
    }
    compares_states_ = compares_states_ && before.size() <= compared_bytes_max;
}

net::task<replication::result<replication::acknowledgements>>
object_writer::until_acknowledged(const replication::consistency_level& level) {
    return replication::detail::acknowledge_writes(&node_, type_.id(), /*has_own_delta=*/true,
                                                   replication::call_options(level, std::chrono::days(7)));
}

std::vector<std::byte> object_writer::encoded_state() const {
    crdt::byte_writer out;
    if (const replication::stored_object* const object =
            replication::unstable::objects(node_).find_object(type_, key_)) {
        object->write_state(out);
    } else {
        type_.create(key_)->write_state(out);
    }
    return out.take();
}

} // namespace phoenix::bench
