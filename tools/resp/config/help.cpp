#include <resp/config/help.hpp>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

namespace resp {

namespace {

struct flag_group {
    std::string title;
    std::vector<std::string> flags;
};

[[nodiscard]] std::vector<flag_group> flag_groups() {
    return {
        {"Common",
         {"--id", "--cluster", "--secret-file", "--listen", "--peer", "--resp", "--data", "--memory-max",
          "--requirepass-file", "--metrics", "--bootstrap-expect", "--config"}},
        {"Members",
         {"--id-from-hostname", "--member", "--raft-members", "--advertise", "--voters",
          "--admit-restrictive-nodes", "--lenient-start", "--on-absence"}},
        {"Disk",
         {"--durability", "--backup-directory", "--restore", "--copied-data", "--snapshot-compression"}},
        {"Consensus keys",
         {"--consensus-prefix", "--strict-nx", "--election-timeout", "--election-timeout-max"}},
        {"Placed keys",
         {"--placed-prefix", "--placed-shards", "--placed-factor", "--placed-cache", "--zone"}},
        {"Access of clients", {"--requirepass", "--protected-mode", "--unixsocket", "--unixsocketperm"}},
        {"TLS for clients",
         {"--tls-port", "--tls-cert-file", "--tls-key-file", "--tls-ca-cert-file", "--tls-crl-file",
          "--tls-auth-clients", "--tls-protocols", "--tls-reload-interval", "--tls-handshake-timeout",
          "--tls-max-handshakes"}},
        {"Limits of clients",
         {"--max-clients", "--client-keepalive", "--client-backlog-bytes", "--subscriber-backlog-bytes",
          "--total-backlog-bytes", "--multi-bytes-max", "--presence-bytes"}},
        {"Security between peers",
         {"--node-certificate", "--node-key", "--node-authorities", "--node-revocations", "--node-tls",
          "--node-secret-optional", "--frame-authentication"}},
        {"Replication",
         {"--compression", "--link-timeout", "--bulk-delay", "--lag-max", "--transfer-after",
          "--delta-buffer-bytes", "--repair-interval", "--repair-tree-only"}},
        {"Conflicts of agents",
         {"--agents-cluster", "--agents-secret-file", "--agents-certificate", "--agents-key",
          "--agents-authorities", "--agents-revocations"}},
        {"Logs and diagnosis",
         {"--log", "--log-format", "--updates-kept", "--record", "--record-bytes", "--record-hashes"}},
        {"Process", {"--driver", "--busy-poll", "--cpu", "--check-config", "--version", "--help"}},
    };
}

// CLI11's own groups would appear in the order in which the flags were added.
[[nodiscard]] std::string grouped_help(const CLI::App* app, std::string name, CLI::AppFormatMode /*mode*/) {
    const CLI::Formatter formatter;
    std::string text = formatter.make_description(app) + formatter.make_usage(app, std::move(name));
    std::vector<const CLI::Option*> others = app->get_options();
    for (const flag_group& group : flag_groups()) {
        std::vector<const CLI::Option*> options;
        for (const std::string& flag : group.flags) {
            options.push_back(app->get_option(flag));
            std::erase(others, options.back());
        }
        text += formatter.make_group(group.title, false, options);
    }
    return others.empty() ? text : text + formatter.make_group("Other", false, others);
}

} // namespace

void group_help(CLI::App& app) {
    app.formatter_fn(grouped_help);
}

} // namespace resp
