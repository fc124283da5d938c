#include "lib/embed/node_drives.h"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>

#include "absl/strings/str_cat.h"
#include "lib/env/nvme/any_disk.h"
#include "lib/env/posix/disk_place.h"
#include "lib/json/smart.h"

namespace storpool::embed {
namespace {

// For open(2): before the next disk is begun, and before it is said to be missing. They are opened
// in turn so that of two names of one disk it is always the second that is in use.
constexpr Duration kOpenInTurn = Duration::Millis(200);
constexpr Duration kOpenPatience = Duration::Seconds(5);
constexpr Duration kLookWhileAsking = Duration::Millis(20);
constexpr Duration kLookAtFolder = Duration::Seconds(1);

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

NodeDrives::NodeDrives(env::PosixReactor& reactor, const NodeServerOptions& options, env::IoWish io)
    : reactor_(reactor), options_(options), io_(io), look_(reactor, [this] { Look(); }) {}

std::vector<node::NodeDisk> NodeDrives::OpenFirst() {
  std::vector<node::NodeDisk> disks;
  const auto begin = [&](const std::string& path) {
    env::DiskOpening opening = Begin(path);
    if (opening.HasEnded(kOpenInTurn)) return disks.push_back(Take(path, opening));
    const size_t place = disks.size();
    const auto provide = [this, place](node::NodeDisk d) { node_->Provide(place, std::move(d)); };
    openings_.push_back({path, std::move(opening), provide, place});
    disks.push_back(Missing(path, absl::OkStatus()));
  };
  for (const std::string& path : options_.disks) begin(path);
  if (!options_.disk_folder.empty()) entries_ = ReadFolder().value_or(Entries());
  for (const auto& [path, identity] : entries_) {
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

env::DiskOpening NodeDrives::Begin(const std::string& path) const {
  return env::DiskOpening([path, io = io_] { return env::nvme::OpenAnyDisk(path, {}, io); });
}

node::NodeDisk NodeDrives::Take(const std::string& path, env::DiskOpening& opening) {
  absl::StatusOr<env::DeviceMaker> make = opening.Take();
  if (!make.ok()) return Missing(path, make.status());
  auto made = (*make)(reactor_);
  if (!made.ok()) return Missing(path, made.status());
  options_.log->Log(env::LogLevel::kInfo, "node",
                    absl::StrCat(path, " is driven by ", (*made)->way()));
  const env::DriveFacts facts = (*made)->facts();
  Drive& drive = drives_.emplace_back();
  drive.path = path;
  drive.kernel_name = facts.kernel_name;
  drive.device = *std::move(made);
  return {.device = drive.device.get(),
          .name = path,
          .device_class = facts.device_class,
          .model = facts.model,
          .serial = facts.serial,
          .grown_bytes = [&drive] { return drive.device->GrownBytes(); },
          .health = [&drive] { return drive.health; }};
}

void NodeDrives::Open(const std::string& path, absl::AnyInvocable<void(node::NodeDisk)> done) {
  if (std::ranges::count(openings_, path, &Opening::path) > 0) {
    refusals_.emplace_back(
        [path, done = std::move(done)]() mutable { done(Missing(path, Silent())); });
  } else {
    openings_.push_back({path, Begin(path), std::move(done)});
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

void NodeDrives::Look() {
  for (auto& refuse : std::exchange(refusals_, {})) refuse();
  LookAtOpenings();
  lamps_.remove_if([](auto& lamp) {
    if (!lamp.first.HasEnded()) return false;
    lamp.second(lamp.first.Take().status());
    return true;
  });
  Instant next = Instant::Max();
  if (!options_.disk_folder.empty()) {
    if (reactor_.Now() >= folder_at_) LookAtFolder();
    next = folder_at_;
  }
  bool asks = !openings_.empty() || !lamps_.empty() || !refusals_.empty();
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

std::optional<NodeDrives::Entries> NodeDrives::ReadFolder() {
  Entries entries;
  std::error_code error;
  for (std::filesystem::directory_iterator it(options_.disk_folder, error), end;
       !error && it != end; it.increment(error)) {
    struct stat file;
    const bool is_hidden = it->path().filename().string().starts_with('.');
    if (is_hidden) continue;
    if (stat(it->path().c_str(), &file) != 0) {
      const auto known = entries_.find(it->path());
      if (errno != ENOENT && known != entries_.end()) entries.insert(*known);
      continue;
    }
    // A new file that was written a moment ago is still being initialised.
    const bool is_in_the_making = node_ != nullptr && !entries_.contains(it->path()) &&
                                  std::abs(reactor_.clock().WallSeconds() - file.st_mtime) < 2;
    if (S_ISBLK(file.st_mode) || (S_ISREG(file.st_mode) && !is_in_the_making)) {
      entries[it->path()] = {file.st_dev, file.st_ino};
    }
  }
  // udev makes the folder with its first link, and takes it away with its last.
  const bool is_absent = error == std::errc::no_such_file_or_directory;
  if (std::exchange(folder_error_, error) != error && error) {
    options_.log->Log(is_absent ? env::LogLevel::kInfo : env::LogLevel::kError, "node",
                      absl::StrCat("the disk directory ", options_.disk_folder,
                                   is_absent ? " does not exist: checking again every second"
                                             : " cannot be read, so its disks stay as they are: " +
                                                   error.message()));
  }
  if (error && !is_absent) return std::nullopt;
  return entries;
}

bool NodeDrives::IsHeld(const std::string& path) const {
  const auto is_same = [real = RealPathOf(path)](const auto& o) {
    return RealPathOf(o.path) == real;
  };
  return std::ranges::any_of(drives_, is_same) || std::ranges::any_of(openings_, is_same);
}

// What is gone is let go first: a new drive may have its name, or its disk's id.
void NodeDrives::LookAtFolder() {
  folder_at_ = reactor_.Now() + kLookAtFolder;
  const Entries now = ReadFolder().value_or(entries_);
  const size_t gone = std::erase_if(entries_, [&](const auto& entry) {
    const auto found = now.find(entry.first);
    if (found != now.end() && found->second == entry.second) return false;
    node_->RemoveDisk(entry.first);
    return true;
  });
  if (gone > 0) return;
  for (const auto& entry : now) {
    if (entries_.insert(entry).second && !IsHeld(entry.first)) node_->AddDisk(entry.first);
  }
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
