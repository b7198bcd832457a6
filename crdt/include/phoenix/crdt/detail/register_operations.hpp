// Structs that represent calls of a register's mutators, such as set(). In this form, a call can be stored, sent and
// repeated. Each register's `operation` type is a std::variant of the structs that the register supports.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/kept.hpp>

#include <utility>

namespace phoenix::crdt {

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

} // namespace phoenix::crdt
