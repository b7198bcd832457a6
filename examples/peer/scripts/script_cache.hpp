// The compiled scripts of a peer, and their interpreter.
//
//   const std::shared_ptr<const script> code = cache.add("return 1", budget);
//   cache.find(code->sha);
//
// A full cache evicts the least recently used scripts, except pinned ones. Not thread-safe.
#pragma once

#include <peer/scripts/interpreter.hpp>

#include <cstddef>
#include <list>
#include <map>
#include <memory>
#include <string_view>

namespace resp {

class script_cache {
public:
    explicit script_cache(const script_limits& limits) noexcept : limits_(limits) {}

    /// Creates the interpreter on first use. Throws command_error if the program was built without Lua.
    [[nodiscard]] interpreter& engine();

    /// Compiles the source unless it is cached. Throws command_error.
    [[nodiscard]] std::shared_ptr<const script> add(std::string_view source, script_budget& budget);

    /// Like add(), but keeps the script until clear(). Also throws if the pinned scripts would exceed the limit.
    [[nodiscard]] const script& pin(std::string_view source, script_budget& budget);

    /// Ignores case. Returns null for an unknown script.
    [[nodiscard]] std::shared_ptr<const script> find(std::string_view sha);

    void clear() noexcept;

private:
    struct entry {
        std::shared_ptr<const script> code;
        bool is_pinned = false;
    };

    using entries = std::list<entry>;

    /// Marks a script as recently used.
    const std::shared_ptr<const script>& touch(entries::iterator used) noexcept;

    script_limits limits_;
    std::unique_ptr<interpreter> engine_;
    /// The least recently used script comes first.
    entries evictable_;
    entries pinned_;
    /// Both index all entries, by views of their scripts. Comparing sources saves EVAL from computing a hash.
    std::map<std::string_view, entries::iterator> by_sha_;
    std::map<std::string_view, entries::iterator> by_source_;
    /// pinned_bytes_ <= bytes_ <= limits_.cache_bytes_max
    std::size_t bytes_ = 0;
    std::size_t pinned_bytes_ = 0;
};

} // namespace resp
