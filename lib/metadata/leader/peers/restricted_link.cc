#include "lib/metadata/leader/peers/restricted_link.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/leader/live/sections.h"
#include "lib/metadata/leader/peers/report_orders.h"
#include "lib/metadata/state/access/restricted_hosts.h"

namespace storpool::metadata {
namespace {

// Parts of these messages are stored, or shown to people.
constexpr size_t kKeptMessageBytesMax = 8192;
constexpr size_t kNbdAddressBytesMax = 512;  // within kHostOverheadBytes
constexpr size_t kSectionNameBytesMax = 32;

bool MayNeedGrants(const FromMetadata& message) {
  return message.has_snapshot_hold() ||
         std::ranges::any_of(message.sections().sections(), [](const Section& section) {
           return section.has_attachments() || section.has_line();
         });
}

}  // namespace

std::optional<MessageClass> ClassOf(ToMetadata::MessageCase kind) {
  switch (kind) {
    case ToMetadata::kRegister:
    case ToMetadata::kHeartbeat:
    case ToMetadata::kSubscribe:
    case ToMetadata::kAlarm:
    case ToMetadata::kSuspect:
    case ToMetadata::kAttachmentReady:
    case ToMetadata::kSnapshotHeld:
    case ToMetadata::kSnapshotReleased:
    case ToMetadata::kReport:
      return MessageClass::kPasses;
    case ToMetadata::kController:
    case ToMetadata::kVisit:
    case ToMetadata::kMet:
      return MessageClass::kDropped;
    case ToMetadata::kOpenReady:
    case ToMetadata::kLevelFailed:
    case ToMetadata::kPromotable:
    case ToMetadata::kRaised:
    case ToMetadata::kDropped:
    case ToMetadata::kDiskFailed:
    case ToMetadata::kMemberBases:
    case ToMetadata::kLinesKept:
    case ToMetadata::kSpace:
    case ToMetadata::kFill:
    case ToMetadata::kLinesHere:
    case ToMetadata::kLeaving:
    case ToMetadata::kMarks:
    case ToMetadata::kRevocations:
    case ToMetadata::kCopy:
      return MessageClass::kMembersOnly;
    default:
      return std::nullopt;
  }
}

std::optional<MessageClass> ClassOf(FromMetadata::MessageCase kind) {
  switch (kind) {
    case FromMetadata::kRegistered:
    case FromMetadata::kRefused:
    case FromMetadata::kNotLeader:
    case FromMetadata::kOpened:
    case FromMetadata::kSections:
    case FromMetadata::kSnapshotHold:
    case FromMetadata::kSnapshotRelease:
    case FromMetadata::kSnapshotOver:
    case FromMetadata::kEndConnections:
    case FromMetadata::kAlive:
    case FromMetadata::kReaders:
    case FromMetadata::kAddresses:
    case FromMetadata::kStop:
    case FromMetadata::kSecurity:
    case FromMetadata::kReadMap:
    case FromMetadata::kWriterLease:
    case FromMetadata::kHostKey:
    case FromMetadata::kGrants:
    case FromMetadata::kReport:
    case FromMetadata::kSide:
      return MessageClass::kPasses;
    case FromMetadata::kController:
      return MessageClass::kDropped;
    case FromMetadata::kNames:
    case FromMetadata::kRaise:
    case FromMetadata::kDrop:
    case FromMetadata::kHorizons:
    case FromMetadata::kLines:
    case FromMetadata::kSpace:
    case FromMetadata::kFill:
    case FromMetadata::kSlowDisk:
    case FromMetadata::kScrub:
    case FromMetadata::kDrive:
    case FromMetadata::kPace:
    case FromMetadata::kArk:
    case FromMetadata::kCopy:
    case FromMetadata::kMarks:
      return MessageClass::kMembersOnly;
    default:
      return std::nullopt;
  }
}

const Host* RestrictedLink::host() const { return RestrictedHostOfToken(context_.state, digest_); }

// An unknown token may be newer than a state that is yet to be restored, so its host goes on.
std::optional<Refused> RestrictedLink::Refusal() const {
  const Host* own = host();
  if (own != nullptr && !IsRevoked(context_.state, *own)) return std::nullopt;
  Refused refused;
  refused.set_final(own != nullptr && !context_.state.cluster().restoring());
  refused.set_reason(absl::StrCat(
      own == nullptr ? "its host token is unknown, or has just been replaced"
                     : "host " + own->name() + " is revoked",
      "; to admit it again, run 'storpoolctl host ", own == nullptr ? "NAME" : own->name(),
      " rekey', and join with the token that it prints"));
  return refused;
}

absl::StatusOr<ToMetadata> RestrictedLink::Screen(const ToMetadata& message) {
  const MessageClass of_class = ClassOf(message.message_case()).value_or(MessageClass::kDropped);
  if (of_class == MessageClass::kDropped) return ToMetadata();
  const std::string& kind =
      ToMetadata::descriptor()->FindFieldByNumber(message.message_case())->name();
  if (of_class == MessageClass::kMembersOnly) {
    return absl::PermissionDeniedError(absl::StrCat("sent the message '", kind, "'"));
  }
  ToMetadata screened = message;
  screened.DiscardUnknownFields();
  if (message.has_heartbeat()) {
    ScreenHeartbeat(*screened.mutable_heartbeat());
  } else if (message.has_subscribe()) {
    SP_RETURN_IF_ERROR(ScreenSubscribe(message.subscribe()));
  } else if (screened.ByteSizeLong() >
             (message.has_report() ? ReportOrders::kBytesMax : kKeptMessageBytesMax)) {
    return absl::PermissionDeniedError(absl::StrCat("sent too long a message '", kind, "'"));
  }
  if (message.has_register_()) SP_RETURN_IF_ERROR(ScreenRegister(*screened.mutable_register_()));
  return screened;
}

absl::Status RestrictedLink::ScreenRegister(Register& message) const {
  const Host& own = *host();
  if (message.client().id() != own.restriction().client() || message.client().leased()) {
    return absl::PermissionDeniedError(
        absl::StrCat("tried to register as another than client ", own.restriction().client()));
  }
  message.set_host(own.name());
  message.mutable_client()->set_name(own.name());
  if (message.client().nbd_address().size() > kNbdAddressBytesMax) {
    message.mutable_client()->clear_nbd_address();
  }
  return absl::OkStatus();
}

// Lines and tables that it may not have are withheld: it also asks for those of former volumes.
absl::Status RestrictedLink::ScreenSubscribe(const Subscribe& message) const {
  const std::string own = AttachmentsSectionName(host()->restriction().client());
  for (const SectionVersion& wanted : message.sections()) {
    const std::string& name = wanted.section();
    if (name.size() > kSectionNameBytesMax || !IsSection(name) ||
        (name.starts_with("attachments/") && name != own)) {
      return absl::PermissionDeniedError("asked for a section of the map that is not its own");
    }
  }
  return absl::OkStatus();
}

void RestrictedLink::ScreenHeartbeat(Heartbeat& message) const {
  const uint32_t client = host()->restriction().client();
  message.clear_disks();
  message.mutable_security()->clear_disks();
  if (!message.has_activity()) return;  // An empty one would report an idle client, in 1970.
  auto& volumes = *message.mutable_activity()->mutable_volumes();
  const auto is_foreign = [&](const Activity::OfVolume& one) {
    return !context_.state.attachments().contains({one.volume(), client});
  };
  volumes.erase(std::remove_if(volumes.begin(), volumes.end(), is_foreign), volumes.end());
  message.mutable_activity()->clear_disks();
}

void RestrictedLink::Send(const FromMetadata& message) {
  if (ClassOf(message.message_case()) != MessageClass::kPasses) return;
  const bool needs_host =
      message.has_registered() || message.has_sections() || message.has_snapshot_hold();
  if (needs_host && Refusal().has_value()) return;
  if (issuer_ && MayNeedGrants(message)) issuer_->SendNews(KeysOfLeader(context_));
  carrier_.Send(message);
  if (!message.has_registered()) return;
  const Host::Restriction& own = host()->restriction();
  issuer_.emplace(context_, HostIdentity{own.client(), own.serial()}, carrier_);
  issuer_->SendNews(KeysOfLeader(context_));
}

void RestrictedLink::FollowKeys(const ClusterKeys& keys) {
  if (issuer_ && !issuer_->HasSent(keys) && !Refusal().has_value()) issuer_->SendNews(keys);
}

void RestrictedLink::Close() {
  carrier_.Close();
  on_close_();
}

}  // namespace storpool::metadata
