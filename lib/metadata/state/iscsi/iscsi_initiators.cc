// Initiators: how they prove themselves, and where they come from.
#include "absl/strings/ascii.h"
#include "lib/base/check.h"
#include "lib/metadata/state/iscsi/iscsi_draft.h"
#include "lib/model/ip_network.h"

namespace storpool::metadata {
namespace {

constexpr int kInitiatorsMax = 4095;  // StorPool's clients take no higher id.
constexpr size_t kChapSecretBytesMin = 12, kChapWordBytesMax = 255;

absl::Status CheckChapAccount(const std::string& user, const std::string& secret) {
  if (user.empty() && secret.empty()) return absl::OkStatus();
  if (!user.empty() && secret.size() >= kChapSecretBytesMin &&
      std::max(user.size(), secret.size()) <= kChapWordBytesMax &&
      std::ranges::none_of(user + secret, absl::ascii_iscntrl)) {
    return absl::OkStatus();
  }
  return InvalidParam(
      "CHAP needs a user, and a secret of 12 to 255 characters; Windows accepts up to 16");
}

}  // namespace

absl::StatusOr<IscsiInitiator*> IscsiDraft::Initiator(const std::string& name) {
  return Find(*settings_.mutable_initiators(), "initiator", absl::AsciiStrToLower(name));
}

absl::Status IscsiDraft::CreateInitiator(const IscsiCommand::Account& account) {
  const std::string name = absl::AsciiStrToLower(account.initiator());
  // The standard has no underscore, but Windows and ESXi copy it from the host's name.
  SP_RETURN_IF_ERROR(CheckIqn(name, kIqnBytesMax, /*allows_underscore=*/true));
  if (name.find('_') != std::string::npos)
    SP_RETURN_IF_ERROR(CheckIpv6Level("an initiator name with _"));
  SP_RETURN_IF_ERROR(Add(*settings_.mutable_initiators(), "initiator", name, kInitiatorsMax));
  return SetChap(account);
}

absl::Status IscsiDraft::SetChap(const IscsiCommand::Account& account) {
  const auto initiator = Initiator(account.initiator());
  if (!initiator.ok()) return initiator.status();
  const IscsiChap& chap = account.chap();
  SP_RETURN_IF_ERROR(CheckChapAccount(chap.username(), chap.secret()));
  SP_RETURN_IF_ERROR(CheckChapAccount(chap.target_username(), chap.target_secret()));
  if (chap.username().empty() && !chap.target_username().empty()) {
    return InvalidParam("mutual CHAP needs a user and a secret of the initiator, too");
  }
  *(*initiator)->mutable_chap() = chap;
  // Else the target could be made to answer its own challenge (RFC 7143, 9.2.1).
  const auto opens = [](const IscsiChap& proof, const IscsiChap& account) {
    return !account.secret().empty() && proof.target_secret() == account.secret();
  };
  for (const IscsiInitiator& other : settings_.initiators()) {
    if (!opens(chap, other.chap()) && !opens(other.chap(), chap)) continue;
    return InvalidParam(
        "the target's secret must differ from every initiator's secret; choose another");
  }
  return absl::OkStatus();
}

absl::Status IscsiDraft::DeleteInitiator(const std::string& name) {
  const auto initiator = Initiator(name);
  if (!initiator.ok()) return initiator.status();
  for (const IscsiTarget& target : settings_.targets()) {
    if (std::ranges::count(target.exports(), (*initiator)->id(), &IscsiTarget::Export::initiator) >
        0) {
      return Busy(absl::StrCat(target.name(), " is exported to ", name, "; unexport it first"));
    }
  }
  EraseFirst(*settings_.mutable_initiators(), [&](const auto& one) { return &one == *initiator; });
  return absl::OkStatus();
}

absl::Status IscsiDraft::SetInitiatorNetwork(const IscsiCommand::Network& network, bool is_wanted) {
  const auto initiator = Initiator(network.of());
  if (!initiator.ok()) return initiator.status();
  const auto parsed = model::IpNetwork::Parse(network.net());
  if (!parsed) {
    return InvalidParam(absl::StrCat(
        network.net(), " is not a network, such as 10.0.0.0/24, 10.0.0.7/32 or fd00::/64"));
  }
  if (model::IsIpv6(parsed->ip)) SP_RETURN_IF_ERROR(CheckIpv6Level("IPv6"));
  const std::string net = parsed->ToString();
  const bool had =
      EraseFirst(*(*initiator)->mutable_nets(), [&](const auto& one) { return one == net; });
  if (had && is_wanted) return ObjectExists(absl::StrCat(network.of(), " has ", net, " already"));
  if (!had && !is_wanted)
    return ObjectDoesNotExist(absl::StrCat(network.of(), " has no network ", net));
  if (is_wanted) (*initiator)->add_nets(net);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
