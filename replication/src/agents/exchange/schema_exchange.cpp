#include "agents/exchange/schema_exchange.hpp"

#include <phoenix/codec/detail/generated/state.hpp>
#include <phoenix/replication/error.hpp>

#include "base/builtin_protocol.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <system_error>
#include <utility>

namespace phoenix::replication::agents {

namespace {

[[nodiscard]] codec::frame encode_schema(std::span<const field_description> fields) {
    codec::field_schema message;
    for (const field_description& each : fields) {
        if (!each.is_local) {
            message.fields.push_back({each.name, each.type, each.policy});
        }
    }
    std::ranges::sort(message.fields, {}, &codec::declared_field::name);
    const auto twice = std::ranges::adjacent_find(message.fields, {}, &codec::declared_field::name);
    if (twice != message.fields.end()) {
        throw_error(errc::invalid_options,
                    "declaring fields: expected different names, found " + twice->name + " twice");
    }
    try {
        return codec::encode(message);
    } catch (const std::system_error& e) {
        throw_error(errc::limit_exceeded,
                    std::string("declaring fields: there are too many to announce to a peer: ") + e.what());
    }
}

/// The declarations of one field on two nodes. A pointer is null if that node lacks the field.
struct declaration_pair {
    const field_description* own = nullptr;
    const codec::declared_field* other = nullptr;

    [[nodiscard]] bool have_same_type() const noexcept {
        return own->type == other->type || own->type.starts_with(field_description::version_prefix) ||
               other->type.starts_with(field_description::version_prefix);
    }

    [[nodiscard]] bool differs() const noexcept {
        return own == nullptr || other == nullptr || !have_same_type() || own->policy != other->policy;
    }
};

template <class Field>
[[nodiscard]] std::string describe_declaration(node_id node, const Field* field) {
    return fmt::format("node {}{}", node,
                       field != nullptr ? fmt::format(" declares it as {} ({})", field->type, field->policy)
                                        : " does not declare it");
}

/// Returns the reason of each difference between two nodes, by the name of the field.
[[nodiscard]] std::map<std::string, std::string>
compare_schemas(node_id self, std::span<const field_description> own, node_id peer,
                std::span<const codec::declared_field> other) {
    std::map<std::string_view, declaration_pair> pairs;
    for (const field_description& each : own) {
        if (!each.is_local) {
            pairs[each.name].own = &each;
        }
    }
    for (const codec::declared_field& each : other) {
        pairs[each.name].other = &each;
    }
    std::map<std::string, std::string> reasons;
    for (const auto& [name, pair] : pairs) {
        if (pair.differs()) {
            reasons.emplace(
                name,
                fmt::format("field {} is disputed: {}, but {}. Give both nodes the same declaration and "
                            "restart the one that you change, or remove one of them from the members",
                            name, describe_declaration(self, pair.own),
                            describe_declaration(peer, pair.other)));
        }
    }
    return reasons;
}

} // namespace

schema_exchange::schema_exchange(std::vector<field_description> fields)
    : fields_(std::move(fields)), own_announcement_(encode_schema(fields_)), is_disputed_(fields_.size()) {}

// --- Queries.

const schema_exchange::reason_map& schema_exchange::disputes_with(const announcement& peer) const noexcept {
    static const reason_map none;
    return std::ranges::binary_search(members_, peer.from) ? peer.differences : none;
}

std::string schema_exchange::why_disputed(std::size_t field) const {
    for (const auto& [node, peer] : announcements_) {
        const reason_map& reasons = disputes_with(peer);
        if (const auto found = reasons.find(fields_.at(field).name); found != reasons.end()) {
            return found->second;
        }
    }
    return {};
}

std::vector<dispute> schema_exchange::disputes() const {
    std::vector<dispute> all;
    for (const auto& [node, peer] : announcements_) {
        for (const auto& [field, reason] : disputes_with(peer)) {
            all.push_back({field, node_id(node), reason});
        }
    }
    return all;
}

void schema_exchange::write_metrics(telemetry::metric_writer& out) const {
    std::size_t count = 0;
    for (const auto& [node, peer] : announcements_) {
        count += disputes_with(peer).size();
    }
    out.gauge("phoenix_state_disputes",
              "Fields that another member declares differently, once for each member.")
        .add(count);
}

// --- The node.

std::span<const codec::frame_kind> schema_exchange::kinds() const noexcept {
    static constexpr std::array all{codec::frame_kind::field_schema};
    return all;
}

void schema_exchange::attach(const node_context& node) {
    node_ = &node.internals.members;
}

void schema_exchange::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    links_.emplace(link, peer.replica);
    new_links_.push_back(link);
}

