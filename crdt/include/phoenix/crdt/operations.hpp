// Operations: calls of mutators as values, which can be stored, sent and repeated.
//
//   const counter_operations::increment three{3};
//   const auto delta = visits.apply(here, three);
//
// The member `operation` of a type is a std::variant of the structs that the type supports. Clients and causal delivery
// send operations, and an operation_batch applies many at once.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/kept.hpp>
#include <phoenix/crdt/lattice.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <system_error>
#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::crdt {

template <class Value>
concept register_value = std::copyable<Value> && std::equality_comparable<Value> && byte_value<Value>;

template <class Value>
concept ordered_value = std::copyable<Value> && std::totally_ordered<Value> && byte_value<Value>;

struct counter_operations {
    struct increment {
        std::int64_t amount = 1;

        friend bool operator==(const increment&, const increment&) = default;

        void write(byte_writer& out) const { write_value(out, amount); }

        [[nodiscard]] static increment read(byte_reader& in) { return {read_value<std::int64_t>(in)}; }
    };

    struct decrement {
        std::int64_t amount = 1;

        friend bool operator==(const decrement&, const decrement&) = default;

        void write(byte_writer& out) const { write_value(out, amount); }

        [[nodiscard]] static decrement read(byte_reader& in) { return {read_value<std::int64_t>(in)}; }
    };

    struct reset {
        friend bool operator==(const reset&, const reset&) = default;

        void write(byte_writer& /*out*/) const {}

        [[nodiscard]] static reset read(byte_reader& /*in*/) { return {}; }
    };
};

template <byte_value Element>
struct set_operations {
    struct add {
        Element element;

        friend bool operator==(const add&, const add&) = default;

        void write(byte_writer& out) const { write_value(out, element); }

        [[nodiscard]] static add read(byte_reader& in) { return {read_value<Element>(in)}; }
    };

    struct remove {
        Element element;

        friend bool operator==(const remove&, const remove&) = default;

        void write(byte_writer& out) const { write_value(out, element); }

        [[nodiscard]] static remove read(byte_reader& in) { return {read_value<Element>(in)}; }
    };

    struct clear {
        friend bool operator==(const clear&, const clear&) = default;

        void write(byte_writer& /*out*/) const {}

        [[nodiscard]] static clear read(byte_reader& /*in*/) { return {}; }
    };
};

template <byte_value Value>
struct register_operations {
    struct set {
        value_slot<Value> value;

        friend bool operator==(const set&, const set&) = default;

        void write(byte_writer& out) const { write_value(out, value); }

        [[nodiscard]] static set read(byte_reader& in) { return {read_value<value_slot<Value>>(in)}; }
    };

    struct clear {
        friend bool operator==(const clear&, const clear&) = default;

        void write(byte_writer& /*out*/) const {}

        [[nodiscard]] static clear read(byte_reader& /*in*/) { return {}; }
    };
};

template <byte_value Value>
struct timed_register_operations {
    struct set {
        value_slot<Value> value;
        timestamp time;

        friend bool operator==(const set&, const set&) = default;

        void write(byte_writer& out) const {
            write_value(out, value);
            time.write(out);
        }

        [[nodiscard]] static set read(byte_reader& in) {
            auto value = read_value<value_slot<Value>>(in);
            return {std::move(value), timestamp::read(in)};
        }
    };

    using clear = typename register_operations<Value>::clear;
};

struct operation_batch_options {
    std::size_t operations_max = 100;

    /// Throws errc::invalid_operation and names the invalid field.
    void validate() const {
        if (operations_max == 0) {
            throw_error(errc::invalid_operation,
                        "operation_batch_options: expected operations_max of at least 1, found 0");
        }
    }
};

/// Collects operations and applies them in groups. This gives one delta per object instead of one per operation.
///
///   operation_batch<std::string, or_set<std::string>, pn_counter> batch;   // at most 100 operations
///   batch.add<or_set<std::string>>("basket", or_set<std::string>::operations::add{"tea"});
///   if (batch.is_full()) {
///       batch.apply(here,
///                   [&]<class T>(const std::string& name) -> T& { return objects.of<T>(name); },
///                   [&](const std::string& name, const auto& delta) { send(name, delta); },
///                   refused);                          // receives the refused operations
///   }
///
/// Operations are grouped by type and then by target, the name of the object. Within a group, operations keep their
/// order, so the result is the same as if they were applied one by one. A batch can be serialized, stored and replayed.
/// Each replay applies the operations once more.
template <class Target, operable... Types>
    requires std::totally_ordered<Target> && byte_value<Target>
class operation_batch {
    static_assert(detail::expect_portable_order<Target>());

public:
    using options = operation_batch_options;

    /// An operation that the target object refused. A refusal does not stop the other operations of the group.
    struct refusal {
        Target target;
        /// Index of the type in `Types`.
        std::size_t type = 0;
        /// Index of the operation in its group.
        std::size_t index = 0;
        std::error_code code;
        std::string what;
    };

    operation_batch() = default;

    explicit operation_batch(const options& settings) : options_(settings) { options_.validate(); }

    /// Throws errc::limit_exceeded if the batch is full.
    template <class Type>
    void add(const Target& target, typename Type::operation what) {
        static_assert((std::is_same_v<Type, Types> || ...), "expected one of the batch's types");
        if (is_full()) {
            throw_error(errc::limit_exceeded,
                        "operation batch: expected at most " + std::to_string(options_.operations_max) +
                            " operations: apply the batch before adding another operation");
        }
        std::get<groups<Type>>(all_).by_target[target].push_back(std::move(what));
        ++size_;
    }

