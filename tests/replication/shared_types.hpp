// The types that several tests register, beside the default ones of types.hpp. shared_types.cpp compiles them once.
//
// Each further type takes seconds to compile, so a test that is not about its type should use one of these.
#pragma once

#include <phoenix/crdt/bounded_counter.hpp>
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/grow_counter.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/crdt/resettable_counter.hpp>
#include <phoenix/crdt/rw_set.hpp>
#include <phoenix/crdt/sequence.hpp>
#include <phoenix/replication/types.hpp>

#include <cstdint>
#include <string>

namespace phoenix::replication {

extern template class compiled_type<crdt::grow_counter>;
extern template class compiled_type<crdt::pn_counter>;
extern template class compiled_type<crdt::resettable_counter>;
extern template class compiled_type<crdt::bounded_counter<0>>;
extern template class compiled_type<crdt::or_set<std::string>>;
extern template class compiled_type<crdt::or_set<std::uint64_t>>;
extern template class compiled_type<crdt::rw_set<std::string>>;
extern template class compiled_type<crdt::lww_register<std::string>>;
extern template class compiled_type<crdt::lww_map<std::string, int>>;
extern template class compiled_type<crdt::sequence<char>>;
extern template class compiled_type<crdt::or_map<std::string, crdt::resettable_counter_store>>;
extern template class compiled_type<crdt::expiring<crdt::resettable_counter>>;
extern template class compiled_type<crdt::expiring<crdt::or_set<std::string>>>;

} // namespace phoenix::replication
