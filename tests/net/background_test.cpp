// Background jobs share one budget of time in each turn of the loop, which grows only under a saturating load.
#include <phoenix/net/background.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/with_scope.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <vector>

BOOST_AUTO_TEST_SUITE(background_work)

namespace {

using namespace phoenix::net;
using namespace std::chrono_literals;

struct background_job {
    int steps = 1000;
    nanoseconds step_time = 10us;
    /// Work that each step causes outside of the slice, such as sending its result.
    nanoseconds caused_time{0};
    /// The job sleeps for `rest` after this many steps; 0 for never.
    int steps_between_rests = 0;
    nanoseconds rest{0};

    std::map<std::uint64_t, int> steps_by_turn = {};

    [[nodiscard]] int most_in_a_turn() const {
        return std::ranges::max_element(steps_by_turn, {}, [](const auto& each) { return each.second; })
            ->second;
    }
};

struct background_scene {
    std::vector<background_job> jobs;
    /// The time that requests take in each turn.
    nanoseconds load{0};
    std::size_t ended = 0;
};

task<> run_background_job(sim::node* machine, background_scene* scene, background_job* job) {
    background_slice slice(machine->here().background());
    slice.begin();
    for (int step = 1; step <= job->steps; ++step) {
        machine->block_for(job->step_time);
        const int in_this_turn = ++job->steps_by_turn[machine->here().statistics().turns];
        const bool must_pause = slice.spend();
        if (job->steps_between_rests > 0 && step % job->steps_between_rests == 0) {
            co_await sleep_for(job->rest);
            slice.begin();
        } else if (must_pause) {
            machine->block_for(in_this_turn * job->caused_time);
            co_await next_turn();
            slice.begin();
        }
    }
    ++scene->ended;
}

task<> run_background_scene(scope& children, sim::node* machine, background_scene* scene) {
    for (background_job& each : scene->jobs) {
        children.spawn(run_background_job(machine, scene, &each));
    }
    while (scene->load > 0ns && scene->ended < scene->jobs.size()) {
        machine->block_for(scene->load);
        co_await next_turn();
    }
    co_await children.join();
}

[[nodiscard]] std::vector<background_job> play_jobs(std::vector<background_job> jobs,
                                                    nanoseconds load = 0ns) {
    background_scene scene{std::move(jobs), load};
    sim::world all(1);
    all.add_node([&](sim::node& machine) { return with_scope(&run_background_scene, &machine, &scene); });
    all.run_for(60s);
    BOOST_TEST_REQUIRE(scene.ended == scene.jobs.size());
    return scene.jobs;
}

/// Takes one long step after each sleep, like the receiver of a slow transfer, and then measures the budget.
task<> receive_slowly(sim::node* machine, int* most_steps) {
    background_slice slice(machine->here().background());
    for (int frames = 4; frames < 10; ++frames) {
        for (int frame = 0; frame < frames; ++frame) {
            slice.begin();
            machine->block_for(150us);
            if (slice.spend()) {
                co_await next_turn();
            }
            co_await sleep_for(20ms);
        }
        slice.begin();
        int steps = 0;
        do {
            machine->block_for(10us);
            ++steps;
        } while (!slice.spend());
        *most_steps = std::max(*most_steps, steps);
        co_await next_turn();
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(a_lone_job_gets_the_usual_budget_in_each_turn) {
    for (const nanoseconds load : {0us, 50us}) {
        const background_job job = play_jobs({background_job()}, load).front();
        BOOST_TEST(job.most_in_a_turn() <= 11);
        BOOST_TEST(job.steps_by_turn.size() <= 101U);
    }
}

BOOST_AUTO_TEST_CASE(jobs_share_the_budget_in_equal_parts) {
    const std::vector<background_job> jobs = play_jobs(std::vector<background_job>(5));
    std::map<std::uint64_t, int> all_by_turn;
    for (const background_job& each : jobs) {
        BOOST_TEST(each.steps_by_turn.size() + 10 >= jobs.front().steps_by_turn.size());
        BOOST_TEST(each.steps_by_turn.size() <= jobs.front().steps_by_turn.size() + 10);
        for (const auto& [turn, steps] : each.steps_by_turn) {
            all_by_turn[turn] += steps;
        }
    }
    for (const auto& [turn, steps] : all_by_turn) {
        BOOST_TEST(steps <= 15);
    }
}

BOOST_AUTO_TEST_CASE(each_job_takes_a_step_in_each_turn_even_if_another_overruns_the_budget) {
    const std::vector<background_job> jobs = play_jobs({{.steps = 50, .step_time = 5ms}, {.steps = 50}});
    BOOST_TEST(jobs[0].most_in_a_turn() == 1);
    BOOST_TEST(jobs[1].steps_by_turn.rbegin()->first <= jobs[0].steps_by_turn.rbegin()->first);
}

BOOST_AUTO_TEST_CASE(under_a_saturating_load_a_job_gets_as_much_time_as_the_requests) {
    const background_job job = play_jobs({{.steps = 20'000}}, 5ms).front();
    BOOST_TEST(job.most_in_a_turn() <= 510);
    BOOST_TEST(job.steps_by_turn.size() <= 70U);
}

BOOST_AUTO_TEST_CASE(a_job_keeps_the_raised_budget_across_short_waits) {
    // Each of the 50 bursts would take four turns if the budget began anew.
    const background_job waiting{.steps = 20'000, .steps_between_rests = 400, .rest = 12ms};
    BOOST_TEST(play_jobs({waiting}, 5ms).front().steps_by_turn.size() <= 120U);
}

BOOST_AUTO_TEST_CASE(the_sleep_of_an_idle_loop_does_not_raise_the_budget) {
    const background_job waiting{.steps_between_rests = 25, .rest = 50ms};
    BOOST_TEST(play_jobs({waiting}).front().most_in_a_turn() <= 11);
}

BOOST_AUTO_TEST_CASE(a_job_that_runs_out_just_before_each_sleep_does_not_raise_the_budget) {
    sim::world all(1);
    int most = 0;
    all.add_node([&](sim::node& machine) { return receive_slowly(&machine, &most); });
    all.run_for(10s);
    BOOST_TEST((most > 0 && most <= 11), most << " steps in one turn");
}

BOOST_AUTO_TEST_CASE(the_work_that_a_job_causes_does_not_raise_the_budget_without_bound) {
    const background_job job = play_jobs({{.steps = 20'000, .caused_time = 30us}}).front();
    BOOST_TEST(job.most_in_a_turn() <= 35);
}

BOOST_AUTO_TEST_CASE(a_slice_without_a_budget_counts_steps) {
    background_slice slice(nullptr);
    BOOST_TEST(!slice.spend(1999));
    BOOST_TEST(slice.spend());
    BOOST_TEST(slice.spend(0));
    slice.begin();
    BOOST_TEST(!slice.spend(1999));
}

BOOST_AUTO_TEST_SUITE_END()
