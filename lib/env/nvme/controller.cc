#include "lib/env/nvme/controller.h"

#include <poll.h>
#include <sys/eventfd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdlib>
#include <map>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/env/nvme/binding.h"
#include "lib/env/posix/disk_file.h"

namespace storpool::env::nvme {
namespace {

// Registers, and their bits.
constexpr size_t kCapabilities = 0, kSpecVersion = 8, kConfiguration = 0x14, kState = 0x1c,
                 kAdminSizes = 0x24, kAdminCommands = 0x28, kAdminCompletions = 0x30,
                 kBells = 0x1000;
constexpr uint32_t kEnable = 1, kShutDown = 1 << 14, kEntriesOf16And64Bytes = 4 << 20 | 6 << 16;
constexpr uint32_t kReady = 1, kFatal = 2, kShutDownState = 3 << 2, kIsShutDown = 2 << 2;

constexpr uint32_t kSeatsMax = 16;
constexpr Duration kAdminPatience = Duration::Seconds(60);  // as Linux has
constexpr uint32_t kVersionWithNamespaceList = 0x10100;

int NewEvent() {
  const int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  SP_CHECK(fd >= 0);
  return fd;
}

struct Drive {
  std::mutex opening;
  std::weak_ptr<Controller> controller;  // guarded by Drives::mutex
};
struct Drives {
  std::mutex mutex;
  std::map<std::string, Drive> by_address;
};
// Never destroyed: threads may outlast main.
Drives& AllDrives() {
  static Drives& drives = *new Drives;
  return drives;
}

}  // namespace

Controller::Controller() : end_event_(NewEvent()) {}

absl::StatusOr<Controller::Taken> Controller::Take(const std::string& address,
                                                   const DiskPlace& place) {
  // A drive that is being shut down when the process ends would count a loss of power.
  [[maybe_unused]] static const int at_exit = std::atexit([] {
    const std::lock_guard lock(AllDrives().mutex);
    for (auto& [name, drive] : AllDrives().by_address) {
      const std::shared_ptr<Controller> one = drive.controller.lock();
      if (one != nullptr && one->has_ended_) one->AwaitLetGo();
    }
  });
  std::unique_lock all(AllDrives().mutex);
  Drive& drive = AllDrives().by_address[address];
  all.unlock();
  const std::lock_guard opening(drive.opening);
  if (const std::shared_ptr<Controller> running = drive.controller.lock()) {
    const absl::StatusOr<Seat*> seat = running->TakeSeat(place);
    if (seat.ok()) return Taken{running, *seat};
    if (!running->has_ended_) return seat.status();
    running->AwaitLetGo();
  }
  const std::shared_ptr<Controller> made(new Controller);
  all.lock();
  drive.controller = made;
  all.unlock();
  absl::StatusOr<Seat*> seat = nullptr;
  if (const absl::Status started = made->Start(address); !started.ok()) seat = started;
  if (seat.ok()) seat = made->TakeSeat(place);
  if (seat.ok()) return Taken{made, *seat};
  made->GiveUp(absl::CancelledError("it did not start"));
  made->AwaitLetGo();
  return seat.status();
}

absl::Status Controller::Start(const std::string& address) {
  const std::lock_guard admin(admin_mutex_);
  const Bindings bindings;
  const absl::StatusOr<std::string> group = bindings.GroupOfBound(address);
  if (!group.ok()) return group.status();
  auto function = VfioFunction::Open(*group);
  if (!function.ok()) return function.status();
  function_ = *std::move(function);
  // Memory first: if there is too little, the drive was not touched.
  auto queues = MakeQueues(1);
  if (!queues.ok()) return queues.status();
  admin_ = *std::move(queues);
  auto first = MakeQueues(kSlots);
  if (!first.ok()) return first.status();
  auto registers = function_->TakeDevice(address);
  if (!registers.ok()) return registers.status();
  registers_ = *std::move(registers);
  const auto request = std::make_shared<Descriptor>(NewEvent());
  SP_RETURN_IF_ERROR(function_->SignalRequest(request->fd()));
  is_held_ = true;
  std::thread([self = shared_from_this(), request] {
    std::array<pollfd, 2> events = {
        {{request->fd(), POLLIN, 0}, {self->end_event_.fd(), POLLIN, 0}}};
    while (poll(events.data(), events.size(), -1) <= 0) continue;
    self->GiveUp(absl::UnavailableError("the drive is gone: the kernel has asked for it back"));
    self->LetGo();
  }).detach();
  SP_RETURN_IF_ERROR(SwitchOn(
      PauseAfterReset(bindings.NumberOf(address, "vendor"), bindings.NumberOf(address, "device"))));
  SP_RETURN_IF_ERROR(Identify());
  return MakeSeats(*std::move(first));
}

absl::StatusOr<std::unique_ptr<QueuePair>> Controller::MakeQueues(uint32_t slots) {
  auto memory = Mapping::OfMemory(QueuePair::BytesFor(slots));
  if (!memory.ok()) return memory.status();
  const absl::StatusOr<uint64_t> address = function_->Share(**memory);
  if (!address.ok()) return address.status();
  return std::make_unique<QueuePair>(*std::move(memory), *address, slots);
}

template <class Condition>
absl::Status Controller::Await(const std::string& what, Duration limit, Condition condition) {
  for (int64_t waited_ms = 0; waited_ms <= limit.millis(); ++waited_ms) {
    if (has_ended_) return ended();
    if (condition()) return absl::OkStatus();
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  const absl::Status late = absl::DeadlineExceededError(
      absl::StrCat("the drive does not ", what, "; try it with the kernel's driver"));
  GiveUp(late);
  return late;
}

absl::Status Controller::SwitchOn(Duration pause) {
  const Mapping& r = *registers_;
  const uint32_t low = r.Register(kCapabilities), high = r.Register(kCapabilities + 4);
  const bool fits =
      (low & 0xffff) >= QueuePair::kEntries - 1 && (high >> 16 & 15) == 0 && (high & 15) <= 4;
  if (!fits) {
    return absl::FailedPreconditionError(
        "its queues, pages or doorbells are of an unusual size: use its device in /dev");
  }
  const Duration limit = Duration::Millis(int64_t{500} * ((low >> 24) + 1));
  r.Register(kConfiguration) = r.Register(kConfiguration) & ~kEnable;
  int64_t paused_ms = 0;
  SP_RETURN_IF_ERROR(Await("stop", pause + limit, [&] {
    return paused_ms++ >= pause.millis() && (r.Register(kState) & kReady) == 0;
  }));
  SetBells(*admin_, 0);
  r.Register(kAdminSizes) = (QueuePair::kEntries - 1) << 16 | (QueuePair::kEntries - 1);
  for (const auto& [at, address] : {std::pair(kAdminCommands, admin_->commands_address()),
                                    std::pair(kAdminCompletions, admin_->completions_address())}) {
    r.Register(at) = static_cast<uint32_t>(address);
    r.Register(at + 4) = static_cast<uint32_t>(address >> 32);
  }
  r.Register(kConfiguration) = kEntriesOf16And64Bytes | kEnable;
  return Await("become ready", limit,
               [&] { return (r.Register(kState) & (kReady | kFatal)) == kReady; });
}

void Controller::SetBells(QueuePair& queues, uint32_t number) {
  const size_t stride = size_t{4} << std::min(registers_->Register(kCapabilities + 4) & 15, 4u);
  queues.SetBells(&registers_->Register(kBells + stride * 2 * number),
                  &registers_->Register(kBells + stride * (2 * number + 1)));
}

absl::StatusOr<uint32_t> Controller::Ask(const Command& command, uint32_t size_bytes) {
  admin_->Push(0, command, size_bytes);
  admin_->Ring();
  Completion answer;
  const absl::Status waited = Await("answer", kAdminPatience, [&] {
    while (const std::optional<Completion> next = admin_->Take()) answer = *next;
    return admin_->idle();
  });
  if (!waited.ok()) return waited;
  const absl::Status status = StatusOf(answer.status >> 1);
  if (status.ok()) return answer.result;
  return absl::UnavailableError(absl::StrCat("the drive refuses admin command ",
                                             static_cast<int>(command.opcode), ": ",
                                             status.message()));
}

absl::Status Controller::Identify() {
  const Page page(admin_->DataOf(0), kPageBytes);
  SP_RETURN_IF_ERROR(
      Ask({.opcode = Opcode::kIdentify, .dw10 = kTheController}, kPageBytes).status());
  std::array<uint8_t, kPageBytes> controller;
  std::ranges::copy(page, controller.begin());
  std::optional<Page> active;
  if (registers_->Register(kSpecVersion) >= kVersionWithNamespaceList) {
    SP_RETURN_IF_ERROR(
        Ask({.opcode = Opcode::kIdentify, .dw10 = kActiveNamespaces}, kPageBytes).status());
    active = page;
  }
  const absl::StatusOr<uint32_t> number = OnlyNamespace(controller, active);
  if (!number.ok()) return number.status();
  SP_RETURN_IF_ERROR(
      Ask({.opcode = Opcode::kIdentify, .name_space = *number, .dw10 = kTheNamespace}, kPageBytes)
          .status());
  const absl::StatusOr<Identity> identity = IdentityOf(controller, *number, page);
  if (identity.ok()) identity_ = *identity;
  return identity.status();
}

absl::Status Controller::MakeSeats(std::unique_ptr<QueuePair> first) {
  constexpr uint32_t kNumberOfQueues = 7;
  const absl::StatusOr<uint32_t> granted = Ask({.opcode = Opcode::kSetFeatures,
                                                .dw10 = kNumberOfQueues,
                                                .dw11 = (kSeatsMax - 1) << 16 | (kSeatsMax - 1)});
  if (!granted.ok()) return granted.status();
  const uint32_t vectors = function_->CountVectors();
  if (vectors < 2)
    return absl::FailedPreconditionError("it has too few interrupts: use its device in /dev");
  const uint32_t count =
      std::min({kSeatsMax, (*granted & 0xffff) + 1, (*granted >> 16) + 1, vectors - 1});
  std::vector<int> events = {-1};  // Admin commands are waited for by looking.
  {
    const std::lock_guard lock(mutex_);
    while (seats_.size() < count) events.push_back(seats_.emplace_back(NewEvent()).event.fd());
  }
  seats_.front().queues = std::move(first);
  return function_->SignalVectors(events);
}

absl::StatusOr<Controller::Seat*> Controller::TakeSeat(const DiskPlace& place) {
  const uint64_t size_bytes = identity_.info.size_bytes;
  const uint64_t end = place.is_range() ? place.offset_bytes + place.size_bytes : size_bytes;
  if (end > size_bytes) {
    return absl::OutOfRangeError(
        absl::StrCat("the range ends at ", end, " bytes, the drive has ", size_bytes));
  }
  const std::lock_guard admin(admin_mutex_);
  std::unique_lock lock(mutex_);
  if (has_ended_) return why_ended_;
  const auto overlaps = [&](const Seat& other) {
    return other.is_taken && other.begin_bytes < end && place.offset_bytes < other.end_bytes;
  };
  if (std::ranges::any_of(seats_, overlaps)) {
    return InUseError("it is in use as another disk: name ranges that do not overlap");
  }
  const auto seat = std::ranges::find(seats_, false, &Seat::is_taken);
  if (seat == seats_.end()) {
    return absl::ResourceExhaustedError(absl::StrCat("the drive has queues for ", seats_.size(),
                                                     " disks: split it into fewer disks"));
  }
  seat->is_taken = true;
  seat->begin_bytes = place.offset_bytes;
  seat->end_bytes = end;
  lock.unlock();
  const absl::Status made = MakeOnDrive(*seat, static_cast<uint32_t>(seat - seats_.begin()) + 1);
  if (made.ok()) return &*seat;
  Leave(*seat);
  return made;
}

absl::Status Controller::MakeOnDrive(Seat& seat, uint32_t number) {
  if (seat.is_made) return absl::OkStatus();
  if (seat.queues == nullptr) {
    auto queues = MakeQueues(kSlots);
    if (!queues.ok()) return queues.status();
    seat.queues = *std::move(queues);
  }
  SetBells(*seat.queues, number);
  constexpr uint32_t kOnePiece = 1, kInterrupts = 2;
  const uint32_t size_and_number = (QueuePair::kEntries - 1) << 16 | number;
  SP_RETURN_IF_ERROR(Ask({.opcode = Opcode::kMakeCompletionQueue,
                          .data = seat.queues->completions_address(),
                          .dw10 = size_and_number,
                          .dw11 = number << 16 | kInterrupts | kOnePiece})
                         .status());
  SP_RETURN_IF_ERROR(Ask({.opcode = Opcode::kMakeCommandQueue,
                          .data = seat.queues->commands_address(),
                          .dw10 = size_and_number,
                          .dw11 = number << 16 | kOnePiece})
                         .status());
  seat.is_made = true;
  return absl::OkStatus();
}

void Controller::Leave(Seat& seat) {
  const std::lock_guard lock(mutex_);
  seat.is_taken = false;
  if (seat.queues != nullptr && !seat.queues->idle()) {
    EndLocked(absl::UnavailableError("a disk on the drive was closed with commands in flight"));
  } else if (std::ranges::none_of(seats_, &Seat::is_taken)) {
    EndLocked(absl::CancelledError("the drive was closed"));
  }
}

absl::Status Controller::ended() const {
  if (!has_ended_) return absl::OkStatus();
  const std::lock_guard lock(mutex_);
  return why_ended_;
}

void Controller::Check() {
  const uint32_t state = registers_->Register(kState);
  if ((state & kFatal) == 0) return;
  GiveUp(absl::UnavailableError(state == UINT32_MAX ? "the drive is gone"
                                                    : "the drive reports a fatal error"));
}

void Controller::GiveUp(const absl::Status& why) {
  const std::lock_guard lock(mutex_);
  EndLocked(why);
}

void Controller::EndLocked(const absl::Status& why) {
  if (has_ended_) return;
  why_ended_ = why;
  has_ended_ = true;
  eventfd_write(end_event_.fd(), 1);
  for (const Seat& seat : seats_) eventfd_write(seat.event.fd(), 1);
}

// Only a drive that is well and wanted by nobody else gets the time to write its cache.
void Controller::LetGo() {
  const std::lock_guard admin(admin_mutex_);
  const Mapping& r = *registers_;
  if (absl::IsCancelled(ended()) && (r.Register(kState) & (kReady | kFatal)) == kReady) {
    r.Register(kConfiguration) = r.Register(kConfiguration) | kShutDown;
    for (int ms = 0; ms < identity_.shutdown_limit.millis() &&
                     (r.Register(kState) & kShutDownState) != kIsShutDown;
         ++ms) {
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
  }
  r.Register(kConfiguration) = 0;
  registers_->LetGo();
  function_.reset();
  const std::lock_guard lock(mutex_);
  is_held_ = false;
  let_go_.notify_all();
}

void Controller::AwaitLetGo() {
  std::unique_lock lock(mutex_);
  let_go_.wait(lock, [this] { return !is_held_; });
}

}  // namespace storpool::env::nvme
