// The compiled part of fmt. The build renames fmt's namespace, so a program may have any other version of it.
// With FMT_HEADER_ONLY instead, each source that formats text would compile all of this again.
#include <fmt/format-inl.h>

#include <locale>

namespace fmt {

// locale_ref is in this namespace before fmt 12.
using namespace detail;

// fmt/format.h only declares these templates.
template std::locale locale_ref::get<std::locale>() const;
template thousands_sep_result<char> detail::thousands_sep_impl<char>(locale_ref);
template char detail::decimal_point_impl<char>(locale_ref);
template dragonbox::decimal_fp<float> dragonbox::to_decimal<float>(float) noexcept;
template dragonbox::decimal_fp<double> dragonbox::to_decimal<double>(double) noexcept;
#if FMT_VERSION < 110100
template void detail::vformat_to<char>(buffer<char>&, string_view, format_args, locale_ref);
#endif

} // namespace fmt
