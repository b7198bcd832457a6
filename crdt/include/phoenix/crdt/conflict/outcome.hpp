// The outcome of resolving a conflict: a result, or the reason why there is none.
//
//   if (const outcome<resolution<std::string>> found = resolve(about, last_writer<std::string>())) {
//       use(found.result().value);
//   } else {
//       log(found.why());       // "queued as number 3 for a decision by hand"
//   }
//
// An unresolved conflict is not an error: the concurrent values stay as they are, and no write is lost.
#pragma once

#include <phoenix/config.hpp>

#include <optional>
#include <string>
#include <utility>

namespace phoenix::crdt::conflict {

template <class Result>
class [[nodiscard]] outcome {
public:
    static outcome resolved(Result result, std::string why) {
        outcome made(std::move(why));
        made.result_.emplace(std::move(result));
        return made;
    }

    static outcome unresolved(std::string why) { return outcome(std::move(why)); }

    [[nodiscard]] bool is_resolved() const noexcept { return result_.has_value(); }

    [[nodiscard]] explicit operator bool() const noexcept { return is_resolved(); }

    /// Precondition: is_resolved().
    [[nodiscard]] const Result& result() const& {
        PHOENIX_ASSERT(result_, "only a resolved outcome has a result: ask is_resolved() first");
        return *result_;
    }

    [[nodiscard]] Result result() && {
        PHOENIX_ASSERT(result_, "only a resolved outcome has a result: ask is_resolved() first");
        return *std::move(result_);
    }

    /// A human-readable line: the rule that decided, or the reason why there is no result.
    [[nodiscard]] const std::string& why() const noexcept { return why_; }

private:
    explicit outcome(std::string why) : why_(std::move(why)) {}

    std::optional<Result> result_;
    std::string why_;
};

} // namespace phoenix::crdt::conflict
