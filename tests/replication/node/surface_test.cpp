// The supported API does not lead to the store.
#include <phoenix/replication/client.hpp>
#include <phoenix/replication/node.hpp>

#include <type_traits>

namespace phoenix::replication {
namespace {

template <class Owner>
concept opens_its_store =
    requires(Owner& owner) { owner.objects(); } || requires(Owner& owner) { owner.store(); } ||
    requires(Owner& owner) { owner.define_raw("", {}); } ||
    requires(Owner& owner) { owner.set_companions({}); } || requires(Owner& owner) { owner.serving_copy(0); };

static_assert(opens_its_store<raw_keyspace>);
static_assert(!opens_its_store<node> && !opens_its_store<node_admin> && !opens_its_store<object<counter>>);
static_assert(!opens_its_store<client> && !opens_its_store<keyspace>);
static_assert(!std::is_convertible_v<keyspace&, raw_keyspace&>);

} // namespace
} // namespace phoenix::replication
