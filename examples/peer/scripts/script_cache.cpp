#include <peer/scripts/script_cache.hpp>

#include <peer/protocol/command_error.hpp>
#include <peer/protocol/glob.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>

namespace resp {

namespace {

[[nodiscard]] std::size_t cached_bytes(const script& code) noexcept {
    constexpr std::size_t entry_overhead = 512;
    return code.source.size() + code.compiled_bytes + entry_overhead;
}

} // namespace

interpreter& script_cache::engine() {
    if (engine_ == nullptr) {
        engine_ = make_interpreter(limits_);
        if (engine_ == nullptr) {
            refuse("ERR this phoenix-peer was built without Lua, so it cannot run scripts: rebuild it with "
                   "-DPHOENIX_LUA=ON (CMake) or -Dlua=true (Meson)");
        }
    }
    return *engine_;
}

const std::shared_ptr<const script>& script_cache::touch(entries::iterator used) noexcept {
    if (!used->is_pinned) {
        evictable_.splice(evictable_.end(), evictable_, used);
    }
    return used->code;
}

std::shared_ptr<const script> script_cache::add(std::string_view source, script_budget& budget) {
    if (const auto found = by_source_.find(source); found != by_source_.end()) {
        return touch(found->second);
    }
    std::shared_ptr<const script> code = engine().compile(source, budget);
    if (by_sha_.contains(code->sha)) {
        refuse("ERR another script has the same SHA-1 hash");
    }
    if (pinned_bytes_ + cached_bytes(*code) > limits_.cache_bytes_max) {
        return code;
    }
    while (bytes_ + cached_bytes(*code) > limits_.cache_bytes_max) {
        const script& oldest = *evictable_.front().code;
        bytes_ -= cached_bytes(oldest);
        by_sha_.erase(oldest.sha);
        by_source_.erase(oldest.source);
        evictable_.pop_front();
    }
    const auto added = evictable_.insert(evictable_.end(), entry{code});
    bytes_ += cached_bytes(*code);
    by_sha_.emplace(code->sha, added);
    by_source_.emplace(code->source, added);
    return code;
}

const script& script_cache::pin(std::string_view source, script_budget& budget) {
    const std::shared_ptr<const script> code = add(source, budget);
    const auto found = by_sha_.find(code->sha);
    if (found == by_sha_.end()) {
        refuse(fmt::format(
            "OOM expected at most {} bytes of loaded scripts, found {}: send SCRIPT FLUSH, or raise "
            "--script-cache-bytes",
            limits_.cache_bytes_max, pinned_bytes_ + cached_bytes(*code)));
    }
    if (!found->second->is_pinned) {
        found->second->is_pinned = true;
        pinned_.splice(pinned_.end(), evictable_, found->second);
        pinned_bytes_ += cached_bytes(*code);
    }
    return *found->second->code;
}

std::shared_ptr<const script> script_cache::find(std::string_view sha) {
    std::array<char, 40> lower{};
    if (sha.size() != lower.size()) {
        return nullptr;
    }
    std::ranges::transform(sha, lower.begin(), to_lower);
    const auto found = by_sha_.find({lower.data(), lower.size()});
    return found != by_sha_.end() ? touch(found->second) : nullptr;
}

void script_cache::clear() noexcept {
    by_sha_.clear();
    by_source_.clear();
    evictable_.clear();
    pinned_.clear();
    bytes_ = pinned_bytes_ = 0;
}

} // namespace resp
