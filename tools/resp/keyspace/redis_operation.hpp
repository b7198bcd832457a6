// The operations with which a replication::client changes a redis_value. Each has the effect of a command.
//
//   const redis_operations::increment three{3};
//   co_await or_throw(hits.update(three));               // like INCRBY hits 3
#pragma once

#include <phoenix/replication/unstable.hpp>

#include <cstdint>
#include <string>
#include <variant>

namespace resp {

namespace crdt = phoenix::crdt;

struct redis_operations {
    /// A change of one field of a hash.
    template <class Argument>
    struct on_field {
        std::string name;
        Argument argument = {};

        friend bool operator==(const on_field&, const on_field&) = default;

        void write(crdt::byte_writer& out) const {
            out.write_string(name);
            crdt::write_value(out, argument);
        }

        [[nodiscard]] static on_field read(crdt::byte_reader& in) {
            return {std::string(in.read_string()), crdt::read_value<Argument>(in)};
        }
    };

    using set = crdt::register_operations<std::string>::set;         ///< SET
    using increment = crdt::counter_operations::increment;           ///< INCRBY; the amount may be negative
    using add_member = crdt::set_operations<std::string>::add;       ///< SADD
    using remove_member = crdt::set_operations<std::string>::remove; ///< SREM
    using set_field = on_field<std::string>;                         ///< HSET
    using increment_field = on_field<std::int64_t>;                  ///< HINCRBY
    using remove_field = on_field<std::monostate>;                   ///< HDEL

    using any =
        std::variant<set, increment, add_member, remove_member, set_field, increment_field, remove_field>;
};

} // namespace resp
