#include <phoenix/crdt/expiring.hpp>

namespace phoenix::crdt {

template void causal<detail::deadlines, detail::deadlines::store_type>::join(const detail::deadlines&);
template detail::deadlines
causal<detail::deadlines, detail::deadlines::store_type>::delta_and_merge(const detail::deadlines&);
template bool causal<detail::deadlines, detail::deadlines::store_type>::leq(const detail::deadlines&) const;
template causal_digest causal<detail::deadlines, detail::deadlines::store_type>::digest(std::uint64_t) const;
template detail::deadlines
causal<detail::deadlines, detail::deadlines::store_type>::delta_since(const causal_digest&) const;
template detail::deadlines
causal<detail::deadlines, detail::deadlines::store_type>::remove_all(const replica_id&);
template bool causal<detail::deadlines, detail::deadlines::store_type>::has_garbage() const;
template void causal<detail::deadlines, detail::deadlines::store_type>::collect(const detail::deadlines&,
                                                                                const replica_id&);
template void
    causal<detail::deadlines, detail::deadlines::store_type>::keep_only(std::span<const replica_id>);
template void causal<detail::deadlines, detail::deadlines::store_type>::write(byte_writer&) const;
template detail::deadlines causal<detail::deadlines, detail::deadlines::store_type>::read(byte_reader&);
template detail::deadlines mv_register<std::uint64_t>::set(const replica_id&, std::uint64_t);

} // namespace phoenix::crdt
