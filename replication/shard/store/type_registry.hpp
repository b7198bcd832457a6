// The types of a node's objects, each with the name that all nodes use for it.
//
//   type_registry types;
//   types.add<crdt::pn_counter>("counter");
//   types.add<cart, old_cart>("cart", 2);     // version 2 of a type of your own; it also reads version 1
//
// All nodes must use the same type for a name, and the same encoding for each version of a type. Raise the version when
// the encoding changes. Nodes may register different sets of types, so a rolling upgrade can add a type. Objects of a
// type can be changed only once all members know the type (cluster/member_list.hpp). Each type must satisfy the
// concept `delta_crdt` (crdt/lattice.hpp).
//
// A node can also read and write a type's previous version if the C++ types of the two versions convert to each other.
// The conversions must preserve joins: converting a join gives the join of the converted states. Nodes send the
// previous version as long as a member cannot read the new one. State that the previous version cannot express is not
// sent until all members know the new one.
//
// Register all types before you create a store with the registry. Any thread may then read the registry. Copies of a
// registry share the same `object_type` instances.
#pragma once

#include <phoenix/crdt/lattice.hpp>
#include <phoenix/replication/shard/store/typed_object.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

namespace phoenix::replication {

/// The durability of a type's changes on nodes that keep their objects on disk.
enum class durability : std::uint8_t {
    memory,   ///< changes are accepted even if the disk is full or has failed
    interval, ///< changes become durable within a second
    disk, ///< all nodes write changes to disk at once; await node::until_durable() before you acknowledge a change
};

class object_type {
public:
    /// The properties of the C++ type.
    struct traits {
        /// An address that identifies the type.
        const void* tag;
        std::size_t object_bytes;
        bool has_previous;
        bool is_foldable;
        bool is_expirable;
    };

    object_type(std::string name, std::uint32_t version, durability kept, const traits& of);

    object_type(const object_type&) = delete;
    object_type& operator=(const object_type&) = delete;
    virtual ~object_type() = default;

    [[nodiscard]] const std::string& name() const noexcept { return name_; }

    [[nodiscard]] std::uint32_t version() const noexcept { return version_; }

    [[nodiscard]] durability kept() const noexcept { return kept_; }

    /// The size of an object in memory, not counting its key or any state on the heap.
    [[nodiscard]] std::size_t object_bytes() const noexcept { return traits_.object_bytes; }

    [[nodiscard]] bool is_foldable() const noexcept { return traits_.is_foldable; }

    [[nodiscard]] bool is_expirable() const noexcept { return traits_.is_expirable; }

    /// The type's number on the wire (core/type_id.hpp).
    [[nodiscard]] std::uint64_t id() const noexcept { return id_; }

    /// The id of the previous version; 0 if this version cannot read the previous one.
    [[nodiscard]] std::uint64_t previous_id() const noexcept { return previous_id_; }

    /// The hash of the name and the version (core/type_id.hpp).
    [[nodiscard]] std::uint64_t fingerprint() const noexcept { return fingerprint_; }

    /// Converts an encoded delta or state from the previous version, which must exist. Throws crdt::decode_error.
    [[nodiscard]] virtual std::vector<std::byte> from_previous(const crdt::byte_source& previous) const = 0;
    /// Converts to the previous version, which must exist. Throws crdt::decode_error.
    [[nodiscard]] virtual std::vector<std::byte> to_previous(std::span<const std::byte> current) const = 0;

    /// Returns true if the previous version can express the object's whole state. Precondition: previous_id() is not 0.
    [[nodiscard]] virtual bool fits_previous(const stored_object& object) const = 0;

    [[nodiscard]] virtual std::unique_ptr<stored_object> create(std::string_view key) const = 0;

    /// Returns an empty `typed_delta`, in which the changes to an object of this type can be collected.
    [[nodiscard]] virtual std::unique_ptr<object_delta> create_delta() const = 0;

private:
    friend class type_registry;

