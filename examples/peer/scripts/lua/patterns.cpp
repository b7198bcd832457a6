#include <peer/scripts/lua/patterns.hpp>

#include <peer/protocol/glob.hpp>
#include <peer/scripts/lua/sandbox.hpp>

#include <algorithm>
#include <array>
#include <cctype>
#include <cstring>

namespace resp::lua {

namespace {

/// True if the byte matches "%" followed by `letter`.
[[nodiscard]] bool is_in_class(unsigned char byte, char letter) noexcept {
    const auto unless_negated = [letter](int found) {
        return (found != 0) == (letter == to_lower(letter));
    };
    switch (to_lower(letter)) {
    case 'a':
        return unless_negated(std::isalpha(byte));
    case 'c':
        return unless_negated(std::iscntrl(byte));
    case 'd':
        return unless_negated(std::isdigit(byte));
    case 'l':
        return unless_negated(std::islower(byte));
    case 'p':
        return unless_negated(std::ispunct(byte));
    case 's':
        return unless_negated(std::isspace(byte));
    case 'u':
        return unless_negated(std::isupper(byte));
    case 'w':
        return unless_negated(std::isalnum(byte));
    case 'x':
        return unless_negated(std::isxdigit(byte));
    case 'z':
        return unless_negated(byte == 0 ? 1 : 0);
    default:
        return byte == static_cast<unsigned char>(letter);
    }
}

/// `set` is the text between the brackets.
[[nodiscard]] bool is_in_set(unsigned char byte, std::string_view set) noexcept {
    const bool is_negated = set.starts_with('^');
    set.remove_prefix(is_negated ? 1 : 0);
    bool is_found = false;
    while (!is_found && !set.empty()) {
        if (set.size() >= 2 && set[0] == '%') {
            is_found = is_in_class(byte, set[1]);
            set.remove_prefix(2);
        } else {
            const std::size_t last = set.size() >= 3 && set[1] == '-' ? 2 : 0;
            is_found =
                byte >= static_cast<unsigned char>(set[0]) && byte <= static_cast<unsigned char>(set[last]);
            set.remove_prefix(last + 1);
        }
    }
    return is_found != is_negated;
}

/// A backtracking search for a pattern. The texts must stay on Lua's stack.
class matcher {
public:
    matcher(lua_State* state, std::string_view text, std::string_view pattern, bool may_anchor)
        : state_(state), box_(sandbox::of(state)), text_(text),
          is_anchored_(may_anchor && pattern.starts_with('^')),
          pattern_(pattern.substr(is_anchored_ ? 1 : 0)) {}

    /// Finds the first match that begins at `from` or later.
    [[nodiscard]] bool search(std::size_t from) {
        const std::size_t last = std::min(is_anchored_ ? from : text_.size(), text_.size());
        for (begin_ = from; begin_ <= last; ++begin_) {
            count_ = 0;
            if (match(begin_, pattern_, 0)) {
                return true;
            }
        }
        return false;
    }

    [[nodiscard]] bool is_anchored() const noexcept { return is_anchored_; }

    [[nodiscard]] std::size_t begin() const noexcept { return begin_; }

    [[nodiscard]] std::size_t end() const noexcept { return end_; }

    /// The position from which the next match is sought.
    [[nodiscard]] std::size_t next() const noexcept { return std::max(end_, begin_ + 1); }

    [[nodiscard]] std::string_view matched() const { return text_.substr(begin_, end_ - begin_); }

    /// The whole match counts as capture 0 of a pattern without captures.
    void push_capture(std::size_t index) const {
        if (index >= count_) {
            return index == 0 ? push_text(state_, matched()) : raise_error(state_, "invalid capture index");
        }
        const capture& found = captures_[index];
        if (found.is_open) {
            raise_error(state_, "unfinished capture");
        }
        found.is_position ? lua_pushnumber(state_, static_cast<double>(found.begin + 1))
                          : push_text(state_, text_.substr(found.begin, found.size));
    }

