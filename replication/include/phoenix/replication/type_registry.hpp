// The types of a node's objects, each with the name that all nodes use for it.
//
//   type_registry types;
//   types.add<cart, old_cart>("cart", 2, up, down);   // version 2 of a type of your own; it also reads version 1
//   types.add<counter>(durability::disk);
//   types.add<set<int>>();                    // a type that only other programs of the cluster open
//   replication::node node(loop, types.with_opened_types(), options);
//
// Most programs need no registry: a node without one has all types that the program opens anywhere. Use a registry to
// choose a name, a version or a durability, and to add types that other programs or earlier releases have written.
//
// Nodes may register different sets of types, so a rolling upgrade can add a type. Objects of a type can be changed
// only once all members know the type. Each type must satisfy the concept `delta_crdt`
// (crdt/lattice.hpp). A later release may append members to structs, and fields to records. Any other change needs a
// new version and a conversion: see docs/guides/upgrading.md.
//
// Register all types before you create a store with the registry. Any thread may then read the registry. Copies of a
// registry share the same `object_type` instances.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/convert.hpp>
#include <phoenix/crdt/detail/mark_retention.hpp>
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/replication/detail/advice.hpp>
#include <phoenix/replication/detail/json.hpp>
#include <phoenix/replication/detail/reflection.hpp>
#include <phoenix/replication/detail/shape.hpp>
#include <phoenix/replication/detail/store/plain_codec.hpp>
#include <phoenix/replication/detail/store/type_conversion.hpp>
#include <phoenix/replication/detail/store/typed_object.hpp>

#include <cstddef>
#include <cstdint>
#include <exception>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::replication {

// --- Numeric ids of types, as sent on the wire.

/// Returns the hash of a name and a version, by which a `welcome` states the version of each named type.
[[nodiscard]] inline std::uint64_t type_fingerprint(const std::string& name, std::uint32_t version) {
    return crdt::bytes_hash(std::pair(name, version));
}

/// Returns the number that identifies a type in batches and state transfers.
[[nodiscard]] inline std::uint64_t type_id(const std::string& name, std::uint32_t version) {
    return version == 1 ? crdt::bytes_hash(name) : type_fingerprint(name, version);
}

/// Returns the type_id() of a type, given its type_fingerprint().
[[nodiscard]] inline std::uint64_t type_id_of(const std::string& name, std::uint64_t fingerprint) {
    return fingerprint == type_fingerprint(name, 1) ? crdt::bytes_hash(name) : fingerprint;
}

// --- Types and their registry.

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
        detail::cpp_type tag;
        std::size_t object_bytes;
        const plain_codec* plain;
        bool has_fields;
        bool is_foldable;
        bool keeps_rights;
        bool is_expirable;
        bool keeps_tombstones;
        bool keeps_marks;
        bool needs_closings;
        std::string (*shape)();
        unpacked_object* (*create)(const object_type& type, std::string_view key);
        object_delta* (*create_delta)();
        void (*write_json)(const stored_object& object, detail::json_writer& out);
    };

    object_type(std::string name, std::uint32_t version, durability kept, const traits& of,
                std::unique_ptr<const type_conversion> conversion);

    object_type(const object_type&) = delete;
    object_type& operator=(const object_type&) = delete;
    ~object_type();

    /// True if the objects have the stored_type T.
    template <class T>
    [[nodiscard]] bool is() const {
        return traits_.tag == tag_of<T>();
    }

    [[nodiscard]] const std::string& name() const noexcept { return name_; }

    [[nodiscard]] std::uint32_t version() const noexcept { return version_; }

    [[nodiscard]] durability kept() const noexcept { return kept_; }

    /// The size of an object in memory, not counting its key or any state on the heap.
    [[nodiscard]] std::size_t object_bytes() const noexcept { return traits_.object_bytes; }

    /// Null if the type has no plain form.
    [[nodiscard]] const plain_codec* plain() const noexcept { return traits_.plain; }

    [[nodiscard]] bool is_foldable() const noexcept { return traits_.is_foldable; }

    [[nodiscard]] bool keeps_rights() const noexcept { return traits_.keeps_rights; }

    [[nodiscard]] bool is_expirable() const noexcept { return traits_.is_expirable; }

    [[nodiscard]] bool keeps_tombstones() const noexcept { return traits_.keeps_tombstones; }

    /// True if the type is, or has, a log.
    [[nodiscard]] bool keeps_marks() const noexcept { return traits_.keeps_marks; }

    /// True if the type has garbage, and does not forget alone (crdt/gc.hpp).
    [[nodiscard]] bool needs_closings() const noexcept { return traits_.needs_closings; }

    /// The type's number on the wire: see type_id().
    [[nodiscard]] std::uint64_t id() const noexcept { return id_; }

    /// The id of the previous version; 0 if this version cannot read the previous one.
    [[nodiscard]] std::uint64_t previous_id() const noexcept { return previous_id_; }

    /// The hash of the name and the version: see type_fingerprint().
    [[nodiscard]] std::uint64_t fingerprint() const noexcept { return fingerprint_; }

    /// A description of the encoding (detail/shape.hpp).
    [[nodiscard]] const std::string& shape() const noexcept { return shape_; }

    /// True if the type is or contains a crdt::record.
    [[nodiscard]] bool has_fields() const noexcept { return traits_.has_fields; }

    /// Null if previous_id() is 0.
    [[nodiscard]] const type_conversion* conversion() const noexcept { return conversion_.get(); }

    [[nodiscard]] std::unique_ptr<unpacked_object> create(std::string_view key) const {
        return std::unique_ptr<unpacked_object>(traits_.create(*this, key));
    }

    /// Returns an empty `typed_delta`, in which the changes to an object of this type can be collected.
    [[nodiscard]] std::unique_ptr<object_delta> create_delta() const {
        return std::unique_ptr<object_delta>(traits_.create_delta());
    }

    /// Writes the value of an unpacked object of this type, as readers see it.
    void write_json(const stored_object& object, detail::json_writer& out) const {
        traits_.write_json(object, out);
    }

