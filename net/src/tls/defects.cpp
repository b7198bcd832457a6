#include "tls/defects.hpp"

#include "tls/pem.hpp"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>
#include <vector>

#include <openssl/err.h>

namespace phoenix::net::detail {

namespace {

[[nodiscard]] std::string quoted_name(const X509_NAME* name) {
    return '"' + text_of(*name) + '"';
}

[[nodiscard]] bool names_as_issuer(const X509_CRL& list, const X509& issuer) noexcept {
    return X509_NAME_cmp(X509_CRL_get_issuer(&list), X509_get_subject_name(&issuer)) == 0;
}

[[nodiscard]] bool is_signed_by(X509_CRL& list, const X509& issuer) noexcept {
    const bool is_signed =
        names_as_issuer(list, issuer) && X509_CRL_verify(&list, X509_get0_pubkey(&issuer)) == 1;
    ERR_clear_error();
    return is_signed;
}

class defect_finder {
public:
    explicit defect_finder(std::chrono::sys_seconds when) noexcept : when_(when) {}

    void check_chain(std::vector<owned<X509>> chain) {
        for (owned<X509>& each : chain) {
            if (std::string defect = defect_of_dates("the certificate ", *each); !defect.empty()) {
                found.insert(std::move(defect));
            } else if (&each != &chain.front()) {
                issuers_.push_back(std::move(each));
            }
        }
    }

    /// Bundles often contain expired authorities, so one that is current suffices.
    void check_authorities(std::vector<owned<X509>> authorities) {
        const std::string of_first = defect_of_dates("the authority ", *authorities.front());
        const std::size_t before = issuers_.size();
        for (owned<X509>& each : authorities) {
            if (defect_of_dates("", *each).empty()) {
                issuers_.push_back(std::move(each));
            }
        }
        if (issuers_.size() == before) {
            found.insert(of_first);
        }
    }

    /// Must follow the checks of certificates, which collect the issuers.
    void check_signatures(const std::vector<owned<X509_CRL>>& lists) {
        for (const owned<X509>& issuer : issuers_) {
            if (std::ranges::any_of(lists,
                                    [&](const auto& each) { return names_as_issuer(*each, *issuer); }) &&
                std::ranges::none_of(lists, [&](const auto& each) { return is_signed_by(*each, *issuer); })) {
                found.insert("no revocation list of " + quoted_name(X509_get_subject_name(issuer.get())) +
                             " has the signature of that authority");
            }
        }
    }

    /// A list of an unknown issuer counts, too: a peer may present that issuer as an intermediate authority.
    void check_dates(const std::vector<owned<X509_CRL>>& lists) {
        // A list that is current stands in for others of the same issuer, key and scope.
        std::map<std::tuple<std::string, std::ptrdiff_t, std::string>, std::string> groups;
        for (const owned<X509_CRL>& list : lists) {
            const std::string issuer = quoted_name(X509_CRL_get_issuer(list.get()));
            const auto signer =
                std::ranges::find_if(issuers_, [&](const auto& each) { return is_signed_by(*list, *each); });
            const std::tuple key(issuer, signer - issuers_.begin(),
                                 extension_of(*list, NID_issuing_distribution_point));
            std::string defect =
                defect_of_period("the revocation list of " + issuer, X509_CRL_get0_lastUpdate(list.get()),
                                 X509_CRL_get0_nextUpdate(list.get()));
            if (defect.empty() || !groups.contains(key)) {
                groups[key] = std::move(defect);
            }
        }
        for (const auto& [key, defect] : groups) {
            if (!defect.empty()) {
                found.insert(defect);
            }
        }
    }

    std::set<std::string> found;

private:
    /// Returns an empty text if the time is within the period. `end` may be null.
    [[nodiscard]] std::string defect_of_period(const std::string& subject, const ASN1_TIME* start,
                                               const ASN1_TIME* end) const {
        if (when_ < time_of(*start)) {
            return subject + " is not valid yet";
        }
        return end != nullptr && when_ >= time_of(*end) ? subject + " has expired" : "";
    }

    [[nodiscard]] std::string defect_of_dates(const std::string& kind, const X509& certificate) const {
        return defect_of_period(kind + quoted_name(X509_get_subject_name(&certificate)),
                                X509_get0_notBefore(&certificate), X509_get0_notAfter(&certificate));
    }

    const std::chrono::sys_seconds when_;
    /// The authorities and intermediate certificates that are current.
    std::vector<owned<X509>> issuers_;
};

} // namespace

[[gnu::cold]] std::set<std::string> defects_of(const tls_credentials& credentials,
                                               std::chrono::sys_seconds when) {
    defect_finder finder(when);
    for (const tls_identity& each : credentials.identities) {
        finder.check_chain(parse_chain(each.certificates));
    }
    if (!credentials.authorities.empty()) {
        finder.check_authorities(parse_authorities(credentials.authorities));
    }
    if (!credentials.revocations.empty()) {
        const std::vector<owned<X509_CRL>> lists = parse_revocations(credentials.revocations);
        finder.check_signatures(lists);
        finder.check_dates(lists);
    }
    return std::move(finder.found);
}

} // namespace phoenix::net::detail
