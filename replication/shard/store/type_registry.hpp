// The types of a node's objects, each with the name that all nodes use for it.
//
//   type_registry types;
//   types.add<cart, old_cart>("cart", 2);     // version 2 of a type of your own; it also reads version 1
//   types.add<counter>(durability::disk);
//   types.add<set<int>>();                    // a type that only other programs of the cluster open
//   replication::node node(loop, types.with_opened_types(), options);
//
// Most programs need no registry: a node without one has all types that the program opens anywhere. Use a registry to
// choose a name, a version or a durability, and to add types that other programs or earlier releases have written.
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
#include <phoenix/replication/core/reflection.hpp>
#include <phoenix/replication/shard/store/typed_object.hpp>

#include <cstddef>
#include <cstdint>
#include <exception>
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

/// Returns the name of a type that is registered without one, such as "map<string,int64>". It is the same for all
/// compilers and processors. A class appears with its unqualified name, or its `static constexpr std::string_view
/// type_name` if it has one.
template <class T>
[[nodiscard]] std::string default_name() {
    return detail::shortened_name(detail::type_name<T>());
}

/// Returns the version of a type that is registered without a name: T::type_version if it exists, and otherwise 1.
template <class T>
[[nodiscard]] constexpr std::uint32_t default_version() noexcept {
    if constexpr (requires { T::type_version; }) {
        return T::type_version;
    }
    return 1;
}

class type_registry {
public:
    /// Registers T. `Previous` is the C++ type of the preceding version, if T converts to and from it. Throws
    /// errc::invalid_options if `version` is 0, if `Previous` is given for version 1, if the name or the type is
    /// already registered, or if the name is empty or longer than 200 bytes.
    template <class T, class Previous = void>
    void add(std::string name, std::uint32_t version = 1, durability kept = durability::interval) {
        crdt::require_delta_crdt<T>();
        if constexpr (crdt::delta_crdt<T>) {
            insert(std::unique_ptr<const object_type>(
                new type_of<stored_type<T>, stored_type<Previous>>(std::move(name), version, kept)));
        }
    }

    /// Registers T with its default_name() and default_version().
    template <class T>
    void add(durability kept = durability::interval);

    /// Returns a copy that also has each type for which the program contains a call of node::open() or client::open(),
    /// whether that call has run or not. Leaves out types that are registered already, and types whose default name is
    /// not unique. The result is complete once main() has begun. Don't call this while another thread loads a plugin.
    [[nodiscard]] type_registry with_opened_types() const;

    /// Makes T one of the types of with_opened_types(). Compiling the call is enough; running it does nothing.
    template <class T>
    static void declare_opened() noexcept {
        static_cast<void>(&opened<T>);
    }

    /// Returns null if T, which is a stored_type, is not registered.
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

    /// An entry of the program's list of opened types. The list changes only while code is loaded or unloaded.
    struct opened_type {
        opened_type(const void* type_tag, std::string type_name, void (type_registry::*add_type)(durability));
        opened_type(const opened_type&) = delete;
        opened_type& operator=(const opened_type&) = delete;
        ~opened_type();

        /// Returns the entries, sorted by name, so that the order of linking has no effect.
        [[nodiscard]] static std::vector<const opened_type*>& list();

        const void* tag;
        std::string name;
        void (type_registry::*add)(durability);
    };

    template <class T>
    static inline const opened_type opened{&tag<stored_type<T>>, default_name<T>(), &type_registry::add<T>};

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

template <class T>
void type_registry::add(durability kept) {
    add<T>(default_name<T>(), default_version<T>(), kept);
}

/// Returns a text that names the type and the key of an entry, followed by the reason why it is invalid.
[[nodiscard]] std::string describe_invalid(const type_registry& types, std::uint64_t type,
                                           std::string_view key, const std::exception& why);

} // namespace phoenix::replication
