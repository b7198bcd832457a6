// Resolves conflicts between claims on a shared pool: grants all claims if they fit, else scales them down fairly.
//
//   context<claims> asked{.siblings = {{.by = d1, .value = {{{"web", 6}}}},
//                                      {.by = d2, .value = {{{"batch", 3}}}}}};
//   resolve(asked, resource_allocation({.available = 6}));   // web 4, batch 2
//
// The claim of each name is that of the ancestor (context::ancestor), plus each concurrent write's difference from it.
// So a claim that nobody has changed stays as it is, and new claims with the same name are added up. With
// context::has_unknown_past, the conflict stays unresolved. If all claims together exceed the available
// amount, this amount is divided in proportion to the claims, in whole units (apportion.hpp). The grants then add up to
// exactly the available amount, and none exceeds its claim. The available amount is the entry "available" in the
// context's metadata or, without such an entry, the value in `resource_options`. A claim below 1 is invalid and leaves
// the conflict unresolved.
//
// A field with this strategy keeps the claims as a CRDT, and omits names that are granted nothing. It rejects a write
// whose claims are invalid or exceed the available amount. The next write after a scaling makes the grants final.
#pragma once

#include <phoenix/crdt/conflict/strategy.hpp>

#include <cstdint>
#include <map>
#include <optional>
#include <string>

namespace phoenix::crdt::conflict {

/// Claimed or granted amounts by name.
struct claims {
    std::map<std::string, std::int64_t> amounts;

    friend bool operator==(const claims&, const claims&) = default;

    void write(byte_writer& out) const;
    [[nodiscard]] static claims read(byte_reader& in);
};

[[nodiscard]] std::string to_string(const claims& shown);

struct resource_options {
    /// Units to distribute, at least 0. The entry "available" in the context's metadata overrides this number. If
    /// neither is given, all claims are granted.
    std::optional<std::int64_t> available = {};

    /// Throws errc::negative_amount if `available` is negative.
    void validate() const;
};

[[nodiscard]] strategy<claims> resource_allocation(const resource_options& options = {});

/// Returns the claims unchanged if their sum is at most `available`. Otherwise, divides that amount in proportion to
/// the claims. Throws errc::negative_amount if `available` is negative, errc::invalid_operation for a claim below 1,
/// and errc::counter_overflow if the sum of the claims exceeds 2^63 - 1.
[[nodiscard]] claims share(const claims& asked, std::int64_t available);

} // namespace phoenix::crdt::conflict