private:
    friend class type_registry;
    template <class T>
    friend class compiled_type;

    template <class T>
    [[nodiscard]] static detail::cpp_type tag_of() {
        static const detail::cpp_type tag = identify<T>();
        return tag;
    }

    template <class T>
    [[nodiscard, gnu::cold, gnu::noinline]] static detail::cpp_type identify() {
        return detail::identify(typeid(T), sizeof(T), detail::shape_of<T>());
    }

    std::string name_;
    std::uint32_t version_;
    std::uint64_t id_;
    std::uint64_t previous_id_;
    std::uint64_t fingerprint_;
    traits traits_;
    durability kept_;
    std::string shape_;
    std::unique_ptr<const type_conversion> conversion_;
};

/// Returns the name of a type that is registered without one, such as "map<string,int64>". It is the same for all
/// compilers and processors. A class appears with its unqualified name, or its `static constexpr std::string_view
/// type_name` if it has one.
template <class T>
[[nodiscard, gnu::cold]] std::string default_name() {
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

namespace detail {

/// The type whose shape stands for that of T. A wrapper with a fixed encoding can name its `wrapped_type`.
template <class T>
struct described : std::type_identity<T> {};

template <class T>
    requires requires { typename T::wrapped_type; }
struct described<T> : std::type_identity<typename T::wrapped_type> {};

} // namespace detail

/// All code of a type that a node calls: joins, encoding, repair and garbage collection. Each file that opens or
/// registers a T compiles it, unless these lines choose one file for that (docs/guides/own-types.md):
///
///   extern template class phoenix::replication::compiled_type<cart>;   // in the header of `cart`
///   template class phoenix::replication::compiled_type<cart>;          // in one source file
template <class T>
class compiled_type {
    friend class type_registry;

    /// Must not be inline, since compilers instantiate inline functions in spite of `extern template`.
    [[nodiscard, gnu::cold]] static object_type::traits traits();
};

template <class T>
object_type::traits compiled_type<T>::traits() {
    crdt::require_delta_crdt<T>();
    using state = stored_type<T>;
    using content = typename detail::described<T>::type;
    return {.tag = object_type::tag_of<state>(),
            .object_bytes = sizeof(typed_object<state>),
            .plain = plain_codec_of<state>(),
            .has_fields = crdt::has_extensible_fields<content>,
            .is_foldable = crdt::foldable<state>,
            .keeps_rights = crdt::keeps_rights<state>,
            .is_expirable = expirable<state>,
            .keeps_tombstones = crdt::keeps_tombstones<state>,
            .keeps_marks = crdt::detail::keeps_marks<state>,
            .needs_closings = crdt::collectable<state> && !crdt::forgets_alone<state>,
            .shape = [] { return detail::shape_of<content>(); },
            .create = typed_object<state>::create,
            .create_delta = []() -> object_delta* { return new typed_delta<state>(); },
            .write_json =
                [](const stored_object& object, detail::json_writer& out) {
                    detail::write_json(out, typed_object<state>::from(object).state());
                }};
}

class type_registry {
public:
    /// Registers T. `Previous` is the C++ type of the preceding version, if the two convert to each other with
    /// static_cast. These conversions must preserve joins. Until the upgrade is finalized, a write throws
    /// errc::unsupported_type and changes nothing if the cast to `Previous` throws or loses information.
    ///
    /// Throws errc::invalid_options if `version` is 0, if `Previous` is given for version 1, if the name or the type is
    /// already registered, or if the name is empty or longer than 200 bytes.
    template <class T, class Previous = void>
    void add(std::string name, std::uint32_t version = 1, durability kept = durability::interval) {
        if constexpr (detail::mergeable<T>) {
            crdt::require_delta_crdt<T>();
        } else {
            static_cast<void>(detail::check_crdt<T>());
        }
        if constexpr (crdt::delta_crdt<T> && std::is_void_v<Previous>) {
            insert(std::move(name), version, kept, compiled_type<T>::traits());
        } else if constexpr (crdt::delta_crdt<T>) {
            const auto up = [](const stored_type<Previous>& state) {
                return static_cast<stored_type<T>>(state);
            };
            const auto down = [](const stored_type<T>& state) {
                return static_cast<stored_type<Previous>>(state);
            };
            insert(std::move(name), version, kept, compiled_type<T>::traits(),
                   conversion_of<T, Previous>(up, down));
        }
    }

    /// Like the function above, with two functions that convert the values, the keys or the whole state
    /// (crdt/convert.hpp). They must be deterministic, and `down(up(old))` must equal `old`.
    template <crdt::delta_crdt T, crdt::delta_crdt Previous, class Up, class Down>
    void add(std::string name, std::uint32_t version, Up up, Down down,
             durability kept = durability::interval) {
        static_assert(!std::is_same_v<T, Previous>, "the two versions need different C++ types");
        const auto state_up = [up](const stored_type<Previous>& state) {
            return crdt::convert<stored_type<T>>(state, up);
        };
        const auto state_down = [down](const stored_type<T>& state) {
            return crdt::convert<stored_type<Previous>>(state, down);
        };
        insert(std::move(name), version, kept, compiled_type<T>::traits(),
               conversion_of<T, Previous>(state_up, state_down));
    }

    /// Registers T with its default_name() and default_version().
    template <class T>
    [[gnu::cold]] void add(durability kept = durability::interval) {
        add<T>(default_name<T>(), default_version<T>(), kept);
    }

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
        return find_tag(object_type::tag_of<T>());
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
    /// An entry of the program's list of opened types. The list changes only while code is loaded or unloaded.
    struct opened_type {
        opened_type(detail::cpp_type type_tag, std::string type_name,
                    void (type_registry::*add_type)(durability));
        opened_type(const opened_type&) = delete;
        opened_type& operator=(const opened_type&) = delete;
        ~opened_type();

        /// Returns the entries, sorted by name, so that the order of linking has no effect. A type has an entry for
        /// each shared library that hides its symbols; the first is of the library that was loaded first.
        [[nodiscard]] static std::vector<const opened_type*>& list();

        detail::cpp_type tag;
        std::string name;
        void (type_registry::*add)(durability);
    };

    template <class T>
    static inline const opened_type opened{object_type::tag_of<stored_type<T>>(), default_name<T>(),
                                           &type_registry::add<T>};

    template <class T, class Previous, class Up, class Down>
    [[nodiscard]] static std::unique_ptr<const type_conversion> conversion_of(Up up, Down down) {
        using conversion = typed_conversion<stored_type<T>, stored_type<Previous>, Up, Down>;
        return std::unique_ptr<const type_conversion>(
            new conversion(detail::shape_of<typename detail::described<Previous>::type>(), up, down));
    }

    void insert(std::string&& name, std::uint32_t version, durability kept, const object_type::traits& of);
    void insert(std::string&& name, std::uint32_t version, durability kept, const object_type::traits& of,
                std::unique_ptr<const type_conversion> conversion);
    [[noreturn]] static void throw_unregistered();

    [[nodiscard]] const object_type* find_tag(detail::cpp_type tag) const noexcept {
        for (const auto& each : types_) {
            if (each->traits_.tag == tag) {
                return each.get();
            }
        }
        return nullptr;
    }

    std::vector<std::shared_ptr<const object_type>> types_;
};

/// Returns a text that names the type and the key of an entry, followed by the reason why it is invalid.
[[nodiscard]] std::string describe_invalid(const type_registry& types, std::uint64_t type,
                                           std::string_view key, const std::exception& why);

} // namespace phoenix::replication
