#include "lib/metadata/leader/disks/drive_orders.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/metadata/state/errors.h"
#include "lib/remedy/refusal.h"

namespace storpool::metadata {
namespace {

constexpr size_t kDriveOrdersMax = 1024;

}  // namespace

absl::StatusOr<uint64_t> DriveOrders::Send(uint32_t node, DriveOrder order) {
  const PeerState* peer = context_.peers.Find(PeerKind::kNode, node);
  if (peer == nullptr) {
    return BusyForNow(absl::StrCat("node ", node, " does not answer; see service list"));
  }
  if (!peer->hello.takes_drive_orders()) {
    return remedy::Advise(
        absl::UnimplementedError(
            absl::StrCat("node ", node, " runs a release that cannot add or remove drives")),
        remedy::AtNode(node, remedy::Do::RESTART, "restart it with the installed release"), ": ");
  }
  // A node may still be answering the leader before this one.
  const uint64_t first = static_cast<uint64_t>(context_.reactor.clock().WallSeconds()) << 20;
  const uint64_t id = (sent_.empty() ? first : sent_.rbegin()->first) + 1;
  if (sent_.size() == kDriveOrdersMax) sent_.erase(sent_.begin());
  sent_[id].node = node;
  order.set_id(id);
  FromMetadata message;
  *message.mutable_drive() = std::move(order);
  context_.peers.Send(PeerKind::kNode, node, message);
  return id;
}

const DriveAnswer* DriveOrders::AnswerTo(uint64_t id) const {
  const auto sent = sent_.find(id);
  return sent == sent_.end() || sent->second.answer.id() == 0 ? nullptr : &sent->second.answer;
}

void DriveOrders::OnHeartbeat(uint32_t node, const Heartbeat& beat) {
  for (const DriveAnswer& answer : beat.drive_answers()) {
    const auto sent = sent_.find(answer.id());
    if (sent == sent_.end() || sent->second.node != node || sent->second.answer.id() != 0) continue;
    sent->second.answer = answer;
    context_.changed();
  }
}

void DriveOrders::OnNodeHere(const PeerState& peer, const std::set<uint32_t>& disks) {
  if (!peer.hello.takes_drive_orders()) return;
  for (const uint32_t disk : disks) {
    const DiskDevice& device = context_.state.FindDisk(disk)->device();
    if (!device.added() || std::ranges::count(peer.hello.node().disks(), disk, &DiskHere::id) > 0) {
      continue;
    }
    FromMetadata message;
    message.mutable_drive()->set_add(device.path());
    context_.peers.Send(PeerKind::kNode, peer.id, message);
  }
}

}  // namespace storpool::metadata
