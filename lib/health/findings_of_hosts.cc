// Findings about hosts that are being removed, and the host names in all other findings.
#include <map>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/health/hosts.h"

namespace storpool::health {
namespace {

std::map<std::string, std::string> HostsBySubject(const HostsView& view, const Hosts& hosts) {
  std::map<std::string, std::string> names;
  for (const auto& [name, info] : hosts) {
    names["host " + name] = name;
    for (const uint32_t id : info.nodes()) names[Subject("node", id)] = name;
    for (const uint32_t id : info.clients()) names[Subject("client", id)] = name;
    for (const uint32_t id : info.disks()) names[Subject("disk", id)] = name;
  }
  for (const MetadataStatusAnswer::Daemon& daemon : view.metadata.daemons()) {
    names[daemon.address()] = HostOfDaemon(view, daemon);
    names["metadata daemon " + daemon.address()] = names[daemon.address()];
  }
  return names;
}

}  // namespace

Findings OfHostRemovals(const Hosts& hosts) {
  Findings findings;
  for (const auto& [name, info] : hosts) {
    if (!info.has_removal()) continue;
    const std::string subject = "host " + name;
    const std::string obstacles = absl::StrJoin(info.removal().obstacles(), "; ");
    const bool is_blocked = !obstacles.empty();
    findings
        .Add(is_blocked ? Finding::WARNING : Finding::NOTE, "host-removal", subject,
             is_blocked ? absl::StrCat("the removal of ", subject, " is blocked: ", obstacles)
                        : subject + " is being removed")
        .Because("an operator started its removal")
        .Until("other hosts have its data and its metadata role")
        .Remedy(is_blocked ? "clear the obstacle; this command then shows the progress"
                           : "wait; this command shows the progress",
                {absl::StrCat("storpoolctl ", subject, " remove")})
        .Remedy("keep the host", {absl::StrCat("storpoolctl ", subject, " cancelRemove")});
  }
  return findings;
}

Findings WithHostNames(const HostsView& view, const Hosts& hosts, const Findings& findings) {
  std::map<std::string, std::string> names = HostsBySubject(view, hosts);
  Findings named;
  for (Finding finding : findings.all()) {
    finding.set_host(names[finding.subject()]);
    for (Finding::Remedy& remedy : *finding.mutable_remedies()) {
      remedy.set_host(names[remedy.machine()]);
    }
    // At the end, so that scripts which match the text keep working.
    if (hosts.size() > 1 && !finding.host().empty() && !finding.subject().starts_with("host "))
      absl::StrAppend(finding.mutable_text(), " (host ", finding.host(), ")");
    named.Append(std::move(finding));
  }
  return named;
}

}  // namespace storpool::health
