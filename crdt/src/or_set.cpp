#include <phoenix/crdt/or_set.hpp>

namespace phoenix::crdt {

template detail::entry_table<std::string, detail::dot_set>::entry_table(const entry_table&);
template detail::entry_table<std::string, detail::dot_set>::tables::~tables();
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
template void causal<or_set<std::string>, or_set_store<std::string>>::keep_only(std::span<const replica_id>);
template void encode_digest(byte_writer&, const or_set<std::string>&, std::uint64_t);
template void encode_delta_since(byte_writer&, const or_set<std::string>&, std::span<const std::byte>);

} // namespace phoenix::crdt
