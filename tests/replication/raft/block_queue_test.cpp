#include <phoenix/replication/raft/core/block_queue.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <deque>
#include <memory>

namespace phoenix::replication::raft {

BOOST_AUTO_TEST_SUITE(block_queue_test)

BOOST_AUTO_TEST_CASE(behaves_like_a_deque_and_releases_removed_elements) {
    constexpr std::array<std::size_t, 6> counts{0, 1, 63, 64, 65, 200};
    const auto shared = std::make_shared<int>();
    block_queue<std::pair<int, std::shared_ptr<int>>> queue;
    std::deque<int> model;
    int next = 0;
    for (const std::size_t added : counts) {
        for (const std::size_t from_front : counts) {
            for (const std::size_t from_back : counts) {
                for (std::size_t left = added; left > 0; --left) {
                    queue.push_back({++next, shared});
                    model.push_back(next);
                }
                const std::size_t removed = std::min(from_front, model.size());
                queue.pop_front(removed);
                model.erase(model.begin(), model.begin() + static_cast<std::ptrdiff_t>(removed));
                for (std::size_t left = std::min(from_back, model.size()); left > 0; --left) {
                    BOOST_REQUIRE_EQUAL(queue.back().first, model.back());
                    queue.pop_back();
                    model.pop_back();
                }
                BOOST_REQUIRE_EQUAL(static_cast<std::size_t>(shared.use_count()), model.size() + 1);
                decltype(queue) copy;
                copy = queue;
                BOOST_REQUIRE_EQUAL(copy.size(), model.size());
                for (std::size_t index = 0; index < model.size(); ++index) {
                    BOOST_REQUIRE_EQUAL(copy[index].first, model[index]);
                }
            }
        }
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft
