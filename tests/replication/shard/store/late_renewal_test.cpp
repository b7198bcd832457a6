// A store counts the renewals that arrive after their objects were removed, and no others.
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

#include <boost/test/unit_test.hpp>

#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(late_renewal_test)

namespace {

using goods = crdt::or_set<std::string>;
using basket = crdt::expiring<goods>;

/// A store with one basket, and the dots of the batches that it has joined.
struct shopper {
    struct batch {
        crdt::replica_id origin;
        std::uint64_t last_dot;
        std::vector<std::byte> delta;
    };

    explicit shopper(node_id node) : objects(types, {node, 1}) { objects.set_joined_dots(joined); }

    [[nodiscard]] static type_registry basket_types() {
        type_registry made;
        made.add<basket>("basket");
        return made;
    }

    void put(const std::string& good) {
        objects.change<basket>("key", [&](basket& all, const crdt::replica_id& here) {
            return all.change(here, 0, [&](goods& set) { return set.add(here, good); });
        });
    }

    void renew(std::uint64_t time) { objects.expire_at(type, "key", time); }

    [[nodiscard]] std::size_t index() const { return objects.find_object(type, "key")->index(); }

    batch close() {
        crdt::byte_writer out;
        stored_object& object = *objects.sorted_pending().front();
        objects.write_pending(object, out);
        objects.settle(object);
        objects.sweep_pending();
        joined.advance(objects.self(), objects.close_dots());
        return {objects.self(), joined.at(objects.self()), out.take()};
    }

    void join(const batch& received) {
        objects.join(type.id(), "key", received.delta);
        joined.advance(received.origin, received.last_dot);
    }

    const type_registry types = basket_types();
    const object_type& type = types.at<basket>();
    crdt::dot_vector joined;
    object_store objects;
};

/// Ann and Bob have a basket that expires at 10.
struct two_shoppers {
    two_shoppers() {
        ann.put("tea");
        ann.renew(5);
        ann.put("rice");
        ann.renew(10);
        created = ann.close();
        bob.join(created);
    }

    void forget_at_ann() {
        ann.objects.remove(ann.index());
        ann.close();
        BOOST_TEST_REQUIRE(ann.objects.forget(ann.index(), ann.joined));
    }

    shopper ann{1};
    shopper bob{2};
    shopper::batch created;
};

} // namespace

BOOST_FIXTURE_TEST_CASE(a_renewal_in_time_is_not_counted_even_if_it_overtakes_the_data, two_shoppers) {
    bob.renew(20);
    const shopper::batch renewal = bob.close();
    ann.join(renewal);
    shopper cat(3);
    cat.join(renewal);
    cat.join(created);
    BOOST_TEST(cat.objects.read<basket>("key").deadline() == 20U);
    BOOST_TEST(ann.objects.late_renewals() + bob.objects.late_renewals() + cat.objects.late_renewals() == 0U);
}

BOOST_FIXTURE_TEST_CASE(a_late_renewal_is_counted_once_even_if_a_write_has_brought_the_object_back,
                        two_shoppers) {
    forget_at_ann();
    bob.put("milk");
    ann.join(bob.close());
    BOOST_TEST(ann.objects.late_renewals() == 0U);
    for (const std::uint64_t time : {20U, 30U}) {
        bob.renew(time);
        ann.join(bob.close());
        BOOST_TEST(ann.objects.late_renewals() == 1U);
    }
}

BOOST_FIXTURE_TEST_CASE(the_writer_counts_its_renewal_if_a_sweep_takes_the_data, two_shoppers) {
    shopper cat(3);
    cat.join(created);
    forget_at_ann();
    bob.put("milk");
    bob.renew(20);
    BOOST_TEST(bob.objects.sweep(bob.index(), ann.joined));
    BOOST_TEST(cat.objects.sweep(cat.index(), ann.joined));
    BOOST_TEST(bob.objects.read<basket>("key").value().size() == 1U);
    BOOST_TEST((bob.objects.late_renewals() == 1 && cat.objects.late_renewals() == 0));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
