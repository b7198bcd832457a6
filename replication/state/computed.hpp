// A value that is derived from a field, and cached until the field changes.
//
//   auto size = state.tags.computed([](const or_set<std::string>& tags) { return tags.size(); });
//   auto digest = state.tags.computed([](const auto& tags) { return crdt::bytes_hash(tags); });
//   std::cout << co_await size.read();
//
// Each read asks the field's tier, like field::read(). The function runs only if the field has been updated on any
// node, has expired or has moved since the previous read. The agent must outlive this object, and this object must
// outlive its tasks.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/state/core/field_base.hpp>
#include <phoenix/replication/state/core/slot_of.hpp>

#include <functional>
#include <optional>
#include <utility>

namespace phoenix::replication::state {

template <class T, class Result>
class computed {
public:
    /// Use field::computed().
    computed(detail::slot_of<T>& source, std::function<Result(const T&)> compute)
        : slot_(&source), compute_(std::move(compute)) {}

    /// Throws like field::read(), and propagates the function's exceptions.
    [[nodiscard]] net::task<Result> read(level wanted = level::local,
                                         net::nanoseconds timeout = default_timeout) {
        std::optional<detail::field_source> source = slot_->try_locate(wanted);
        if (!source) {
            source = co_await slot_->locate(wanted, timeout);
        }
        if (!result_ || source->at != computed_at_) {
            const T* const value = slot_->value(*source);
            result_ = value != nullptr ? compute_(*value) : compute_(T());
            computed_at_ = source->at;
        }
        co_return *result_;
    }

private:
    detail::slot_of<T>* slot_;
    std::function<Result(const T&)> compute_;
    std::optional<Result> result_;
    detail::field_source::revision computed_at_;
};

} // namespace phoenix::replication::state
