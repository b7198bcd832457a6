#include "article.hpp"

template class phoenix::replication::compiled_type<crdt::record<article>>;
