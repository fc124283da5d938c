#include "lib/node/reports.h"

#include <algorithm>

#include "absl/strings/escaping.h"
#include "lib/base/reasons.h"

namespace storpool::node {

std::string Legible(const std::string& text) {
  Alarm probe;
  probe.set_text(text);
  return Alarm().ParseFromString(probe.SerializeAsString()) ? text : absl::CHexEscape(text);
}

ErrorCause LegibleCause(const absl::Status& status) {
  ErrorCause cause;
  PutCause(status, cause);
  for (ErrorObject& object : *cause.mutable_objects()) object.set_name(Legible(object.name()));
  return cause;
}

Reports::Reports(Services& services, control::MetadataLink& link)
    : services_(services), link_(link), raised_timer_(services.reactor, [this] { SendRaised(); }) {}

void Reports::Repeat() {
  for (const auto& [disk, why] : failed_) DiskFailed(disk, why);
  SendRaised();
}

void Reports::Send(const ToMetadata& message) {
  if (registered_) link_.Send(message);
}

void Reports::Alarm(const std::string& text, const std::vector<NamedObject>& objects) {
  services_.Log(env::LogLevel::kError, text);
  ToMetadata message;
  message.mutable_alarm()->set_text(Legible(text));
  PutObjects(objects, *message.mutable_alarm());
  Send(message);
}

void Reports::Suspect(NodeId node, const absl::Status& why) {
  ToMetadata message;
  message.mutable_suspect()->set_node(node.value());
  message.mutable_suspect()->set_silent(absl::IsDeadlineExceeded(why));
  message.mutable_suspect()->set_error(Legible(std::string(why.message())));
  Send(message);
}

void Reports::DiskFailed(DiskId disk, const absl::Status& why) {
  failed_.emplace(disk, why);
  ToMetadata message;
  message.mutable_disk_failed()->set_disk(disk.value());
  message.mutable_disk_failed()->set_reason(Legible(std::string(why.message())));
  *message.mutable_disk_failed()->mutable_cause() = LegibleCause(why);
  message.mutable_disk_failed()->set_removed(absl::IsCancelled(why));
  Send(message);
}

void Reports::Raised(uint64_t fence, DiskId disk, ChainId chain, Epoch epoch) {
  Epoch& highest = raised_[{fence, disk}][chain];
  highest = std::max(highest, epoch);
  // One message for all chains of a disk and turn.
  if (!raised_timer_.active()) raised_timer_.StartIn(Duration());
}

void Reports::SendRaised() {
  if (!registered_) return;
  for (const auto& [key, chains] : raised_) {
    ToMetadata message;
    storpool::Raised& raised = *message.mutable_raised();
    raised.set_fence(key.first);
    raised.set_disk(key.second.value());
    for (const auto& [chain, epoch] : chains) {
      ChainEpoch& c = *raised.add_chains();
      c.set_chain(chain.raw());
      c.set_epoch(epoch.value());
    }
    Send(message);
  }
  raised_.clear();
}

void Reports::Discarded(DiskId disk, const std::vector<ChainId>& chains) {
  ToMetadata message;
  message.mutable_dropped()->set_disk(disk.value());
  for (ChainId chain : chains) message.mutable_dropped()->add_former_chains(chain.raw());
  Send(message);
}

}  // namespace storpool::node
