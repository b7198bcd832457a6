// Restarts of an expiring state, with deltas in the orders that tests/models/restarts.py has shown to matter.
#include <phoenix/crdt/detail/writer_facts.hpp>
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/resettable_counter.hpp>

#include <boost/test/unit_test.hpp>

#include <cstdint>
#include <initializer_list>

namespace phoenix::crdt {

BOOST_AUTO_TEST_SUITE(restarts_test)

namespace {

using tally = expiring<resettable_counter>;

/// A replica that has never heard from a majority. Each function makes one batch, and returns its delta.
class writer {
public:
    explicit writer(node_id node) : clock_{.writer = {node, 1}, .facts = &facts_} {}

    tally count(std::uint64_t now, std::int64_t amount) {
        return write(now, [&](tally& delta) {
            if (!state.exists(now)) {
                state.restart(clock_.writer, now, delta);
            }
            state.update_existing(clock_.writer, delta,
                                  [&](resettable_counter& all, resettable_counter& effect) {
                                      effect.join(all.increment(clock_.writer, amount));
                                  });
        });
    }

    tally renew(std::uint64_t now, std::uint64_t deadline) {
        return write(now, [&](tally& delta) { state.renew(clock_.writer, deadline, delta); });
    }

    tally settle(std::uint64_t time) {
        return write(time, [&](tally& delta) { delta = state.settle_restarts(clock_.writer, time); });
    }

    tally remove(std::uint64_t now) {
        return write(now, [&](tally& delta) { delta = state.remove_all(clock_.writer); });
    }

    /// Returns the count afterwards.
    std::int64_t receive(std::initializer_list<tally> deltas) {
        for (const tally& each : deltas) {
            state.join(decode<tally>(encode(each)));
        }
        BOOST_TEST(decode<tally>(encode(state)).value().value() == state.value().value());
        return state.value().value();
    }

    tally state;

private:
    template <class Write>
    tally write(std::uint64_t now, const Write& change) {
        now_ = now;
        const dot_clock::scope writing(clock_);
        tally delta;
        change(delta);
        clock_.close();
        return delta;
    }

    std::uint64_t now_ = 0;
    detail::writer_facts facts_{.now = [this] { return now_; },
                                .settled = [] { return std::uint64_t{0}; },
                                .may_have_spread = [](std::uint64_t) { return true; }};
    dot_clock clock_;
};

/// Ann has counted 100, which expire at 10.
struct three_writers {
    writer ann{1};
    writer bob{2};
    writer cat{3};
    tally hundred = ann.count(1, 100);
    tally deadline = ann.renew(2, 10);
};

} // namespace

BOOST_FIXTURE_TEST_CASE(a_late_total_shows_only_what_the_restart_has_not_seen, three_writers) {
    bob.receive({hundred, deadline});
    const tally late = ann.count(9, 5);
    const tally restart = bob.count(11, 1);
    const tally settled = bob.settle(11);
    BOOST_TEST(ann.receive({restart}) == 6);
    BOOST_TEST(bob.receive({late}) == 6);
    BOOST_TEST(ann.receive({settled}) == 6);
    BOOST_TEST(!ann.state.has_restarts());
    BOOST_TEST((ann.state == bob.state));
}

BOOST_FIXTURE_TEST_CASE(a_renewal_that_has_ended_by_the_restart_does_not_void_it, three_writers) {
    bob.receive({hundred, deadline});
    const tally renewal = ann.renew(9, 15);
    bob.count(20, 1);
    BOOST_TEST(bob.receive({renewal}) == 1);
    bob.renew(21, 50);
    BOOST_TEST(bob.receive({}) == 1);
    BOOST_TEST(bob.receive({ann.renew(14, 30)}) == 101);
}

BOOST_FIXTURE_TEST_CASE(a_later_restart_keeps_the_renewal_that_voids_an_earlier_one, three_writers) {
    bob.receive({hundred, deadline});
    const tally renewal = ann.renew(9, 30);
    const tally second_renewal = ann.renew(20, 90);
    cat.receive({hundred, deadline, renewal});
    bob.count(11, 1);
    bob.receive({renewal, cat.count(31, 1)});
    bob.settle(11);
    BOOST_TEST(bob.receive({second_renewal}) == 102);
}

BOOST_FIXTURE_TEST_CASE(a_start_keeps_a_renewal_that_has_overtaken_its_data, three_writers) {
    bob.receive({hundred, deadline});
    const tally renewal = bob.renew(5, 90);
    cat.receive({renewal});
    const tally start = cat.count(6, 1);
    ann.count(11, 1);
    BOOST_TEST(ann.receive({renewal, start}) == 102);
}

BOOST_FIXTURE_TEST_CASE(a_removal_includes_the_hidden_content_that_has_yet_to_arrive, three_writers) {
    bob.receive({hundred, deadline});
    cat.receive({bob.count(11, 1)});
    cat.remove(12);
    BOOST_TEST(cat.receive({hundred, deadline}) == 0);
}

BOOST_FIXTURE_TEST_CASE(a_watermark_does_not_remove_the_floors_of_a_mask, three_writers) {
    bob.receive({hundred, deadline});
    const tally late = ann.count(9, 5);
    bob.count(11, 1);
    dot_vector watermark;
    watermark.advance({2, 1}, 100);
    BOOST_TEST(cat.receive({bob.state, bob.state.forgotten(watermark), late}) == 6);
}

BOOST_FIXTURE_TEST_CASE(a_client_gets_only_the_visible_content, three_writers) {
    bob.receive({hundred, deadline});
    bob.count(11, 1);
    bob.renew(12, 50);
    const tally sent = decode<tally>(encode(bob.state.without_restarts()));
    BOOST_TEST(!sent.has_restarts());
    BOOST_TEST(sent.value().value() == 1);
    BOOST_TEST(sent.deadline() == 50U);
    const auto content = [](const tally& state) {
        byte_writer out;
        state.write_content(out);
        return out.take();
    };
    BOOST_TEST((content(sent) == content(bob.state)));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