    /// Returns the number of pushed values.
    [[nodiscard]] int push_captures(std::size_t at_least) const {
        const std::size_t count = std::max(count_, at_least);
        luaL_checkstack(state_, static_cast<int>(count), "too many captures");
        for (std::size_t index = 0; index < count; ++index) {
            push_capture(index);
        }
        return static_cast<int>(count);
    }

private:
    static constexpr int depth_max = 200;
    static constexpr std::size_t bytes_per_step = 16;

    struct capture {
        std::size_t begin;
        std::size_t size;
        bool is_open;
        bool is_position;
    };

    /// True if `rest` of the pattern matches at a position. Sets end_ then; otherwise leaves the captures unchanged.
    [[nodiscard]] bool match(std::size_t at, std::string_view rest, int depth) {
        if (depth > depth_max) {
            raise_error(state_, "pattern too complex");
        }
        box_.charge(1);
        while (!rest.empty() && rest != "$") {
            if (rest[0] == '(' || rest[0] == ')') {
                return rest[0] == '(' ? open_capture(at, rest, depth + 1)
                                      : close_capture(at, rest, depth + 1);
            }
            const std::string_view item = take_item(rest);
            bool is_matched = false;
            if (item == "%b") {
                is_matched = skip_balanced(at, rest);
            } else if (item == "%f") {
                is_matched = is_frontier(at, rest);
            } else if (item[0] == '%' && item[1] >= '0' && item[1] <= '9') {
                is_matched = skip_copy(at, static_cast<std::size_t>(item[1] - '1'));
            } else if (!rest.empty() && std::string_view("?*+-").find(rest[0]) != std::string_view::npos) {
                return repeat(at, item, rest[0], rest.substr(1), depth + 1);
            } else {
                is_matched = accepts_at(item, at++);
            }
            if (!is_matched) {
                return false;
            }
        }
        end_ = at;
        return rest.empty() || at == text_.size();
    }

    /// Removes a byte, an escape or a set from the front of `rest`, and returns it.
    [[nodiscard]] std::string_view take_item(std::string_view& rest) const {
        std::size_t size = rest[0] == '%' ? 2 : 1;
        if (rest[0] == '[') {
            const std::size_t first = rest.starts_with("[^") ? 2 : 1;
            for (size = first; size < rest.size() && (size == first || rest[size] != ']');) {
                size += rest[size] == '%' ? 2U : 1U;
            }
            ++size;
        }
        if (size > rest.size()) {
            raise_error(state_, rest[0] == '[' ? "malformed pattern (missing ']')"
                                               : "malformed pattern (ends with '%')");
        }
        box_.charge(size / bytes_per_step);
        const std::string_view item = rest.substr(0, size);
        rest.remove_prefix(size);
        return item;
    }

    [[nodiscard]] bool accepts(std::string_view item, char byte) const {
        box_.charge(1 + item.size() / bytes_per_step);
        if (item.size() == 1) {
            return item[0] == '.' || item[0] == byte;
        }
        const auto code = static_cast<unsigned char>(byte);
        return item[0] == '%' ? is_in_class(code, item[1]) : is_in_set(code, item.substr(1, item.size() - 2));
    }

    [[nodiscard]] bool accepts_at(std::string_view item, std::size_t at) const {
        return at < text_.size() && accepts(item, text_[at]);
    }

    [[nodiscard]] bool repeat(std::size_t at, std::string_view item, char quantifier, std::string_view rest,
                              int depth) {
        if (quantifier == '-') {
            while (!match(at, rest, depth)) {
                if (!accepts_at(item, at++)) {
                    return false;
                }
            }
            return true;
        }
        std::size_t count = 0;
        while ((quantifier != '?' || count == 0) && accepts_at(item, at + count)) {
            ++count;
        }
        for (; count > 0; --count) {
            if (match(at + count, rest, depth)) {
                return true;
            }
        }
        return quantifier != '+' && match(at, rest, depth);
    }

    [[nodiscard]] bool open_capture(std::size_t at, std::string_view rest, int depth) {
        if (count_ == captures_.size()) {
            raise_error(state_, "too many captures");
        }
        const bool is_position = rest.starts_with("()");
        captures_[count_++] = {at, 0, !is_position, is_position};
        const bool is_matched = match(at, rest.substr(is_position ? 2 : 1), depth);
        count_ -= is_matched ? 0U : 1U;
        return is_matched;
    }

