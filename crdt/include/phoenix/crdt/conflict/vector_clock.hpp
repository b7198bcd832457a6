// Resolves conflicts by vector clocks: the causally latest write wins.
//
//   resolve(about, vector_clock<value>());                         // fallback: semantic
//   resolve(about, vector_clock(first_writer<std::string>()));     // fallback: the first writer
//
// Siblings are the writes in conflict. A sibling is dropped if the writer of another sibling had already seen it. If
// several siblings are left, the fallback decides. A sibling without a clock counts as concurrent with all others.
#pragma once

#include <phoenix/crdt/conflict/semantic.hpp>

#include <string>
#include <utility>

namespace phoenix::crdt::conflict {

template <byte_value Value>
[[nodiscard]] strategy<Value> vector_clock(strategy<Value> fallback) {
    return {"vector_clock",
            [fallback](const context<Value>& about) {
                context<Value> concurrent = about;
                concurrent.siblings = latest(about.siblings);
                if (concurrent.siblings.size() == 1) {
                    const sibling<Value>& last = *concurrent.siblings.begin();
                    return outcome<Value>::resolved(last.value,
                                                    "the causally latest write, " + write_text(last));
                }
                outcome<Value> said = conflict::decide(fallback, concurrent);
                std::string why = std::to_string(concurrent.siblings.size()) + " concurrent writes, " +
                                  fallback.name + ": " + said.why();
                return said ? outcome<Value>::resolved(std::move(said).result(), std::move(why))
                            : outcome<Value>::unresolved(std::move(why));
            },
            fallback.check, fallback.plan};
}

template <byte_value Value>
[[nodiscard]] strategy<Value> vector_clock() {
    if constexpr (std::same_as<Value, value>) {
        return vector_clock(semantic<Value>());
    } else {
        return vector_clock(last_writer<Value>());
    }
}

} // namespace phoenix::crdt::conflict
