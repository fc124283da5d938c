// TLS certificates of NBD guests that expire soon, as their clients report them.
#include <algorithm>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/time/civil_time.h"
#include "lib/health/findings.h"

namespace storpool::health {
namespace {

// A guest chooses its own name, which must not be taken for an option.
remedy::Step IssueCertificate(const std::string& name) {
  const auto is_plain = [](unsigned char c) {
    return absl::ascii_isalnum(c) || c == '.' || c == '_' || c == '-' || c == '@';
  };
  if (name.empty() || name[0] == '-' || !std::ranges::all_of(name, is_plain))
    return "storpoolctl access certificate NAME DIRECTORY";
  return {"storpoolctl access certificate $0 DIRECTORY", name};
}

void AddGuestCertificate(uint64_t client, const GuestCertificate& certificate, Findings& findings) {
  const absl::CivilDay day(absl::CivilSecond(1970) + certificate.expires_seconds());
  const std::string guest = absl::StrCat("guest ", certificate.name(), " of client ", client);
  FindingDraft draft =
      findings.Add(Finding::WARNING, "guest-certificate", guest,
                   absl::StrCat("the NBD certificate of ", guest,
                                certificate.expired() ? " expired on " : " expires on ",
                                absl::FormatCivilTime(day),
                                certificate.expired() ? ": new connections are refused"
                                                      : ": new connections will then be refused"));
  draft.Because("guests' certificates are not renewed automatically")
      .Until("the guest connects with a new certificate of that name, or not at all for 30 days");
  const std::string then = " into the guest's TLS directory, then restart or migrate the guest";
  if (!certificate.built_in_authority()) {
    draft.Remedy("put a new certificate from your CA" + then);
    return;
  }
  draft.Remedy("issue a new certificate" + then,
               {IssueCertificate(certificate.name()), Do::BY_HAND});
}

}  // namespace

Findings OfGuestCertificates(const metadata::Leader& leader) {
  Findings findings;
  for (const auto& [id, client] : leader.state().clients()) {
    const metadata::PeerFacts facts = leader.live().client(client.id());
    if (!facts.up) continue;
    for (const GuestCertificate& certificate : facts.expiring_certificates) {
      AddGuestCertificate(id, certificate, findings);
    }
  }
  return findings;
}

}  // namespace storpool::health
