// Commands that a node has to carry out on its drives: add, remove, locate.
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/health/damage.h"
#include "lib/health/disk_health.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/errors.h"
#include "lib/remedy/refusal.h"

namespace storpool::api {
namespace {

// Less than callers wait by default.
constexpr Duration kDrivePatience = Duration::Seconds(45);
constexpr size_t kPathBytesMax = 4096;

absl::Status NoSuchDisk(uint32_t id) {
  return metadata::ObjectDoesNotExist(
      {kinds::kDisk, id}, absl::StrCat("there is no disk ", id, "; disk list shows all"));
}

absl::Status StatusOf(uint32_t node, const DriveAnswer& answer) {
  const std::string text = absl::StrCat("node ", node, ": ", answer.error());
  switch (static_cast<absl::StatusCode>(answer.code())) {
    case absl::StatusCode::kOk:
      return absl::OkStatus();
    case absl::StatusCode::kAlreadyExists:
      return metadata::ObjectExists(text);
    case absl::StatusCode::kUnimplemented:
      return absl::UnimplementedError(text);
    default:
      return metadata::InvalidParam(text);
  }
}

// `make` makes the answer once the node has followed the order. A removal shows in the state, too.
template <class Answer, class Make>
void Order(metadata::Leader& leader, uint32_t node, const DriveOrder& order, Done<Answer> done,
           Make make) {
  const absl::StatusOr<uint64_t> id = leader.drive_orders().Send(node, order);
  if (!id.ok()) return done(id.status());
  metadata::Caller caller = done.caller();
  leader.WaitUntil(
      [&leader, id = *id, order](const metadata::State& state, const metadata::LiveView&) {
        const DriveAnswer* answer = leader.drive_orders().AnswerTo(id);
        const metadata::DiskRecord* disk = state.FindDisk(order.remove());
        const bool is_in =
            order.has_remove() && disk != nullptr && disk->disk().state() == Disk::UP;
        return answer != nullptr && (answer->code() != 0 || !is_in);
      },
      kDrivePatience,
      [&leader, id = *id, node, make, done = std::move(done)](const absl::Status& waited) mutable {
        const DriveAnswer* answer = leader.drive_orders().AnswerTo(id);
        if (!waited.ok() || answer == nullptr) {
          return done(metadata::Busy(absl::StrCat(
              "node ", node,
              " has not finished; the drive may be unresponsive; see the node's log")));
        }
        if (answer->code() != 0) return done(WithCause(answer->cause(), StatusOf(node, *answer)));
        Answer made = make(*answer);
        made.set_generation(leader.state().cluster().generation());
        done(std::move(made));
      },
      std::move(caller));
}

}  // namespace

void Admin::Call(const DiskAddRequest& request, Done<DiskAddAnswer> done) {
  if (state().FindNode(request.node()) == nullptr) {
    return done(metadata::ObjectDoesNotExist(
        {kinds::kNode, request.node()},
        absl::StrCat("there is no node ", request.node(), "; service list shows all")));
  }
  const std::string& path = request.path();
  if (!(path.starts_with('/') || path.starts_with("nvme:")) || path.size() > kPathBytesMax ||
      path.find('\0') != std::string::npos) {
    return done(
        metadata::InvalidParam("a disk path must begin with / or nvme: and be valid on its node"));
  }
  DriveOrder order;
  order.set_add(path);
  Order(leader_, request.node(), order, std::move(done), [this](const DriveAnswer& added) {
    DiskAddAnswer answer;
    answer.set_disk(added.disk());
    const metadata::DiskRecord* disk = state().FindDisk(added.disk());
    if (disk != nullptr && disk->ejected_by_operator()) {
      answer.set_info(absl::StrCat("it is still ejected: 'disk ", added.disk(), " return'"));
    } else if (disk != nullptr && !disk->device().added()) {
      answer.set_info(
          "metadata does not store disk paths at this feature level: also add the path to the "
          "node's --disks");
    }
    return answer;
  });
}

void Admin::Call(const DiskRemoveRequest& request, Done<ChangeAnswer> done) {
  const uint32_t id = request.disk();
  const metadata::DiskRecord* disk = state().FindDisk(id);
  DriveOrder order;
  order.set_remove(id);
  const auto answer = [](const DriveAnswer&) { return ChangeAnswer(); };
  if (disk == nullptr) {  // It may be new, and has never opened.
    for (const auto& [where, why] : live().ClosedDisks()) {
      if (where.second == id) return Order(leader_, where.first, order, std::move(done), answer);
    }
    return done(NoSuchDisk(id));
  }
  const uint32_t chains = health::ChainsOnlyOn(id, state());
  if (chains > 0 && !request.force()) {
    // One that is out may return by itself, unless it is removed.
    const std::string way = disk->disk().state() == Disk::UP
                                ? absl::StrCat("move them first: 'disk ", id, " softEject'")
                                : absl::StrCat("bring it back, or discard their data: 'disk ", id,
                                               " forget force yes'");
    return done(metadata::Busy(absl::StrCat(
        "disk ", id, " has the only copy of ", chains, " chains, or their other copies are down; ",
        way, "; after 'disk ", id, " remove force yes' their I/O blocks")));
  }
  if (const absl::Status needed = health::CheckMayBeGivenUp(id, leader_);
      !needed.ok() && !request.force()) {
    return done(remedy::Advise(needed, remedy::Option("if it is dead, {}", {"force", "yes"})));
  }
  const DiskDevice* device = live().device(id);
  order.set_last_path((device != nullptr ? *device : disk->device()).path());
  Order(leader_, disk->disk().node(), order, std::move(done), answer);
}

void Admin::Call(const DiskLocateRequest& request, Done<ChangeAnswer> done) {
  const metadata::DiskRecord* disk = state().FindDisk(request.disk());
  if (disk == nullptr) return done(NoSuchDisk(request.disk()));
  DriveOrder order;
  if (request.off()) {
    order.set_locate_off(request.disk());
  } else {
    order.set_locate(request.disk());
  }
  Order(leader_, disk->disk().node(), order, std::move(done),
        [](const DriveAnswer&) { return ChangeAnswer(); });
}

}  // namespace storpool::api
