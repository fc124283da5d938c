#include "lib/node/drive_changes.h"

#include <algorithm>
#include <optional>

#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"
#include "lib/base/reasons.h"

namespace storpool::node {
namespace {

// A store that has failed takes some turns to answer all who wait for it.
constexpr Duration kLookAtLeaving = Duration::Millis(20);
constexpr int kCalmLooks = 2;
constexpr Duration kAnswerFor = Duration::Seconds(10);

uint32_t DiskOf(const DriveOrder& order) {
  return order.has_remove() ? order.remove()
                            : (order.has_locate() ? order.locate() : order.locate_off());
}

// An error that has the drive as its object names the path already.
absl::Status OfDrive(const std::string& path, const absl::Status& why) {
  const NamedObject drive(kinds::kDrive, path);
  if (std::ranges::count(ErrorObjects(why), drive) > 0) return why;
  return About(drive, WithContext(path, why));
}

}  // namespace

DriveChanges::DriveChanges(Services& services, Reports& reports, Drives& drives, DriveBay* bay,
                           Host& host)
    : services_(services),
      reports_(reports),
      drives_(drives),
      bay_(bay),
      host_(host),
      look_(services.reactor, [this] { Look(); }) {}

void DriveChanges::Stop() {
  stopped_ = true;
  look_.Stop();
}

void DriveChanges::OnOrder(const DriveOrder& order) {
  if (bay_ == nullptr || order.what_case() == DriveOrder::WHAT_NOT_SET) {
    return Answer(order.id(),
                  absl::UnimplementedError("the node does not support this drive operation"));
  }
  if (order.has_add()) {
    if (order.id() == kNoOrder && drives_.PlaceOf(order.add())) return;
    return Add(order.id(), order.add(), /*is_added=*/true);
  }
  const uint32_t disk = DiskOf(order);
  const std::optional<size_t> place =
      disk > kDiskIdMax ? std::nullopt : drives_.PlaceOf(DiskId(static_cast<uint16_t>(disk)));
  if (order.has_remove()) {
    Remove(order, place);
  } else if (place) {
    Locate(order.id(), *place, order.has_locate());
  } else {
    Answer(order.id(),
           absl::FailedPreconditionError(absl::StrCat(
               "it has no drive with disk ", disk, ": look for the serial that disk info shows")));
  }
}

void DriveChanges::Remove(const DriveOrder& order, std::optional<size_t> place) {
  drives_.ForgetUnopened(DiskId(static_cast<uint16_t>(order.remove())));
  if (const auto last = drives_.PlaceOf(order.last_path());
      !place && last && drives_.is_unidentified(*last)) {
    place = last;
  }
  if (!place) return Answer(order.id(), absl::OkStatus(), DiskId(), /*is_absent=*/true);
  if (drives_.given(*place).device == nullptr) {
    return Answer(order.id(),
                  absl::UnavailableError(absl::StrCat(
                      order.last_path(), " does not answer while being opened, so it cannot be ",
                      "released; pull the drive, or restart the node without it")));
  }
  Leave(*place, "removed by an operator").answers.emplace_back(order.id(), absl::OkStatus());
}

void DriveChanges::Add(uint64_t order, const std::string& path, bool is_added) {
  if (stopped_ || bay_ == nullptr) return;
  const std::optional<size_t> known = drives_.PlaceOf(path);
  if (known && (drives_.given(*known).device != nullptr || drives_.given(*known).missing.ok())) {
    return Refuse(order, path,
                  absl::AlreadyExistsError(
                      "the node already has it; if its disk is out, 'disk ID remove' releases it"));
  }
  const size_t place = known ? *known : drives_.AddPlace();
  drives_.given(place) = {.name = path, .device_class = ""};
  bay_->Open(path, [this, order, place, is_added, alive = std::weak_ptr(alive_)](NodeDisk disk) {
    disk.is_added = is_added;
    if (!alive.expired() && !stopped_) OnDevice(order, place, std::move(disk));
  });
}

void DriveChanges::OnDevice(uint64_t order, size_t place, NodeDisk disk) {
  const NodeDisk& given = drives_.given(place) = std::move(disk);
  if (given.device == nullptr) return Refuse(order, given.name, given.missing);
  const auto on_opened = [this, order, place, path = given.name](Drives::Store store) {
    const DiskId id = store.ok() ? (*store)->identity().disk : DiskId();
    const absl::Status joined = store.ok() ? host_.Join(place, *std::move(store)) : store.status();
    if (joined.ok()) {
      services_.Log(env::LogLevel::kInfo,
                    absl::StrCat("disk ", id.value(), " (", path, ") was added: it serves"));
      return Answer(order, joined, id);
    }
    if (order == kNoOrder) Refuse(order, path, joined);
    if (order == kNoOrder && drives_.may_return(place)) return;  // It is tried again.
    // Whoever hears why may initialise it at once, so it is let go first.
    Leave(place, "it did not open").answers.emplace_back(order, OfDrive(path, joined));
  };
  drives_.Open(place, on_opened,
               [this, place](const auto& identity) { return Admit(place, identity); });
}

// The second rule is metadata's (CheckNode), which refuses a whole registration for one such disk.
absl::Status DriveChanges::Admit(size_t place, const chunkstore::StoreIdentity& identity) {
  const uint32_t id = identity.disk.value();
  if (const std::optional<size_t> twin = drives_.PlaceOf(identity.disk, /*except=*/place)) {
    return absl::AlreadyExistsError(absl::StrCat(
        "it is disk ", id, ", and so is ", drives_.given(*twin).name,
        ": if it is a new disk, initialise it with another id; else 'disk ", id, " remove' first"));
  }
  for (const Disk& disk : known_.disks()) {
    if (disk.id() != id || disk.node() == services_.self.value()) continue;
    if (disk.state() != Disk::UP && disk.store() == identity.store.value()) continue;
    return absl::AlreadyExistsError(
        absl::StrCat("it is disk ", id, ", and so is one of node ", disk.node(),
                     ": if it is a new disk, initialise it with another id"));
  }
  return absl::OkStatus();
}

void DriveChanges::Refuse(uint64_t order, const std::string& path, const absl::Status& why) {
  const absl::Status refusal = OfDrive(path, why);
  if (order != kNoOrder) return Answer(order, refusal);
  reports_.Alarm(
      absl::StrCat("node ", services_.self.value(), " is running without ", refusal.message()));
}

void DriveChanges::Locate(uint64_t order, size_t place, bool on) {
  bay_->Locate(*drives_.given(place).device, on,
               [this, order, alive = std::weak_ptr(alive_)](const absl::Status& status) {
                 if (!alive.expired()) Answer(order, status);
               });
}

void DriveChanges::OnGone(const std::string& path) {
  const std::optional<size_t> place = drives_.PlaceOf(path);
  if (!place || drives_.given(*place).device == nullptr || stopped_ || bay_ == nullptr) return;
  Leave(*place, "its device is gone");
}

void DriveChanges::OnUnopened(size_t place) {
  if (bay_ == nullptr || drives_.given(place).device == nullptr || drives_.may_return(place))
    return;
  Leave(place, "it did not open");
}

DriveChanges::Leaving& DriveChanges::Leave(size_t place, const std::string& why) {
  const auto [leaving, is_new] = leaving_.try_emplace(place);
  if (is_new) drives_.Retire(place, absl::CancelledError(why));
  if (!stopped_ && !look_.active()) look_.StartIn(kLookAtLeaving);
  return leaving->second;
}

void DriveChanges::Look() {
  for (auto it = leaving_.begin(); it != leaving_.end();) {
    auto& [place, leaving] = *it;
    leaving.calm_looks = drives_.hangs(place) ? 0 : leaving.calm_looks + 1;
    if (leaving.calm_looks < kCalmLooks) {
      ++it;
      continue;
    }
    host_.Drop(place);
    for (env::Device* device : drives_.Vacate(place)) bay_->Release(*device);
    for (const auto& [order, status] : leaving.answers) Answer(order, status);
    it = leaving_.erase(it);
  }
  if (!leaving_.empty()) look_.StartIn(kLookAtLeaving);
}

void DriveChanges::Answer(uint64_t order, const absl::Status& status, DiskId disk, bool is_absent) {
  if (order == kNoOrder) return;
  DriveAnswer& answer = answers_.emplace_back(services_.reactor.Now(), DriveAnswer()).second;
  answer.set_id(order);
  answer.set_code(static_cast<uint32_t>(status.code()));
  answer.set_error(Legible(std::string(status.message())));
  *answer.mutable_cause() = LegibleCause(status);
  answer.set_disk(disk.value());
  answer.set_is_absent(is_absent);
  host_.OnAnswer();
}

void DriveChanges::Report(Heartbeat& beat) {
  while (!answers_.empty() && services_.reactor.Now() - answers_.front().first > kAnswerFor) {
    answers_.pop_front();
  }
  for (const auto& [since, answer] : answers_) *beat.add_drive_answers() = answer;
}

}  // namespace storpool::node
