// Writes to one object with the program's function, and refuses writes that change nothing.
//
//   object_writer writer(node, wanted, 7, here.random());
//   writer.write(0, writer.next_payload());
#pragma once

#include <phoenix/bench/run.hpp>

#include <bench/runner/plan.hpp>
#include <bench/workloads/random_values.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::bench {

class object_writer {
public:
    /// Opens the object whose key is the number `object`. `node` and `wanted` must outlive the writer.
    object_writer(replication::node& node, const plan& wanted, std::uint64_t object, std::uint64_t seed);

    /// Returns a new value of plan::bytes bytes, or of `bytes_min` if that is more.
    [[nodiscard]] std::string next_payload(std::size_t bytes_min = 0);

    /// Throws std::runtime_error if the write has changed nothing, and passes on the errors of the program's function.
    void write(std::uint64_t number, const std::string& payload);

    /// Waits without a timeout until the last write meets a level. Unlike node::mark(), this lets concurrent writes
    /// share a batch, as object::update() does. Call it right after write().
    [[nodiscard]] net::task<replication::result<replication::acknowledgements>>
    until_acknowledged(const replication::consistency_level& level);

private:
    [[nodiscard]] std::vector<std::byte> encoded_state() const;

    replication::node& node_;
    const plan& wanted_;
    const replication::object_type& type_;
    std::uint64_t object_;
    std::string key_;
    detail::write_function write_;
    random_values values_;
    /// True while some writes are checked by comparing states.
    bool compares_states_;
};

} // namespace phoenix::bench
