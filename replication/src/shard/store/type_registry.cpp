#include <phoenix/replication/type_registry.hpp>

#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace phoenix::replication {

namespace {

constexpr std::size_t name_bytes_max = 200;

} // namespace

object_type::object_type(std::string name, std::uint32_t version, durability kept, const traits& of,
                         std::unique_ptr<const type_conversion> conversion)
    : name_(std::move(name)), version_(version), id_(type_id(name_, version_)),
      previous_id_(conversion != nullptr ? type_id(name_, version_ - 1) : 0),
      fingerprint_(type_fingerprint(name_, version_)), traits_(of), kept_(kept), shape_(of.shape()),
      conversion_(std::move(conversion)) {
    if (version_ == 0 || (conversion_ != nullptr && version_ == 1)) {
        throw_error(errc::invalid_options, fmt::format("registering type {}: expected a version of at least "
                                                       "1 (2 if it reads the previous version), found {}",
                                                       name_, version_));
    }
    if (name_.empty() || name_.size() > name_bytes_max) {
        throw_error(errc::invalid_options,
                    fmt::format("registering a type: expected a name of 1 to {} bytes, found {}",
                                name_bytes_max, name_.size()));
    }
}

object_type::~object_type() = default;

type_registry::opened_type::opened_type(detail::cpp_type type_tag, std::string type_name,
                                        void (type_registry::*add_type)(durability))
    : tag(type_tag), name(std::move(type_name)), add(add_type) {
    list().insert(std::ranges::upper_bound(list(), name, {}, &opened_type::name), this);
}

type_registry::opened_type::~opened_type() {
    std::erase(list(), this);
}

std::vector<const type_registry::opened_type*>& type_registry::opened_type::list() {
    // Never destroyed, since the entries of a shared library may outlive the program's own static objects.
    static auto& entries = *new std::vector<const opened_type*>();
    return entries;
}

type_registry type_registry::with_opened_types() const {
    std::vector<const opened_type*> missing = opened_type::list();
    std::erase_if(missing, [this](const opened_type* each) { return find_tag(each->tag) != nullptr; });
    type_registry result = *this;
    for (const opened_type* const each : missing) {
        const auto is_namesake = [each](const opened_type* other) {
            return other->name == each->name && other->tag != each->tag;
        };
        const bool is_unique = std::ranges::none_of(missing, is_namesake) &&
                               std::ranges::count(types_, each->name, &object_type::name) == 0;
        if (is_unique && result.find_tag(each->tag) == nullptr) {
            (result.*each->add)(durability::interval);
        }
    }
    return result;
}

void type_registry::insert(std::string&& name, std::uint32_t version, durability kept,
                           const object_type::traits& of) {
    insert(std::move(name), version, kept, of, nullptr);
}

void type_registry::insert(std::string&& name, std::uint32_t version, durability kept,
                           const object_type::traits& of, std::unique_ptr<const type_conversion> conversion) {
    auto added =
        std::make_shared<const object_type>(std::move(name), version, kept, of, std::move(conversion));
    for (const auto& each : types_) {
        if (each->name_ == added->name_ || each->traits_.tag == added->traits_.tag) {
            throw_error(errc::invalid_options,
                        fmt::format("registering type {}: it is registered already, as {}", added->name_,
                                    each->name_));
        }
        if (each->id_ == added->id_) {
            throw_error(errc::invalid_options,
                        fmt::format("registering type {}: it has the same hash as {}: choose another name",
                                    added->name_, each->name_));
        }
    }
    const auto index =
        std::ranges::upper_bound(types_, added->id_, {}, [](const auto& each) { return each->id_; });
    types_.insert(index, std::move(added));
}

const object_type* type_registry::find(std::uint64_t id) const noexcept {
    const auto found = std::ranges::lower_bound(types_, id, {}, [](const auto& each) { return each->id_; });
    if (found != types_.end() && (*found)->id_ == id) {
        return found->get();
    }
    const auto previous = std::ranges::find(types_, id, [](const auto& each) { return each->previous_id_; });
    return previous != types_.end() && id != 0 ? previous->get() : nullptr;
}

std::vector<std::uint64_t> type_registry::ids() const {
    std::vector<std::uint64_t> all;
    for (const auto& each : types_) {
        all.push_back(each->id_);
        if (each->previous_id_ != 0) {
            all.push_back(each->previous_id_);
        }
    }
    std::ranges::sort(all);
    return all;
}

void type_registry::throw_unregistered() {
    throw_error(
        errc::unknown_type,
        "opening an object: its C++ type is not registered: call type_registry::add first, or "
        "use with_opened_types(). If two types have the same default name, add one under another name. "
        "A shared library must use the same copy of Phoenix as the program: link the program with -rdynamic");
}

std::string describe_invalid(const type_registry& types, std::uint64_t type, std::string_view key,
                             const std::exception& why) {
    const object_type* const known = types.find(type);
    return fmt::format("key {} of type {}: {}", quote_key(key),
                       known != nullptr ? quote_key(known->name()) : type_to_string(type), why.what());
}

unpacked_object::unpacked_object(const object_type& type, std::string_view key) : type_(type), key_(key) {}

std::unique_ptr<unpacked_object> unpacked_object::slice(crdt::slice_cursor& cursor) const {
    crdt::byte_writer state;
    write_state(state);
    std::unique_ptr<unpacked_object> whole = type().create(key());
    whole->join(state.bytes(), nullptr);
    cursor.is_done = true;
    return whole;
}

std::unique_ptr<unpacked_object> unpacked_object::create_empty() const {
    return type().create(key());
}

std::vector<std::byte> unpacked_object::bytes_of(void (*write)(crdt::byte_writer& out)) {
    crdt::byte_writer out;
    write(out);
    return out.take();
}

} // namespace phoenix::replication