    std::string name_;
    std::uint32_t version_;
    std::uint64_t id_;
    std::uint64_t previous_id_;
    std::uint64_t fingerprint_;
    traits traits_;
    durability kept_;
};

class type_registry {
public:
    /// Registers T. `Previous` is the C++ type of the preceding version, if T converts to and from it. Throws
    /// errc::invalid_options if `version` is 0, if `Previous` is given for version 1, if the name or the type is
    /// already registered, or if the name is empty or longer than 200 bytes.
    template <class T, class Previous = void>
    void add(std::string name, std::uint32_t version = 1, durability kept = durability::interval) {
        crdt::require_delta_crdt<T>();
        if constexpr (crdt::delta_crdt<T>) {
            insert(
                std::unique_ptr<const object_type>(new type_of<T, Previous>(std::move(name), version, kept)));
        }
    }

    /// Returns null if T is not registered.
    template <class T>
    [[nodiscard]] const object_type* find() const noexcept {
        return find_tag(&tag<T>);
    }

    /// Throws errc::unknown_type if T is not registered.
    template <class T>
    [[nodiscard]] const object_type& at() const {
        const object_type* const found = find<T>();
        if (found == nullptr) {
            throw_unregistered();
        }
        return *found;
    }

    /// Returns null if no type has this id or previous id.
    [[nodiscard]] const object_type* find(std::uint64_t id) const noexcept;

    /// Returns the ids and previous ids of all types, ascending.
    [[nodiscard]] std::vector<std::uint64_t> ids() const;

    [[nodiscard]] const std::vector<std::shared_ptr<const object_type>>& all() const noexcept {
        return types_;
    }

private:
    /// A variable whose address identifies T.
    template <class T>
    static constexpr char tag = 0;

    template <class T, class Previous>
    class type_of final : public object_type {
        static constexpr bool has_previous = !std::is_void_v<Previous>;

    public:
        type_of(std::string name, std::uint32_t version, durability kept)
            : object_type(std::move(name), version, kept,
                          {&tag<T>, sizeof(typed_object<T>), has_previous, crdt::foldable<T>, expirable<T>}) {
        }

        [[nodiscard]] std::vector<std::byte> from_previous(const crdt::byte_source& previous) const override {
            return convert<Previous, T>(previous);
        }

        [[nodiscard]] std::vector<std::byte> to_previous(std::span<const std::byte> current) const override {
            return convert<T, Previous>(current);
        }

        [[nodiscard]] bool fits_previous(const stored_object& object) const override {
            if constexpr (has_previous) {
                const T& state = static_cast<const typed_object<T>&>(object).state();
                return state.leq(static_cast<T>(static_cast<Previous>(state)));
            } else {
                return true;
            }
        }

        [[nodiscard]] std::unique_ptr<stored_object> create(std::string_view key) const override {
            return std::unique_ptr<stored_object>(new typed_object<T>(*this, key));
        }

        [[nodiscard]] std::unique_ptr<object_delta> create_delta() const override {
            return std::unique_ptr<object_delta>(new typed_delta<T>());
        }
    };

    template <class From, class To>
    [[nodiscard]] static std::vector<std::byte> convert(const crdt::byte_source& bytes) {
        if constexpr (std::is_void_v<From> || std::is_void_v<To>) {
            return {bytes.base.begin(), bytes.base.end()};
        } else {
            return crdt::encode(static_cast<To>(crdt::decode<From>(bytes)));
        }
    }

    void insert(std::unique_ptr<const object_type> added);
    [[noreturn]] static void throw_unregistered();

    [[nodiscard]] const object_type* find_tag(const void* tag) const noexcept {
        for (const auto& each : types_) {
            if (each->traits_.tag == tag) {
                return each.get();
            }
        }
        return nullptr;
    }

    std::vector<std::shared_ptr<const object_type>> types_;
};

} // namespace phoenix::replication
