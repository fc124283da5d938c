// Portal groups, their networks and their portals.
#include <optional>

#include "absl/strings/ascii.h"
#include "lib/base/check.h"
#include "lib/metadata/state/access/restricted_hosts.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/iscsi/iscsi_draft.h"
#include "lib/model/client_ids.h"
#include "lib/model/ip_network.h"
#include "lib/remedy/refusal.h"

namespace storpool::metadata {
namespace {

constexpr uint32_t kIscsiPort = 3260;
constexpr int kPortalGroupsMax = 64, kGroupAddressesMax = 256;
constexpr size_t kPortalGroupNameBytesMax = 64;

model::IpNetwork NetworkOf(const IscsiAddress& address) {
  return {address.ip(), address.prefix_bits()};
}

bool HasPortalIn(const IscsiPortalGroup& group, const model::IpNetwork& network) {
  return std::ranges::any_of(group.addresses(), [&](const IscsiAddress& address) {
    return address.home() != 0 && network.Has(address.ip());
  });
}

absl::Status AddAddress(IscsiPortalGroup& group, const IscsiAddress& address) {
  if (NetworkOf(address).IsSpecialIpv6()) {
    return InvalidParam(absl::StrCat(
        address.ip(),
        " is link-local, multicast or reserved: specify a global or unique local IPv6 address"));
  }
  if (NetworkOf(address).IsWholeNetwork()) {
    return InvalidParam(absl::StrCat(
        address.ip(), " is the address of the whole network: specify an unused address in it"));
  }
  if (group.addresses_size() >= kGroupAddressesMax) {
    return InsufficientResources(absl::StrCat("portalGroup ", group.name(), " has ",
                                              kGroupAddressesMax, " addresses: use another one"));
  }
  *group.add_addresses() = address;
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<IscsiPortalGroup*> IscsiDraft::Group(const std::string& name) {
  return Find(*settings_.mutable_portal_groups(), "portalGroup", name);
}

absl::Status IscsiDraft::CheckNewAddress(const std::string& ip) const {
  for (const IscsiPortalGroup& group : settings_.portal_groups()) {
    if (std::ranges::count(group.addresses(), ip, &IscsiAddress::ip) == 0) continue;
    return ObjectExists(
        absl::StrCat(ip, " is an address of portalGroup ", group.name(), " already"));
  }
  return absl::OkStatus();
}

absl::Status IscsiDraft::CreateGroup(const std::string& name) {
  const auto fits = [](char c) { return IsIqnCharacter(absl::ascii_tolower(c)) || c == '_'; };
  if (name.empty() || name.size() > kPortalGroupNameBytesMax || !std::ranges::all_of(name, fits)) {
    return InvalidParam(absl::StrCat("a portal group name must have 1 to ",
                                     kPortalGroupNameBytesMax, " letters, digits and _ - . :"));
  }
  return Add(*settings_.mutable_portal_groups(), "portalGroup", name, kPortalGroupsMax);
}

absl::Status IscsiDraft::DeleteGroup(const std::string& name) {
  const auto group = Group(name);
  if (!group.ok()) return group.status();
  for (const IscsiTarget& target : settings_.targets()) {
    if (!IsExportedBy(target, **group)) continue;
    return Busy(
        absl::StrCat("portalGroup ", name, " exports ", target.name(), "; unexport it first"));
  }
  if (!ControllersOf(**group).empty()) {
    return Busy(absl::StrCat("portalGroup ", name, " has portals; delete them first"));
  }
  EraseFirst(*settings_.mutable_portal_groups(), [&](const auto& one) { return &one == *group; });
  return absl::OkStatus();
}

absl::Status IscsiDraft::AddGroupNetwork(const IscsiCommand::Network& network) {
  const auto group = Group(network.of());
  if (!group.ok()) return group.status();
  const std::optional<model::IpNetwork> net = model::IpNetwork::Parse(network.net());
  if (!net || net->prefix_bits < 8 || net->prefix_bits > (model::IsIpv6(net->ip) ? 126u : 30u)) {
    return InvalidParam(absl::StrCat(network.net(),
                                     " is not an address with a prefix of 8 to 30 (IPv6: 126), "
                                     "such as 10.0.0.9/24 or fd00::9/64"));
  }
  if (model::IsIpv6(net->ip)) SP_RETURN_IF_ERROR(CheckIpv6Level("IPv6"));
  SP_RETURN_IF_ERROR(CheckNewAddress(net->ip));
  for (const IscsiAddress& other : (*group)->addresses()) {
    if (!net->Has(other.ip()) && !NetworkOf(other).Has(net->ip)) continue;
    return ObjectExists(
        absl::StrCat("portalGroup ", network.of(), " is in that network already, by ", other.ip()));
  }
  IscsiAddress address;
  address.set_ip(net->ip);
  address.set_prefix_bits(net->prefix_bits);
  address.set_port(kIscsiPort);
  return AddAddress(**group, address);
}

absl::Status IscsiDraft::DeleteGroupNetwork(const IscsiCommand::Network& network) {
  const auto group = Group(network.of());
  if (!group.ok()) return group.status();
  const model::IpNetwork net = model::IpNetwork::Parse(network.net()).value_or(model::IpNetwork());
  const auto is_it = [&net](const IscsiAddress& one) {
    return one.home() == 0 && one.ip() == net.ip && one.prefix_bits() == net.prefix_bits;
  };
  if (!EraseFirst(*(*group)->mutable_addresses(), is_it)) {
    return ObjectDoesNotExist(
        absl::StrCat("portalGroup ", network.of(), " has no network ", network.net()));
  }
  if (!HasPortalIn(**group, net)) return absl::OkStatus();
  return Busy(absl::StrCat("there are portals in ", network.net(), "; delete them first"));
}

absl::Status IscsiDraft::CreatePortal(const IscsiCommand::Portal& portal) {
  const auto group = Group(portal.portal_group());
  if (!group.ok()) return group.status();
  if (!records_.clients.contains(portal.controller())) {
    return remedy::Advise(
        ObjectDoesNotExist(
            {kinds::kClient, portal.controller()},
            absl::StrCat("there is no client ", portal.controller(), " to be a controller")),
        remedy::AtClient(portal.controller(), remedy::Do::START,
                         "start storpool_client with that id"));
  }
  if (model::IsLeasedClientId(portal.controller())) {
    return InvalidParam("a controller needs a configured client id, not a leased one");
  }
  if (RestrictedHostOfClient(records_, portal.controller()) != nullptr) {
    return InvalidParam("a controller needs the cluster secret, which a restricted host lacks");
  }
  if (portal.port() > UINT16_MAX) return InvalidParam("the port must be 1 to 65535");
  const std::optional<std::string> ip = model::CanonicalIp(portal.ip());
  if (!ip) {
    return InvalidParam(
        absl::StrCat(portal.ip(), " is not an IP address, such as 10.0.0.9 or fd00::9"));
  }
  SP_RETURN_IF_ERROR(CheckNewAddress(*ip));
  for (IscsiAddress& floating : *(*group)->mutable_addresses()) {
    if (floating.home() != 0 || !NetworkOf(floating).Has(*ip)) continue;
    if (portal.port() != 0 && portal.port() != floating.port()) {
      if (HasPortalIn(**group, NetworkOf(floating))) {
        return InvalidParam(absl::StrCat("all portals of a network must use the same port, here ",
                                         floating.port()));
      }
      floating.set_port(portal.port());
    }
    IscsiAddress address = floating;
    address.set_ip(*ip);
    address.set_home(portal.controller());
    address.clear_controller();  // until it listens
    address.clear_moves();
    return AddAddress(**group, address);
  }
  return InvalidParam(
      absl::StrCat(portal.ip(), " is in no network of the group; first: iscsi config portalGroup ",
                   portal.portal_group(), " addNet IP/PREFIX"));
}

absl::Status IscsiDraft::DeletePortal(const IscsiCommand::Portal& portal) {
  const std::optional<std::string> ip = model::CanonicalIp(portal.ip());
  const auto is_it = [&](const IscsiAddress& one) {
    return one.home() != 0 && one.ip() == ip && (portal.port() == 0 || portal.port() == one.port());
  };
  for (IscsiPortalGroup& group : *settings_.mutable_portal_groups()) {
    if (EraseFirst(*group.mutable_addresses(), is_it)) return absl::OkStatus();
  }
  return ObjectDoesNotExist(
      absl::StrCat("portal ", portal.ip(), " does not exist; see iscsi portal list"));
}

}  // namespace storpool::metadata
