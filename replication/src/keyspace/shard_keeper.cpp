#include "keyspace/shard_keeper.hpp"

#include <phoenix/config.hpp>

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

namespace phoenix::replication::detail {

// --- This node's copy.

void shard_keeper::begin_copy(persistence* disk) noexcept {
    own_ = {.disk = disk};
    if (disk != nullptr) {
        // A restart takes a filled copy for a whole one, so may_replace_lost_copy() must be ruled out first.
        disk->withhold_filled();
    }
}

void shard_keeper::inherit_wholeness() noexcept {
    PHOENIX_ASSERT(own_.stage == wholeness::partial, "only a new copy inherits its wholeness", number_);
    own_.stage = wholeness::whole;
}

void shard_keeper::opened(bool is_alone) noexcept {
    PHOENIX_ASSERT(!may_replace_lost_copy(), "closing a copy ends the doubt about its opening", number_);
    if (is_whole()) {
        own_.stage = wholeness::whole;
    } else {
        own_.stage = is_alone && !space_.options.is_cache ? wholeness::in_doubt : wholeness::partial;
    }
}

void shard_keeper::closed() noexcept {
    if (may_replace_lost_copy()) {
        own_.stage = wholeness::unsaved;
    }
}

void shard_keeper::advance() {
    if (may_replace_lost_copy() && space_.shared.members.size() != 1 && space_.unreachable.empty()) {
        own_.stage = wholeness::unsaved;
    }
    persistence* const disk = own_.disk;
    if (disk != nullptr && !may_replace_lost_copy()) {
        disk->confirm_filled();
    }
    if (is_whole()) {
        return;
    }
    // The first whole copy must be on its disk, or a crash would pass for a loss. Later ones need only be open: a
    // former replica never confirms, and may be all that is left.
    if (!own_.opening && disk != nullptr && disk->is_filled()) {
        own_.opening = disk->save();
    }
    const bool is_stored = disk == nullptr || (own_.opening && disk->has_saved(*own_.opening));
    if (!may_replace_lost_copy() && (is_stored || find_keeper() != 0)) {
        own_.stage = lacks_entry() ? wholeness::unrecorded : wholeness::whole;
    }
}

// --- This node's entry.

void shard_keeper::update_entry(bool has_no_copy) {
    // A fenced process would undo the entries of its successor.
    if (space_.shared.node.is_fenced()) {
        return;
    }
    const auto has_taken_over = [this](const auto& each) {
        const shard_peer& peer = each.second;
        return peer.theirs.is_whole && peer.is_loaded_replica() &&
               space_.record.is_keeper(number_, peer.node);
    };
    // A damaged copy may have been whole, and the same damage may have erased the record.
    if (!space_.options.is_cache && (is_whole() || is_damaged())) {
        space_.is_record_due = space_.record.set_own(number_, true) || space_.is_record_due;
    } else if (has_no_copy && space_.shared.has_started && std::ranges::any_of(peers_, has_taken_over)) {
        space_.is_record_due = space_.record.set_own(number_, false) || space_.is_record_due;
    }
}

bool shard_keeper::is_entry_stored() {
    if (!is_whole() || !space_.record.is_keeper(number_, space_.shared.self.node)) {
        return false;
    }
    own_.entry_question = own_.entry_question != 0 ? own_.entry_question : space_.ask();
    // The whole copy stands for this node's own entry, which a restart would make again.
    const auto has_stored = [&](node_id node) {
        return node == space_.shared.self.node || std::ranges::any_of(peers_, [&](const auto& each) {
                   return each.second.node == node &&
                          space_.links.at(each.first).stored >= own_.entry_question;
               });
    };
    return 2 * std::ranges::count_if(space_.shared.members, has_stored) > std::ssize(space_.shared.members);
}

void shard_keeper::confirm_entry() noexcept {
    PHOENIX_ASSERT(own_.stage == wholeness::unrecorded, "only a whole copy has an entry", number_);
    own_.stage = wholeness::whole;
}

// --- All copies.

bool shard_keeper::knows_no_keeper() const {
    // With a record of holders, the census has heard only the holders, and these may all have lost their memory. But a
    // majority has stored the record before the shard confirmed anything, and the answers must overlap that majority.
    std::vector<node_id> heard;
    std::ranges::set_difference(space_.shared.members, space_.unreachable, std::back_inserter(heard));
    return find_keeper() == 0 && space_.shared.node.members->find_sole_holders(heard).empty();
}

node_id shard_keeper::find_keeper() const {
    const service_state& shared = space_.shared;
    // Until a restore is complete, the backup replaces a lost copy.
    if (space_.options.is_cache || shared.node.reads_backup()) {
        return 0;
    }
    // No other member could accept the loss of an only member. It starts only from an intact or repaired directory.
    const bool is_alone = shared.members.size() == 1 && shared.members.front() == shared.self.node;
    return space_.record.find_keeper(number_, is_alone && !is_damaged() ? shared.self.node : node_id());
}

bool shard_keeper::has_whole_peer() const noexcept {
    return std::ranges::any_of(peers_, [](const auto& each) { return each.second.theirs.is_whole; });
}

void shard_keeper::watch_for_loss() {
    const node_id missed = sees_whole_copy() ? node_id() : find_keeper();
    if (std::exchange(missed_, missed) != missed && missed != 0) {
        missed_question_ = space_.ask();
    }
}

node_id shard_keeper::missed_keeper() const {
    // An entry can overtake the announcement of its copy, by way of a third node.
    const auto may_announce = [this](const auto& each) {
        const keyspace_link& link = space_.links.at(each.first);
        return each.second.node == missed_ && link.view != 0 && link.answer < missed_question_;
    };
    return missed_ != 0 && std::ranges::none_of(peers_, may_announce) ? missed_ : node_id();
}

} // namespace phoenix::replication::detail