    [[nodiscard]] std::size_t size() const noexcept { return size_; }

    [[nodiscard]] bool empty() const noexcept { return size_ == 0; }

    [[nodiscard]] bool is_full() const noexcept { return size_ >= options_.operations_max; }

    /// Number of groups. apply() makes at most one delta for each group.
    [[nodiscard]] std::size_t group_count() const noexcept {
        return std::apply([](const auto&... each) { return (std::size_t(0) + ... + each.by_target.size()); },
                          all_);
    }

    /// Applies all operations as replica `here` and empties the batch.
    ///
    /// `find.template operator()<Type>(target)` must return the object. `made(target, delta)` is called for each group
    /// whose delta is not empty. Refused operations are appended to `refused`.
    ///
    /// If `find` or `made` throws, the remaining groups stay in the batch. If `made` throws, the current group has
    /// already been applied to the object, but the delta is lost. Other replicas then get these changes only by sending
    /// a digest of their state (lattice.hpp).
    template <class Find, class Made>
    void apply(const replica_id& here, Find&& find, Made&& made, std::vector<refusal>& refused) {
        std::size_t type = 0;
        const auto apply_all = [&]<class Type>(groups<Type>& of) {
            while (!of.by_target.empty()) {
                const auto group = of.by_target.begin();
                Type& object = find.template operator()<Type>(group->first);
                // Remove the group before applying it, so that a retry cannot apply it twice.
                const auto taken = of.by_target.extract(group);
                size_ -= taken.mapped().size();
                const Type delta =
                    apply_group<Type>(here, object, type, taken.key(), taken.mapped(), refused);
                if (!crdt::is_bottom(delta)) {
                    made(taken.key(), delta);
                }
            }
            ++type;
        };
        std::apply([&](auto&... each) { (apply_all(each), ...); }, all_);
    }

    /// Empties the batch, and calls `take.template operator()<Type>(target, operation)` for each operation, in the
    /// order of apply(). If `take` throws std::system_error, the operation is appended to `refused`. After any other
    /// exception, the rest of the current group is lost, and the remaining groups stay in the batch.
    template <class Take>
    void drain(Take&& take, std::vector<refusal>& refused) {
        std::size_t type = 0;
        const auto drain_all = [&]<class Type>(groups<Type>& of) {
            while (!of.by_target.empty()) {
                const auto taken = of.by_target.extract(of.by_target.begin());
                size_ -= taken.mapped().size();
                for (std::size_t index = 0; index < taken.mapped().size(); ++index) {
                    try {
                        take.template operator()<Type>(taken.key(), taken.mapped()[index]);
                    } catch (const std::system_error& e) {
                        refused.push_back({taken.key(), type, index, e.code(), e.what()});
                    }
                }
            }
            ++type;
        };
        std::apply([&](auto&... each) { (drain_all(each), ...); }, all_);
    }

    /// True if both batches contain the same operations on each target, in the same order.
    friend bool operator==(const operation_batch& a, const operation_batch& b) {
        return a.size_ == b.size_ && encode(a) == encode(b);
    }

    void write(byte_writer& out) const {
        const auto write_one = [&]<class Type>(const groups<Type>& of) {
            out.write_varint(of.by_target.size());
            for (const auto& [target, operations] : of.by_target) {
                write_value(out, target);
                write_value(out, operations);
            }
        };
        std::apply([&](const auto&... each) { (write_one(each), ...); }, all_);
    }

    /// Returns a batch with default options. The batch may hold more operations than `operations_max` allows.
    [[nodiscard]] static operation_batch read(byte_reader& in) {
        operation_batch made;
        const auto read_one = [&]<class Type>(groups<Type>& of) {
            const Target* before = nullptr;
            for (std::size_t left = in.read_count(2, "groups of operations"); left > 0; --left) {
                const std::size_t at = in.position();
                Target target = read_value<Target>(in);
                if (before != nullptr && !(*before < target)) {
                    byte_reader::fail_at(at, "targets in ascending order, each once");
                }
                auto operations = read_value<std::vector<typename Type::operation>>(in);
                if (operations.empty()) {
                    byte_reader::fail_at(at, "a target with at least one operation");
                }
                made.size_ += operations.size();
                before = &of.by_target.emplace(std::move(target), std::move(operations)).first->first;
            }
        };
        std::apply([&](auto&... each) { (read_one(each), ...); }, made.all_);
        return made;
    }

private:
    template <class Type>
    struct groups {
        std::map<Target, std::vector<typename Type::operation>, detail::key_less<Target>> by_target;
    };

    template <class Type>
    [[nodiscard]] static Type
    apply_group(const replica_id& here, Type& object, std::size_t type, const Target& target,
                const std::vector<typename Type::operation>& operations, std::vector<refusal>& refused) {
        Type delta;
        for (std::size_t index = 0; index < operations.size(); ++index) {
            try {
                delta.join(object.apply(here, operations[index]));
            } catch (const std::system_error& e) {
                refused.push_back({target, type, index, e.code(), e.what()});
            }
        }
        return delta;
    }

    options options_;
    std::size_t size_ = 0;
    std::tuple<groups<Types>...> all_;
};

} // namespace phoenix::crdt
