// The struct of CRDTs of docs/guides/own-types.md, which article.cpp compiles.
#pragma once

#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/crdt/record.hpp>
#include <phoenix/replication/types.hpp>

#include <string>
#include <tuple>

namespace crdt = phoenix::crdt;

struct article {
    crdt::pn_counter likes;
    crdt::or_set<std::string> tags;

    static constexpr auto fields() {
        return std::tuple(crdt::field("likes", &article::likes), crdt::field("tags", &article::tags));
    }
};

extern template class phoenix::replication::compiled_type<crdt::record<article>>;