void schema_exchange::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    links_.erase(link);
    std::erase(new_links_, link);
    has_changed_ = true;
}

void schema_exchange::receive(net::monotonic_time /*now*/, link_id link, const codec::received_frame& frame) {
    const auto message = codec::decode<codec::field_schema>(frame, {});
    const crdt::replica_id& sender = links_.at(link);
    announcement& peer = announcements_[sender.node];
    if (sender.incarnation < peer.incarnation) {
        // The sender was fenced, so it no longer speaks for its node.
        return;
    }
    peer.from = sender.node;
    peer.incarnation = sender.incarnation;
    peer.link = link;
    const node_id self = node_->members().self();
    peer.differences = compare_schemas(self, fields_, sender.node, message.fields);
    has_changed_ = true;
    mark_disputed_fields();
}

void schema_exchange::tick(net::monotonic_time /*now*/, protocol_output& out) {
    for (const link_id link : new_links_) {
        out.send(link, own_announcement_);
    }
    new_links_.clear();
    if (!has_changed_ && node_->version() == version_) {
        return;
    }
    mark_disputed_fields();
    for (auto& [node, peer] : announcements_) {
        log_changes(peer, out);
    }
    std::erase_if(announcements_, [this](const auto& each) {
        return !std::ranges::binary_search(members_, each.first) && !links_.contains(each.second.link);
    });
    has_changed_ = false;
}

void schema_exchange::mark_disputed_fields() {
    members_ = members();
    version_ = node_->version();
    std::ranges::fill(is_disputed_, 0);
    for (const auto& [node, peer] : announcements_) {
        const reason_map& reasons = disputes_with(peer);
        for (std::size_t field = 0; field < fields_.size() && !reasons.empty(); ++field) {
            if (reasons.contains(fields_[field].name)) {
                is_disputed_[field] = 1;
            }
        }
    }
}

void schema_exchange::log_changes(announcement& peer, protocol_output& out) const {
    const reason_map& present = disputes_with(peer);
    if (present == peer.logged) {
        return;
    }
    const node_id node = peer.from;
    const std::string with_node = fmt::format(" with node {}", node);
    std::size_t begun = 0;
    for (const auto& [field, reason] : present) {
        const auto before = peer.logged.find(field);
        if ((before == peer.logged.end() || before->second != reason) && ++begun <= logged_max) {
            out.log(net::log_level::error, "field_disputed", reason, {{"peer", node}, {"field", field}});
        }
    }
    if (begun > logged_max) {
        out.log(net::log_level::error, "more_fields_disputed",
                fmt::format("further fields in dispute{}: {}", with_node, begun - logged_max),
                {{"peer", node}});
    }
    std::size_t ended = 0;
    for (const auto& [field, reason] : peer.logged) {
        if (!present.contains(field) && ++ended <= logged_max) {
            std::string text = "the dispute" + with_node;
            text.append(" about field ").append(field).append(" has ended");
            out.log(net::log_level::info, "dispute_ended", std::move(text),
                    {{"peer", node}, {"field", field}});
        }
    }
    if (ended > logged_max) {
        out.log(net::log_level::info, "more_disputes_ended",
                fmt::format("further disputes{} that have ended: {}", with_node, ended - logged_max),
                {{"peer", node}});
    }
    peer.logged = present;
}

} // namespace phoenix::replication::agents
