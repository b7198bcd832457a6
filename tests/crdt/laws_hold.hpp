// Checks the laws of CRDTs (laws.hpp) with RapidCheck, which generates random histories and shortens counterexamples.
//
// PHOENIX_TEST_CASES sets the number of histories per law (default: 500; 30 without optimization or with the address
// sanitizer). PHOENIX_TEST_SEED selects the histories (default: a random seed, printed with each failure).
#pragma once

#include <phoenix/crdt/laws.hpp>

#include <boost/test/unit_test.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::crdt::testing {

[[nodiscard]] std::size_t cases_wanted();
[[nodiscard]] std::uint64_t random_seed();

/// Returns RapidCheck's output for all broken laws; empty if all hold.
[[nodiscard]] std::string broken_laws(const std::vector<laws::law>& all, std::size_t steps_max = 40,
                                      std::size_t replicas = 4);

/// Sharpens the law damaged_bytes: the library's own types accept no other bytes than those that they write.
void expect_exact_bytes(std::vector<laws::law>& all, const laws::detail::any_subject& of);

template <class T>
[[nodiscard]] std::vector<laws::law> strict_laws(const laws::subject<T>& of) {
    std::vector<laws::law> all = laws::all_laws(of);
    expect_exact_bytes(all, laws::detail::erase(of));
    return all;
}

template <class T>
void laws_hold(const laws::subject<T>& of, std::size_t steps_max = 40) {
    const std::string broken = broken_laws(strict_laws(of), steps_max);
    BOOST_TEST(broken.empty(), broken);
}

/// Like laws_hold(), for a mutator that breaks the rules of gc.hpp on purpose, such as by compacting at any time.
template <class T>
void laws_hold_without_gc(const laws::subject<T>& of) {
    std::vector<laws::law> all = strict_laws(of);
    all.resize(all.size() - laws::gc_laws(of).size());
    const std::string broken = broken_laws(all);
    BOOST_TEST(broken.empty(), broken);
}

/// Like laws_hold(), but for states so large that their digests contain hashes. With such digests, delta_since() need
/// not return the smallest possible delta, so that law is skipped.
template <class T>
void laws_hold_for_large_states(const laws::subject<T>& of) {
    std::vector<laws::law> all = strict_laws(of);
    std::erase_if(all, [](const laws::law& each) { return each.name == "delta_since_is_least"; });
    const std::string broken = broken_laws(all);
    BOOST_TEST(broken.empty(), broken);
}

} // namespace phoenix::crdt::testing
