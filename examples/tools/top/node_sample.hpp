// The state of one phoenix-peer at one moment, read from its reply to INFO.
#pragma once

#include <phoenix/net/time.hpp>

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace top {

/// Named values. A peer of another release may lack any of them.
class fields {
public:
    /// Replaces each byte of `value` that is not printable ASCII, so that a server cannot control the terminal.
    void set(std::string_view name, std::string_view value);

    /// Returns an empty text if the field is missing.
    [[nodiscard]] std::string text(std::string_view name) const;

    /// Returns nothing if the field is missing, or is not a finite number of at least 0.
    [[nodiscard]] std::optional<double> number(std::string_view name) const;

private:
    std::map<std::string, std::string, std::less<>> all_;
};

struct node_sample {
    phoenix::net::monotonic_time taken{};
    /// The lines `name:value`, and the fields of the line `db0`.
    fields node;
    /// The fields of each line `phoenix_peerN`.
    std::vector<fields> peers;
    /// The fields of each line `phoenix_unlinkedN`: dialled addresses without a link.
    std::vector<fields> unlinked;

    /// Throws resp_client::refusal if `info` does not come from a phoenix-peer.
    [[nodiscard]] static node_sample parse(std::string_view info, phoenix::net::monotonic_time taken);
};

} // namespace top
