#include <phoenix/replication/agents/exchange/member_view.hpp>

#include <phoenix/config.hpp>
#include <phoenix/replication/cluster/membership.hpp>

#include <algorithm>

namespace phoenix::replication::agents {

void member_view::attach(const membership& others) {
    *this = {};
    others_ = &others;
    self_ = others.members().self();
    refresh();
}

bool member_view::refresh() {
    PHOENIX_ASSERT(others_ != nullptr, "a protocol is attached before its node calls it");
    const member_list& list = others_->members();
    const version now{list.changes().count(), list.number(), others_->known_nodes(), others_->phase(),
                      others_->knows_members()};
    if (now == copied_ && !all_.empty()) {
        return false;
    }
    all_ = others_->other_members();
    all_.insert(std::ranges::lower_bound(all_, self_), self_);
    copied_ = now;
    return true;
}

bool member_view::contains(node_id node) const noexcept {
    return std::ranges::binary_search(all_, node);
}

} // namespace phoenix::replication::agents
