#include <phoenix/crdt/or_set.hpp>

namespace phoenix::crdt {

template detail::entry_table<std::string, detail::dot_set>::entry_table(const entry_table&);
template detail::entry_table<std::string, detail::dot_set>::tables::~tables();
template void detail::entry_table<std::string, detail::dot_set>::detach(const index_list&, dot_changes&);
template void detail::entry_table<std::string, detail::dot_set>::index_dots() noexcept;
template void detail::entry_table<std::string, detail::dot_set>::remove_holes();
template void detail::entry_table<std::string, detail::dot_set>::rebuild();
template void detail::dot_map<std::string, detail::dot_set>::join(const dot_map&, const join_scope&,
                                                                  dot_changes&);
template detail::dot_map<std::string, detail::dot_set>
detail::dot_map<std::string, detail::dot_set>::restricted(const slot_map&, const causal_context&) const;
template std::size_t detail::dot_map<std::string, detail::dot_set>::heap_bytes(heap_meter) const;
template void detail::dot_map<std::string, detail::dot_set>::write(byte_writer&, const slot_ranks&) const;
template detail::dot_map<std::string, detail::dot_set>
detail::dot_map<std::string, detail::dot_set>::read(byte_reader&, const causal_context&);
template or_set<std::string> or_set<std::string>::add(const replica_id&, const std::string&);
template void or_set_store<std::string>::editor::add(std::string_view);
template void or_set_store<std::string>::editor::remove(std::string_view);
template void or_set_store<std::string>::editor::clear();
template void causal<or_set<std::string>, or_set_store<std::string>>::join(const or_set<std::string>&);
template or_set<std::string>
causal<or_set<std::string>, or_set_store<std::string>>::delta_and_merge(const or_set<std::string>&);
template bool causal<or_set<std::string>, or_set_store<std::string>>::leq(const or_set<std::string>&) const;
template void causal<or_set<std::string>, or_set_store<std::string>>::write(byte_writer&) const;
template void causal<or_set<std::string>, or_set_store<std::string>>::write_content(byte_writer&) const;
template or_set<std::string> causal<or_set<std::string>, or_set_store<std::string>>::read(byte_reader&);
template or_set<std::string>
causal<or_set<std::string>, or_set_store<std::string>>::remove_all(const replica_id&);
template bool causal<or_set<std::string>, or_set_store<std::string>>::has_garbage() const;
template void causal<or_set<std::string>, or_set_store<std::string>>::collect(const or_set<std::string>&,
                                                                              const replica_id&);
template void causal<or_set<std::string>, or_set_store<std::string>>::forget(const or_set<std::string>&,
                                                                             const dot_vector&);
template void encode_digest(byte_writer&, const or_set<std::string>&, std::uint64_t);
template void encode_delta_since(byte_writer&, const or_set<std::string>&, std::span<const std::byte>);

} // namespace phoenix::crdt
