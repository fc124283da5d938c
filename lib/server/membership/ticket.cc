#include "lib/server/membership/ticket.h"

#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "lib/base/digest.h"
#include "lib/env/tls/sealing.h"

namespace storpool::server {
namespace {

constexpr char kBeginning[] = "storpool-";
constexpr size_t kIdBytes = 8;
constexpr size_t kKeyBytes = 16;
// At the end of a ticket, so that one that was not copied whole is noticed.
constexpr size_t kCheckBytes = 2;

std::string Draw(size_t bytes, env::Entropy& entropy) {
  std::string drawn(bytes, '\0');
  entropy.Fill({reinterpret_cast<uint8_t*>(drawn.data()), drawn.size()});
  return drawn;
}

std::string CheckOf(const std::string& ticket) {
  Sha256 sum;
  sum.Add(ticket);
  return std::string(AsText(sum.Finish()).substr(0, kCheckBytes));
}

}  // namespace

std::string Tickets::Make(Instant now, metadata::MetadataTicket ticket, env::Entropy& entropy) {
  std::erase_if(open_, [now](const auto& one) { return one.second.until <= now; });
  ticket.set_id(Draw(kIdBytes, entropy));
  ticket.set_key(Draw(kKeyBytes, entropy));
  open_[ticket.id()] = {ticket.key(), now + kLifetime};
  const std::string text = ticket.SerializeAsString();
  return absl::StrCat(kBeginning, absl::WebSafeBase64Escape(text + CheckOf(text)));
}

absl::StatusOr<std::string> Tickets::Take(Instant now, const std::string& id,
                                          const metadata::MetadataWelcome& welcome,
                                          env::Entropy& entropy) {
  const auto node = open_.extract(id);
  if (node.empty() || node.mapped().until <= now) {
    return absl::NotFoundError(
        "this ticket was already used, is older than an hour, or was issued by a previous leader: "
        "'metadata add' creates a new one");
  }
  return env::Seal(SecretKey(node.mapped().key), welcome.SerializeAsString(), entropy);
}

absl::StatusOr<metadata::MetadataTicket> ParseTicket(const std::string& text) {
  const absl::Status wrong = absl::InvalidArgumentError(
      "the ticket is invalid or incomplete: copy the whole line that 'metadata add' printed");
  absl::string_view rest = absl::StripAsciiWhitespace(text);
  if (rest.substr(0, sizeof kBeginning - 1) != kBeginning) return wrong;
  rest.remove_prefix(sizeof kBeginning - 1);
  std::string bytes;
  if (!absl::WebSafeBase64Unescape(rest, &bytes) || bytes.size() <= kCheckBytes) return wrong;
  const std::string check = bytes.substr(bytes.size() - kCheckBytes);
  bytes.resize(bytes.size() - kCheckBytes);
  metadata::MetadataTicket ticket;
  if (check != CheckOf(bytes) || !ticket.ParseFromString(bytes) || ticket.addresses().empty()) {
    return wrong;
  }
  return ticket;
}

absl::StatusOr<metadata::MetadataWelcome> OpenWelcome(const metadata::MetadataTicket& ticket,
                                                      const std::string& sealed) {
  const absl::StatusOr<std::string> opened = env::Unseal(SecretKey(ticket.key()), sealed);
  metadata::MetadataWelcome welcome;
  if (!opened.ok() || !welcome.ParseFromString(*opened)) {
    return absl::UnauthenticatedError(
        "the server that answered did not issue this ticket: check what is listening at its "
        "address");
  }
  return welcome;
}

}  // namespace storpool::server
