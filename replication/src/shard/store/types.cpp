#include <phoenix/replication/types.hpp>

namespace phoenix::replication {

template void type_registry::add<counter>(durability);
template void type_registry::add<set<std::string>>(durability);
template void type_registry::add<value<std::string>>(durability);
template void type_registry::add<map<std::string, std::string>>(durability);
template void typed_object<crdt::expiring<counter>>::add_effect(std::unique_ptr<pending_state>,
                                                                object_delta&);
template void typed_object<crdt::expiring<set<std::string>>>::add_effect(std::unique_ptr<pending_state>,
                                                                         object_delta&);
template void object_store::replace_deadline<crdt::expiring<counter>>(object_store&, std::string_view,
                                                                      std::uint64_t);
template void object_store::replace_deadline<crdt::expiring<set<std::string>>>(object_store&,
                                                                               std::string_view,
                                                                               std::uint64_t);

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
template void
causal<replication::set<std::string>, or_set_store<std::string>>::add_detached(const detail::dot_changes&,
                                                                               causal_context&) const;
template struct reclaimer::deleter<detail::entry_table<std::string, detail::dot_set>::tables>;
template struct reclaimer::deleter<detail::dot_index>;
template void detail::causal_edit::finish_broken(const or_set_store<std::string>&);

} // namespace phoenix::crdt