    [[nodiscard]] bool close_capture(std::size_t at, std::string_view rest, int depth) {
        for (std::size_t index = count_; index-- > 0;) {
            if (capture& inner = captures_[index]; inner.is_open) {
                inner.size = at - inner.begin;
                inner.is_open = false;
                const bool is_matched = match(at, rest.substr(1), depth);
                inner.is_open = !is_matched;
                return is_matched;
            }
        }
        raise_error(state_, "invalid pattern capture");
    }

    /// Matches "%b", whose two delimiters it removes from `rest`.
    [[nodiscard]] bool skip_balanced(std::size_t& at, std::string_view& rest) const {
        if (rest.size() < 2) {
            raise_error(state_, "unbalanced pattern");
        }
        if (!text_.substr(at).starts_with(rest[0])) {
            return false;
        }
        std::ptrdiff_t unclosed = 1;
        for (++at; unclosed > 0 && at < text_.size(); ++at) {
            box_.charge(1);
            unclosed += text_[at] == rest[1] ? -1 : text_[at] == rest[0] ? 1 : 0;
        }
        rest.remove_prefix(2);
        return unclosed == 0;
    }

    /// Matches "%f", whose set it removes from `rest`.
    [[nodiscard]] bool is_frontier(std::size_t at, std::string_view& rest) const {
        if (!rest.starts_with('[')) {
            raise_error(state_, "missing '[' after '%f' in pattern");
        }
        const std::string_view set = take_item(rest);
        return !accepts(set, at > 0 ? text_[at - 1] : '\0') &&
               accepts(set, at < text_.size() ? text_[at] : '\0');
    }

    /// Matches a back reference.
    [[nodiscard]] bool skip_copy(std::size_t& at, std::size_t index) const {
        if (index >= count_ || captures_[index].is_open) {
            raise_error(state_, "invalid capture index");
        }
        const capture& earlier = captures_[index];
        box_.charge(1 + earlier.size / bytes_per_step);
        const std::string_view copy = text_.substr(at, earlier.size);
        at += copy.size();
        return !earlier.is_position && copy == text_.substr(earlier.begin, earlier.size);
    }

