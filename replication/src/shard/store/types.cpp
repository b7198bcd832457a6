#include <phoenix/replication/types.hpp>

namespace phoenix::replication {

template class compiled_type<counter>;
template class compiled_type<set<std::string>>;
template class compiled_type<value<std::string>>;
template class compiled_type<map<std::string, std::string>>;

} // namespace phoenix::replication
