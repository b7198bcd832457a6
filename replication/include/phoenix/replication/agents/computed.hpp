// A value that is derived from a field, and cached until the field changes.
//
//   auto size = state.tags.computed([](const or_set<std::string>& tags) { return tags.size(); });
//   auto digest = state.tags.computed([](const auto& tags) { return crdt::bytes_hash(tags); });
//   const result<std::size_t> found = co_await size.read();
//   found.throw_if_failed();
//
// Each read asks the field's tier, like field::read(). The function runs only if the field has been updated on any
// node, has expired or has moved since the previous read. The agent must outlive this object, and this object must
// outlive its tasks. Copies share their result. It stays in memory as long as they do, unless a computed_cache evicts
// it.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/agents/computed_cache.hpp>
#include <phoenix/replication/detail/agents/field_base.hpp>
#include <phoenix/replication/detail/agents/slot_of.hpp>

#include <cstddef>
#include <functional>
#include <memory>
#include <type_traits>
#include <utility>

namespace phoenix::replication::agents {

/// Estimates the memory of a result, in bytes: its own size, plus that of the elements of strings, containers, pairs
/// and optionals. It does not see memory that the members of other classes own.
struct estimated_size {
    template <class Value>
    [[nodiscard]] std::size_t operator()(const Value& value) const {
        if constexpr (std::is_trivially_copyable_v<Value>) {
            return sizeof(Value);
        } else if constexpr (requires {
                                 value.first;
                                 value.second;
                             }) {
            return (*this)(value.first) + (*this)(value.second);
        } else if constexpr (requires {
                                 value.has_value();
                                 *value;
                             }) {
            return value.has_value() ? (*this)(*value) : sizeof(Value);
        } else if constexpr (requires {
                                 value.begin() != value.end();
                                 value.size();
                             }) {
            return sizeof(Value) + of_elements(value);
        } else {
            return sizeof(Value);
        }
    }

private:
    template <class Range>
    [[nodiscard]] std::size_t of_elements(const Range& range) const {
        using element = std::remove_cvref_t<decltype(*range.begin())>;
        // In some types, such as JSON values, a leaf is a range that contains itself.
        if constexpr (std::is_trivially_copyable_v<element> || std::is_same_v<element, Range>) {
            return range.size() * sizeof(element);
        } else {
            std::size_t bytes = 0;
            for (const auto& each : range) {
                bytes += (*this)(each);
            }
            return bytes;
        }
    }
};

template <class T, class Result>
class computed {
public:
    /// Use field::computed().
    computed(detail::slot_of<T>& source, std::function<Result(const T&)> compute,
             computed_cache* cache = nullptr, std::function<std::size_t(const Result&)> size_of = {})
        : slot_(&source), compute_(std::move(compute)), size_of_(std::move(size_of)),
          cached_(std::make_shared<cached_result>(cache)) {}

    /// Fails like field::read(), and propagates the function's exceptions.
    [[nodiscard]] net::task<result<Result>> read(consistency_level wanted = consistency_level::local,
                                                 net::nanoseconds timeout = default_timeout) {
        const auto use = [this](const detail::field_source& source) {
            return value_at(source);
        };
        return detail::visit(slot_, use, wanted, timeout);
    }

private:
    [[nodiscard]] Result value_at(const detail::field_source& source) {
        if (source.at != cached_->revision) {
            cached_->clear();
        }
        if (const void* const found = cached_->find()) {
            return *static_cast<const Result*>(found);
        }
        const T* const value = slot_->value(source);
        const auto result =
            std::make_shared<const Result>(value != nullptr ? compute_(*value) : compute_(T()));
        cached_->store(result, size_of_ ? size_of_(*result) : 0);
        cached_->revision = source.at;
        return *result;
    }

    struct cached_result : detail::computed_entry {
        using computed_entry::computed_entry;

        detail::field_source::revision revision;
    };

    detail::slot_of<T>* slot_;
    std::function<Result(const T&)> compute_;
    std::function<std::size_t(const Result&)> size_of_;
    std::shared_ptr<cached_result> cached_;
};

} // namespace phoenix::replication::agents