    lua_State* state_;
    sandbox& box_;
    std::string_view text_;
    bool is_anchored_;
    std::string_view pattern_;
    std::size_t begin_ = 0;
    std::size_t end_ = 0;
    /// The first count_ elements are in use.
    std::array<capture, LUA_MAXCAPTURES> captures_{};
    std::size_t count_ = 0;
};

/// Converts the third argument of find or match to an offset in the text.
[[nodiscard]] std::size_t start_argument(lua_State* state, std::string_view text) {
    const lua_Integer start = luaL_optinteger(state, 3, 1);
    return static_cast<std::size_t>(
        std::clamp<lua_Integer>(start < 0 ? start + std::ssize(text) : start - 1, 0, std::ssize(text)));
}

void push_range(lua_State* state, std::size_t begin, std::size_t end) {
    lua_pushnumber(state, static_cast<double>(begin + 1));
    lua_pushnumber(state, static_cast<double>(end));
}

int string_find(lua_State* state) {
    const std::string_view text = text_argument(state, 1);
    const std::string_view pattern = text_argument(state, 2);
    const std::size_t from = start_argument(state, text);
    if (lua_toboolean(state, 4) != 0 || pattern.find_first_of("^$*+?.([%-") == std::string_view::npos) {
        // Unlike string_view::find(), memmem() takes linear time.
        if (const void* const hit =
                ::memmem(text.data() + from, text.size() - from, pattern.data(), pattern.size())) {
            const auto begin = static_cast<std::size_t>(static_cast<const char*>(hit) - text.data());
            push_range(state, begin, begin + pattern.size());
            return 2;
        }
    } else if (matcher found(state, text, pattern, true); found.search(from)) {
        push_range(state, found.begin(), found.end());
        return 2 + found.push_captures(0);
    }
    lua_pushnil(state);
    return 1;
}

int string_match(lua_State* state) {
    const std::string_view text = text_argument(state, 1);
    if (matcher found(state, text, text_argument(state, 2), true);
        found.search(start_argument(state, text))) {
        return found.push_captures(1);
    }
    lua_pushnil(state);
    return 1;
}

/// The iterator of gmatch. Its upvalues are the text, the pattern and the next offset.
int next_match(lua_State* state) {
    matcher found(state, to_view(state, lua_upvalueindex(1)), to_view(state, lua_upvalueindex(2)), false);
    if (!found.search(static_cast<std::size_t>(lua_tointeger(state, lua_upvalueindex(3))))) {
        return 0;
    }
    lua_pushnumber(state, static_cast<double>(found.next()));
    lua_replace(state, lua_upvalueindex(3));
    return found.push_captures(1);
}

int string_gmatch(lua_State* state) {
    for (const std::string_view each : {text_argument(state, 1), text_argument(state, 2)}) {
        push_text(state, each);
    }
    lua_pushnumber(state, 0);
    lua_pushcclosure(state, next_match, 3);
    return 1;
}

void append_text(luaL_Buffer& result, std::string_view text) {
    sandbox::of(result.L).charge(text.size());
    luaL_addlstring(&result, text.data(), text.size());
}

/// Appends a replacement string of gsub, with captures in place of "%0" to "%9".
void append_expanded(lua_State* state, const matcher& found, std::string_view rest, luaL_Buffer& result) {
    for (std::size_t escape = rest.find('%'); escape != std::string_view::npos; escape = rest.find('%')) {
        sandbox::of(state).charge(1);
        append_text(result, rest.substr(0, escape));
        const char code = escape + 1 < rest.size() ? rest[escape + 1] : '\0';
        if (code >= '1' && code <= '9') {
            found.push_capture(static_cast<std::size_t>(code - '1'));
            luaL_addvalue(&result);
        } else {
            append_text(result, code == '0' ? found.matched() : std::string_view(&code, 1));
        }
        rest.remove_prefix(std::min(escape + 2, rest.size()));
    }
    append_text(result, rest);
}

/// Appends the replacement that the third argument of gsub gives for a match.
void append_replacement(lua_State* state, const matcher& found, luaL_Buffer& result) {
    if (lua_isfunction(state, 3)) {
        lua_pushvalue(state, 3);
        lua_call(state, found.push_captures(1), 1);
    } else if (lua_istable(state, 3)) {
        found.push_capture(0);
        lua_gettable(state, 3);
    } else {
        return append_expanded(state, found, to_view(state, 3), result);
    }
    if (lua_isstring(state, -1) != 0) {
        luaL_addvalue(&result);
    } else if (lua_toboolean(state, -1) != 0) {
        luaL_error(state, "invalid replacement value (a %s)", luaL_typename(state, -1));
    } else {
        lua_pop(state, 1);
        append_text(result, found.matched());
    }
}

int string_gsub(lua_State* state) {
    const std::string_view text = text_argument(state, 1);
    matcher found(state, text, text_argument(state, 2), true);
    const lua_Integer count_max = luaL_optinteger(state, 4, std::ssize(text) + 1);
    luaL_argcheck(state, lua_isstring(state, 3) != 0 || lua_isfunction(state, 3) || lua_istable(state, 3), 3,
                  "string/function/table expected");
    luaL_Buffer result;
    luaL_buffinit(state, &result);
    std::size_t copied = 0;
    lua_Integer count = 0;
    for (std::size_t from = 0;
         count < count_max && (count == 0 || !found.is_anchored()) && found.search(from); ++count) {
        // The buffer keeps its pieces on the stack.
        luaL_checkstack(state, LUA_MINSTACK, "result too long");
        append_text(result, text.substr(copied, found.begin() - copied));
        append_replacement(state, found, result);
        copied = found.end();
        from = found.next();
    }
    append_text(result, text.substr(copied));
    luaL_pushresult(&result);
    lua_pushinteger(state, count);
    return 2;
}

} // namespace

void add_pattern_functions(lua_State* state) {
    set_functions(
        state,
        {{"find", string_find}, {"gmatch", string_gmatch}, {"gsub", string_gsub}, {"match", string_match}});
}

} // namespace resp::lua
