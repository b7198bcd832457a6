// Judges the answers of simulated nodes that may belong to different clusters. Each write adds an element to one set.
//
// 1. A majority read shows each write that a majority of the same cluster has confirmed before, unless a member has lost
//    its data since, or a removal was forced.
// 2. No node has writes of two clusters.
// 3. A write that was rejected is on no node, and a node without a cluster confirms no majority.
// 4. The write with which a process begins is counted at most once, whatever its clock says.
#pragma once

#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/replication/node.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::simulation {

class clusters_judge {
public:
    using element_set = crdt::or_set<std::uint64_t>;

    /// Makes a write at a majority, and records its outcome. Each of these functions returns an error, or an empty string.
    [[nodiscard]] net::task<std::string> write(replication::node* at, bool is_durable);

    [[nodiscard]] net::task<std::string> read(replication::node* at);

    /// Makes a local write. Must be called once the directory is read.
    void count_start(replication::node& at);

    [[nodiscard]] std::string check_content(replication::node& at) const;

    /// Gives up the first rule for all writes that have begun.
    void excuse() noexcept { first_promised_ = writes_.size(); }

    /// The number of writes and reads that a majority has confirmed.
    [[nodiscard]] std::uint64_t answers() const noexcept { return answers_; }

private:
    struct write_record {
        /// The ids of the writer's cluster at the write, and at its confirmation; 0 for none.
        std::uint64_t cluster = 0;
        std::uint64_t confirmed_in = 0;
        bool is_rejected = false;
        /// The value of `answers_` after its confirmation; 0 without one.
        std::uint64_t confirmed_at = 0;
    };

    /// The index is the element.
    std::vector<write_record> writes_;
    std::size_t first_promised_ = 0;
    std::size_t starts_ = 0;
    std::uint64_t answers_ = 0;
};

[[nodiscard]] inline std::uint64_t cluster_id_of(replication::node& of) {
    return of.admin().members()->status().cluster_id;
}

} // namespace phoenix::simulation
