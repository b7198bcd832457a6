#include <phoenix/replication/types.hpp>

namespace phoenix::replication {

template void type_registry::add<counter>(durability);
template void type_registry::add<set<std::string>>(durability);
template void type_registry::add<value<std::string>>(durability);
template void type_registry::add<map<std::string, std::string>>(durability);

} // namespace phoenix::replication

namespace phoenix::crdt {

template void expiring<replication::counter>::join(const expiring&);
template void expiring<replication::counter>::start_anew(const replica_id&, expiring&);
template expiring<replication::counter> expiring<replication::counter>::expire_at(const replica_id&,
                                                                                  std::uint64_t);
template void expiring<replication::set<std::string>>::join(const expiring&);
template void expiring<replication::set<std::string>>::start_anew(const replica_id&, expiring&);
template expiring<replication::set<std::string>>
expiring<replication::set<std::string>>::expire_at(const replica_id&, std::uint64_t);

} // namespace phoenix::crdt
