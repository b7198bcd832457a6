#include <phoenix/net/tls/credentials.hpp>

#include <phoenix/net/error.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/tls/detail/pem.hpp>
#include <phoenix/net/tls/error.hpp>

#include <chrono>
#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <string_view>

namespace phoenix::net {

namespace {

constexpr std::uint64_t pem_bytes_max = std::uint64_t{16} << 20;

[[nodiscard]] task<std::string> read_pem_file(std::string path) {
    if (path.empty()) {
        co_return std::string();
    }
    const file source = co_await file::open(path);
    const std::uint64_t size = co_await source.size();
    std::string text(size <= pem_bytes_max ? size : 0, '\0');
    const std::size_t filled = co_await source.read_at(0, std::as_writable_bytes(std::span(text)));
    // A file that is being replaced may be empty for a moment. An empty list of revocations would revoke nothing.
    if (filled == 0) {
        throw_error(tls_errc::invalid_credentials,
                    "reading " + path + ": expected 1 byte to 16 MiB, found " + std::to_string(size));
    }
    text.resize(filled);
    co_return text;
}

/// Returns an empty text if `when` is within the period. `end` may be null.
[[nodiscard]] std::string_view defect_of_period(const ASN1_TIME* start, const ASN1_TIME* end,
                                                std::chrono::sys_seconds when) {
    if (when < detail::time_of(*start)) {
        return "is not valid yet";
    }
    return end != nullptr && when >= detail::time_of(*end) ? "has expired" : "";
}

[[nodiscard]] std::set<std::string> defects_of_dates(const tls_credentials& credentials,
                                                     std::chrono::sys_seconds when) {
    std::set<std::string> defects;
    for (const tls_identity& each : credentials.identities) {
        const detail::owned<X509> own = std::move(detail::parse_chain(each.certificates).front());
        const std::string_view defect =
            defect_of_period(X509_get0_notBefore(own.get()), X509_get0_notAfter(own.get()), when);
        if (!defect.empty()) {
            defects.insert("the certificate \"" + detail::text_of(*X509_get_subject_name(own.get())) + "\" " +
                           std::string(defect));
        }
    }
    if (credentials.revocations.empty()) {
        return defects;
    }
    std::map<std::string, std::string_view> by_issuer;
    for (const detail::owned<X509_CRL>& list : detail::parse_revocations(credentials.revocations)) {
        const std::string issuer = detail::text_of(*X509_CRL_get_issuer(list.get()));
        const std::string_view defect = defect_of_period(X509_CRL_get0_lastUpdate(list.get()),
                                                         X509_CRL_get0_nextUpdate(list.get()), when);
        if (defect.empty() || !by_issuer.contains(issuer)) {
            by_issuer[issuer] = defect;
        }
    }
    for (const auto& [issuer, defect] : by_issuer) {
        if (!defect.empty()) {
            defects.insert("the revocation list of \"" + issuer + "\" " + std::string(defect));
        }
    }
    return defects;
}

} // namespace

task<tls_credentials> read_credentials(tls_files from) {
    tls_credentials found;
    for (const tls_files::identity& paths : from.identities) {
        tls_identity& added = found.identities.emplace_back();
        added.certificates = co_await read_pem_file(paths.certificates);
        added.key = co_await read_pem_file(paths.key);
    }
    found.authorities = co_await read_pem_file(from.authorities);
    found.revocations = co_await read_pem_file(from.revocations);
    co_return found;
}

void verify_dates(const tls_credentials& credentials, wall_time when, const tls_credentials& present) {
    if (credentials == present) {
        return;
    }
    // In nanoseconds, the year 9999 would overflow. It stands for "never" in certificates.
    const auto second = std::chrono::floor<std::chrono::seconds>(when);
    for (const std::string& defect : defects_of_dates(credentials, second)) {
        if (!defects_of_dates(present, second).contains(defect)) {
            throw_error(tls_errc::invalid_credentials,
                        "expected credentials that are valid now, but " + defect);
        }
    }
}

} // namespace phoenix::net
