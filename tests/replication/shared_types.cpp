#include "shared_types.hpp"

namespace phoenix::replication {

template class compiled_type<crdt::grow_counter>;
template class compiled_type<crdt::pn_counter>;
template class compiled_type<crdt::resettable_counter>;
template class compiled_type<crdt::bounded_counter<0>>;
template class compiled_type<crdt::or_set<std::string>>;
template class compiled_type<crdt::or_set<std::uint64_t>>;
template class compiled_type<crdt::rw_set<std::string>>;
template class compiled_type<crdt::lww_register<std::string>>;
template class compiled_type<crdt::lww_map<std::string, int>>;
template class compiled_type<crdt::sequence<char>>;
template class compiled_type<crdt::or_map<std::string, crdt::resettable_counter_store>>;
template class compiled_type<crdt::expiring<crdt::resettable_counter>>;
template class compiled_type<crdt::expiring<crdt::or_set<std::string>>>;

} // namespace phoenix::replication
