#include "lib/embed/node_drives.h"

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <thread>

#include "absl/strings/str_cat.h"
#include "lib/base/reasons.h"
#include "lib/embed/disks/drive_contents.h"
#include "lib/env/nvme/any_disk.h"
#include "lib/env/posix/disk_place.h"
#include "lib/json/smart.h"

namespace storpool::embed {
namespace {

// For open(2): before the next disk is begun, and before it is said to be missing. They are opened
// in turn so that of two names of one disk it is always the second that is in use.
constexpr Duration kOpenInTurn = Duration::Millis(200);
constexpr Duration kOpenPatience = Duration::Seconds(5);
// The kernel releases the disks of a killed process only when it has torn down its io_uring.
constexpr Duration kBusyPatience = Duration::Seconds(3);
constexpr Duration kUnlockPatience = Duration::Seconds(45);  // two key commands that time out
constexpr Duration kCheckKeyFile = Duration::Seconds(5);
constexpr Duration kCheckKeyProgram = Duration::Seconds(600);
constexpr char kKeySourceIsSilent[] = "its key source does not answer";
constexpr int64_t kBusyRetryMs = 50;
constexpr Duration kMeasureSparseFile = Duration::Seconds(1);
constexpr Duration kMeasureOtherFile = Duration::Seconds(20);
constexpr Duration kLookWhileAsking = Duration::Millis(20);

// Of the file or device, whatever range of it is named.
std::filesystem::path RealPathOf(const std::string& place) {
  const absl::StatusOr<env::DiskPlace> parsed = env::ParseDiskPlace(place);
  std::error_code ignored;
  return std::filesystem::weakly_canonical(parsed.ok() ? parsed->path : place, ignored);
}

node::NodeDisk Missing(const std::string& path, const absl::Status& why) {
  return {.name = path, .device_class = "", .missing = why};
}

absl::Status Silent() {
  return absl::DeadlineExceededError(
      "it does not answer while being opened: check the kernel log; it joins as soon as it "
      "responds");
}

}  // namespace

std::string DriveOf(const std::string& path) {
  env::BackgroundCall<std::string> resolve([path] { return RealPathOf(path).string(); });
  const std::string drive = resolve.HasEnded(kOpenInTurn) ? resolve.Take() : "";
  return drive.empty() ? path : drive;
}

NodeDrives::NodeDrives(env::PosixReactor& reactor, const NodeServerOptions& options, env::IoWish io)
    : reactor_(reactor), options_(options), io_(io), look_(reactor, [this] { Look(); }) {}

std::vector<node::NodeDisk> NodeDrives::OpenFirst(const std::vector<std::string>& named,
                                                  const std::vector<std::string>& found) {
  std::vector<node::NodeDisk> disks;
  const Instant busy_until = reactor_.clock().Now() + kBusyPatience;
  const auto begin = [&](const std::string& path) {
    const auto was_busy = std::make_shared<std::atomic<bool>>(false);
    DiskOpening opening = Begin(path, busy_until - reactor_.clock().Now(), was_busy);
    // A second instance of a running node must fail before it listens and registers.
    if (opening.HasEnded(kOpenInTurn) || (*was_busy && opening.HasEnded(kOpenPatience))) {
      return disks.push_back(Take(path, opening));
    }
    const size_t place = disks.size();
    const auto provide = [this, place](node::NodeDisk d) { node_->Provide(place, std::move(d)); };
    openings_.push_back({path, std::move(opening), provide, place});
    disks.push_back(Missing(path, absl::OkStatus()));
  };
  for (const std::string& path : named) begin(path);
  for (const std::string& path : found) {
    if (!IsHeld(path)) begin(path);
  }
  return disks;
}

void NodeDrives::Serve(node::Node& node) {
  node_ = &node;
  missing_at_ = reactor_.Now() + kOpenPatience;
  Look();
}

// A drive that has not answered may still write into the node's memory, and closing it would wait
// for it: both stay until the process ends.
bool NodeDrives::End() {
  look_.Stop();
  bool are_calm = true;
  for (Drive& drive : drives_) {
    if (node_ == nullptr || !node_->hangs(*drive.device)) continue;
    are_calm = false;
    options_.log->Log(env::LogLevel::kError, "node",
                      absl::StrCat("disk ", drive.path, " still does not answer: it stays in use ",
                                   "until this process has ended"));
    drive.device.release();  // NOLINT(bugprone-unused-return-value): it is never destroyed
  }
  return are_calm;
}

NodeDrives::DiskOpening NodeDrives::Begin(
    const std::string& path, Duration busy_patience,
    const std::shared_ptr<std::atomic<bool>>& was_busy) const {
  return DiskOpening([path, io = io_, busy_patience, was_busy] {
    if (absl::Status alone = CheckGrowsOverNothing(path); !alone.ok()) {
      return absl::StatusOr<env::DeviceMaker>(std::move(alone));
    }
    const env::PosixClock clock;
    for (const Instant deadline = clock.Now() + busy_patience;;) {
      absl::StatusOr<env::DeviceMaker> disk = env::nvme::OpenAnyDisk(path, {}, io);
      if (!env::IsInUse(disk.status()) || clock.Now() >= deadline) return disk;
      if (was_busy != nullptr) *was_busy = true;
      std::this_thread::sleep_for(std::chrono::milliseconds(kBusyRetryMs));
    }
  });
}

node::NodeDisk NodeDrives::Take(const std::string& path, DiskOpening& opening) {
  absl::StatusOr<env::DeviceMaker> make = opening.Take();
  if (!make.ok()) return Missing(path, About({kinds::kDrive, path}, make.status()));
  auto made = (*make)(reactor_);
  if (!made.ok()) return Missing(path, About({kinds::kDrive, path}, made.status()));
  options_.log->Log(env::LogLevel::kInfo, "node",
                    absl::StrCat(path, " is driven by ", (*made)->way()));
  const env::DriveFacts facts = (*made)->facts();
  Drive& drive = drives_.emplace_back();
  drive.path = path;
  drive.kernel_name = facts.kernel_name;
  drive.device = *std::move(made);
  if (facts.device_class != "file") drive.measure_at = Instant::Max();
  return {.device = drive.device.get(),
          .name = path,
          .device_class = facts.device_class,
          .model = facts.model,
          .serial = facts.serial,
          .grown_bytes = [&drive] { return drive.device->GrownBytes(); },
          .health = [&drive] { return drive.health; },
          .backing_space = [this, &drive] { return SpaceOf(drive); }};
}

std::optional<BackingSpace> NodeDrives::SpaceOf(Drive& drive) {
  if (drive.measuring && drive.measuring->HasEnded()) {
    drive.space.reset();
    if (const std::optional<env::FileSpace> file = drive.measuring->Take()) {
      BackingSpace& space = drive.space.emplace();
      space.set_size_bytes(file->size_bytes);
      space.set_free_bytes(file->free_bytes);
      space.set_unallocated_bytes(file->unallocated_bytes);
    }
    drive.measuring.reset();
  }
  if (!drive.measuring && reactor_.Now() >= drive.measure_at) {
    const bool is_allocated = drive.space && drive.space->unallocated_bytes() == 0;
    drive.measure_at = reactor_.Now() + (is_allocated ? kMeasureOtherFile : kMeasureSparseFile);
    drive.measuring.emplace([path = drive.path] { return env::SpaceOfFile(path); });
  }
  return drive.space;
}

void NodeDrives::Open(const std::string& path, absl::AnyInvocable<void(node::NodeDisk)> done) {
  if (std::ranges::count(openings_, path, &Opening::path) > 0) {
    refusals_.emplace_back(
        [path, done = std::move(done)]() mutable { done(Missing(path, Silent())); });
  } else {
    openings_.push_back({path, Begin(path, kBusyPatience), std::move(done)});
  }
  look_.StartIn(kLookWhileAsking);
}

void NodeDrives::Release(env::Device& device) {
  drives_.remove_if([&](const Drive& drive) { return drive.device.get() == &device; });
}

void NodeDrives::Locate(env::Device& device, bool on, absl::AnyInvocable<void(absl::Status)> done) {
  const Drive& drive =
      *std::ranges::find_if(drives_, [&](const Drive& one) { return one.device.get() == &device; });
  if (drive.kernel_name.empty()) {
    const char* why = drive.device->facts().device_class == "file"
                          ? " is a file, and has no bay"
                          : " does not use the kernel driver, so its bay is unknown";
    refusals_.emplace_back([text = drive.path + why, done = std::move(done)]() mutable {
      done(absl::UnimplementedError(text));
    });
  } else {
    lamps_.emplace_back(env::DriveRequest((on ? "locate " : "locate_off ") + drive.kernel_name),
                        std::move(done));
  }
  look_.StartIn(kLookWhileAsking);
}

env::BackgroundCall<NodeDrives::Unsealed> NodeDrives::Unseal(const chunkstore::KeyArea& area,
                                                             const std::string& path) const {
  return env::BackgroundCall<Unsealed>(
      [area, path, first = options_.disk_key, current = options_.current_disk_key] {
        const std::string sources = current ? current() : first;
        const bool runs_program = sources.find("command:") != std::string::npos;
        absl::StatusOr<env::XtsKey> key = UnsealDiskKey(area, sources);
        if (key.ok() && !path.empty()) {
          const absl::Status alone = CheckGrowsOverNothing(path, *CiphersOf(*key).disk);
          if (!alone.ok()) key = About({kinds::kDrive, path}, alone);
        }
        return Unsealed{key, runs_program ? kCheckKeyProgram : kCheckKeyFile};
      });
}

void NodeDrives::Unlock(env::Device& device, const chunkstore::KeyArea& keys,
                        absl::AnyInvocable<void(absl::StatusOr<env::DiskCiphers>)> done) {
  const auto drive =
      std::ranges::find_if(drives_, [&](const Drive& one) { return one.device.get() == &device; });
  const bool may_grow =
      drive != drives_.end() && keys.header().size_bytes < device.info().size_bytes;
  unlockings_.push_back({keys, Unseal(keys, may_grow ? drive->path : ""),
                         reactor_.Now() + kUnlockPatience, std::move(done)});
  look_.StartIn(kLookWhileAsking);
}

void NodeDrives::LookAtUnlockings() {
  unlockings_.remove_if([this](Unlocking& one) {
    const bool has_ended = one.key.HasEnded();
    if (!has_ended && reactor_.Now() < one.deadline) return false;
    const auto [key, good_for] =
        has_ended ? one.key.Take() : Unsealed{absl::DeadlineExceededError(kKeySourceIsSilent), {}};
    key_watches_[DiskId(one.area.header().disk)] = {one.area, reactor_.Now() + good_for};
    one.done(key.ok() ? absl::StatusOr<env::DiskCiphers>(CiphersOf(*key)) : key.status());
    return true;
  });
}

std::optional<DiskKeys> NodeDrives::KeysOf(DiskId disk) {
  const auto found = key_watches_.find(disk);
  if (found == key_watches_.end()) return std::nullopt;
  KeyWatch& watch = found->second;
  const Instant now = reactor_.Now();
  if (watch.checking && watch.checking->HasEnded()) {
    const auto [key, good_for] = watch.checking->Take();
    watch.checking.reset();
    watch.fault = std::string(key.status().message());
    watch.check_at = now + (key.ok() ? good_for : kCheckKeyFile);
  } else if (now >= watch.check_at && watch.checking) {
    watch.fault = kKeySourceIsSilent;
  } else if (now >= watch.check_at) {
    watch.checking.emplace(Unseal(watch.area));
    watch.check_at = now + kUnlockPatience;
  }
  const chunkstore::KeyHeader header = watch.area.header();
  DiskKeys keys;
  keys.set_has_recovery_key(header.has_recovery_slot());
  if (header.recovery_key != Digest())
    keys.set_recovery_key(std::string(AsText(header.recovery_key)));
  keys.set_fault(watch.fault);
  return keys;
}

void NodeDrives::Look() {
  for (auto& refuse : std::exchange(refusals_, {})) refuse();
  LookAtOpenings();
  LookAtUnlockings();
  lamps_.remove_if([](auto& lamp) {
    if (!lamp.first.HasEnded()) return false;
    lamp.second(lamp.first.Take().status());
    return true;
  });
  Instant next = Instant::Max();
  bool asks = !openings_.empty() || !unlockings_.empty() || !lamps_.empty() || !refusals_.empty();
  for (Drive& drive : drives_) {
    if (drive.kernel_name.empty() || options_.health_every == Duration()) continue;
    LookAtHealth(drive);
    asks = asks || drive.asked.has_value();
    next = std::min(next, drive.ask_at);
  }
  if (asks) next = reactor_.Now() + kLookWhileAsking;
  if (next != Instant::Max()) look_.StartAt(next);
}

void NodeDrives::LookAtOpenings() {
  for (auto it = openings_.begin(); it != openings_.end();) {
    if (it->disk.HasEnded()) {
      it->done(Take(it->path, it->disk));
      it = openings_.erase(it);
      continue;
    }
    if (it->first_place && reactor_.Now() >= missing_at_) {
      it->first_place.reset();
      it->done(Missing(it->path, Silent()));
    }
    ++it;
  }
}

bool NodeDrives::IsHeld(const std::string& path) const {
  const auto is_same = [real = RealPathOf(path)](const auto& o) {
    return RealPathOf(o.path) == real;
  };
  return std::ranges::any_of(drives_, is_same) || std::ranges::any_of(openings_, is_same);
}

void NodeDrives::OnFolderChange(const std::string& path, bool is_present) {
  if (!is_present) return node_->RemoveDisk(path);
  if (!IsHeld(path)) node_->AddDisk(path);
}

// What a drive has said last holds while it sleeps, and when it cannot be asked any more: a failing
// one must not seem well for that.
void NodeDrives::LookAtHealth(Drive& drive) {
  if (!drive.asked) {
    if (reactor_.Now() >= drive.ask_at) drive.asked.emplace("health " + drive.kernel_name);
    return;
  }
  if (!drive.asked->HasEnded()) return;
  const absl::StatusOr<std::string> said = drive.asked->Take();
  drive.asked.reset();
  drive.ask_at = reactor_.Now() + options_.health_every;
  std::optional<DriveHealth> health = said.ok() ? json::ReadSmart(*said) : std::nullopt;
  const std::string why =
      health ? "" : (said.ok() ? "smartctl tells none" : std::string(said.status().message()));
  if (health) drive.health = std::move(health);
  if (std::exchange(drive.why_unknown, why) == why || why.empty()) return;
  options_.log->Log(
      drive.health ? env::LogLevel::kWarning : env::LogLevel::kInfo, "node",
      absl::StrCat("the health of ", drive.path,
                   drive.health ? " keeps its last reported value: " : " is not known: ", why));
}

}  // namespace storpool::embed
