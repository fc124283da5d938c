#include "lib/node/drives.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/reasons.h"
#include "lib/chunkstore/format/journal.h"
#include "lib/model/backing_space.h"
#include "lib/node/reports.h"

namespace storpool::node {
namespace {

constexpr Duration kLook = Duration::Millis(500);
constexpr Duration kCalmFirst = Duration::Seconds(5);
constexpr Duration kCalmMax = Duration::Seconds(600);
// Three stalls in a minute are at most 30 s apart, so a drive that had them is watched longer.
constexpr int kTimesCalmAfterStalls = 6;
constexpr Duration kWaitingRetryMax = Duration::Seconds(30);

template <class Range, class Test>
std::optional<size_t> IndexOf(const Range& range, Test test) {
  const auto it = std::ranges::find_if(range, test);
  if (it == range.end()) return std::nullopt;
  return static_cast<size_t>(it - range.begin());
}

// Where it cannot be measured, as in a thin pool, reopening the disk is the test.
bool HasBackingSpace(const NodeDisk& disk) {
  const std::optional<BackingSpace> space = disk.backing_space();
  if (!space || space->free_bytes() >= model::kBackingFreeBytesMin) return true;
  return space->unallocated_bytes() > 0 && space->free_bytes() >= space->unallocated_bytes();
}

}  // namespace

Drives::Drives(const NodeOptions& options, Services& services, Events events)
    : options_(options),
      services_(services),
      events_(std::move(events)),
      look_(services.reactor, [this] { Look(); }) {
  for (const NodeDisk& disk : options.disks) given(AddPlace()) = disk;
}

size_t Drives::AddPlace() {
  drives_.emplace_back().calm_for = kCalmFirst;
  return drives_.size() - 1;
}

std::optional<size_t> Drives::PlaceOf(const std::string& name) const {
  return IndexOf(drives_, [&](const Drive& drive) { return drive.given.name == name; });
}

std::optional<size_t> Drives::PlaceOf(const env::Device& device) const {
  return IndexOf(drives_, [&](const Drive& drive) {
    return drive.given.device == &device || drive.given.journal == &device;
  });
}

// Of two copies the one that was let in comes first.
std::optional<size_t> Drives::PlaceOf(DiskId disk, size_t except) const {
  std::optional<size_t> found;
  for (size_t place = 0; place < drives_.size(); ++place) {
    if (place == except) continue;
    if (drives_[place].id == disk) return place;
    if (!found && drives_[place].named == disk && (waits(place) || may_return(place)))
      found = place;
  }
  return found;
}

bool Drives::is_unidentified(size_t place) const {
  const Drive& drive = drives_[place];
  if (drive.given.device != nullptr) return !drive.id;
  return drive.given.missing.ok() || absl::IsDeadlineExceeded(drive.given.missing);
}

void Drives::ForgetUnopened(DiskId disk) {
  for (Drive& drive : drives_) {
    if (drive.unopened && drive.unopened->disk() == disk.value()) drive.unopened.reset();
  }
}

void Drives::Retire(size_t place, const absl::Status& why) {
  Drive& drive = drives_[place];
  if (drive.device != nullptr) drive.device->GiveUp(why, Duration());
  drive.given_up = false;
}

std::vector<env::Device*> Drives::Vacate(size_t place) {
  Drive& drive = drives_[place];
  drive.device = nullptr;
  drive.journal = nullptr;
  drive.decrypted = nullptr;
  drive.decrypted_journal = nullptr;
  drive.journal_cipher = nullptr;
  drive.locked.reset();
  drive.id.reset();
  drive.named.reset();
  drive.lacks_journal = false;
  drive.journal_drive = {};
  drive.admit = nullptr;
  if (options_.siblings != nullptr) options_.siblings->Release(drive.given.name);
  drive.bad_ranges = drive.journal_bad_ranges = {};
  drive.calm_for = kCalmFirst;
  std::vector<env::Device*> devices = {drive.given.device};
  if (drive.given.journal != nullptr) devices.push_back(drive.given.journal);
  drive.given = {.name = drive.given.name,
                 .device_class = "",
                 .missing = absl::CancelledError("it was removed")};
  return devices;
}

void Drives::Open(size_t place, absl::AnyInvocable<void(Store)> done, Admit admit) {
  Drive& drive = drives_[place];
  if (admit != nullptr || drive.id) drive.admit = std::move(admit);  // Else it is yet to be asked.
  drive.opened = std::move(done);
  drive.given_up = false;
  drive.opened_percent = 0;
  Identify(place);
}

void Drives::Identify(size_t place) {
  Drive& drive = drives_[place];
  drive.journal = nullptr;
  drive.device = std::make_unique<WatchedDevice>(
      drive.decrypted ? *drive.decrypted : *drive.given.device, services_.reactor, drive.bad_ranges,
      [this, place](const absl::Status& why) { OnGivenUp(place, why); });
  // First who it is: metadata is told how far a disk is, and knows it by its id.
  chunkstore::ChunkStore::Identify(
      *drive.device, services_.reactor, services_.pool,
      [this, place, device = drive.device.get(), alive = std::weak_ptr<bool>(alive_)](
          const absl::StatusOr<chunkstore::StoreIdentity>& identity) {
        if (!alive.expired()) OnIdentified(place, device, identity);
      });
}

// What comes of an opening that was given up is passed over.
bool Drives::IsAwaited(size_t place, const WatchedDevice* device) const {
  return drives_[place].device.get() == device && drives_[place].opened != nullptr;
}

void Drives::OnIdentified(size_t place, const WatchedDevice* device,
                          const absl::StatusOr<chunkstore::StoreIdentity>& identity) {
  if (!IsAwaited(place, device)) return;
  if (!identity.ok()) return OnUnidentified(place, device, identity.status());
  Drive& drive = drives_[place];
  if (identity->cluster == options_.cluster) {
    drive.named = identity->disk;
    if (!identity->journal.empty() && drive.given.journal == nullptr && options_.bay != nullptr) {
      return OpenJournal(place, device, *identity);
    }
    const absl::Status admitted = drive.admit ? drive.admit(*identity) : absl::OkStatus();
    if (!admitted.ok()) return End(place, device, admitted);
    if (options_.siblings != nullptr) return Claim(place, device, identity->disk);
    drive.id = identity->disk;
  }
  Recover(place, device);
}

void Drives::OnUnidentified(size_t place, const WatchedDevice* device, const absl::Status& why) {
  const bool was_read =
      absl::IsNotFound(why) || absl::IsDataLoss(why) || absl::IsFailedPrecondition(why);
  if (!was_read || drives_[place].decrypted || options_.bay == nullptr)
    return End(place, device, why);
  auto on_read = [this, place, device, why,
                  alive = std::weak_ptr<bool>(alive_)](absl::StatusOr<chunkstore::KeyArea> keys) {
    if (alive.expired()) return;
    // Not from a completion of the watch, which what follows may destroy.
    services_.reactor.Post([this, place, device, why, keys = std::move(keys), alive] {
      if (alive.expired() || !IsAwaited(place, device)) return;
      if (keys.ok()) return Unlock(place, device, *keys);
      End(place, device, absl::IsNotFound(keys.status()) ? why : keys.status());
    });
  };
  chunkstore::ReadKeyArea(*drives_[place].device, services_.pool, std::move(on_read));
}

void Drives::Unlock(size_t place, const WatchedDevice* device, const chunkstore::KeyArea& keys) {
  const chunkstore::KeyHeader header = keys.header();
  if (header.cluster != options_.cluster) {
    return End(place, device,
               Because(reasons::kDiskOfOtherCluster,
                       absl::FailedPreconditionError(absl::StrCat(
                           "disk ", header.disk, " belongs to another cluster: return it there"))));
  }
  if (keys.copies[0] != keys.copies[1]) {
    services_.Log(env::LogLevel::kWarning,
                  absl::StrCat("the two key headers of disk ", header.disk,
                               " differ; 'storpoolctl disk key change' rewrites both"));
  }
  auto on_key = [this, place, device, disk = header.disk, keys,
                 alive = std::weak_ptr<bool>(alive_)](absl::StatusOr<env::DiskCiphers> ciphers) {
    if (alive.expired() || !IsAwaited(place, device)) return;
    Drive& drive = drives_[place];
    drive.named = DiskId(disk);
    drive.locked.reset();
    if (absl::IsAlreadyExists(ciphers.status())) return End(place, device, ciphers.status());
    if (!ciphers.ok()) {
      const std::string why(ciphers.status().message());
      LockedDisk& locked = drive.locked.emplace();
      locked.set_disk(disk);
      locked.set_reason(Legible(why));
      drive.calm_for = std::min(drive.calm_for, kWaitingRetryMax);
      return drive.device->GiveUp(
          Because(reasons::kDiskLocked, absl::PermissionDeniedError("it is locked: " + why)),
          Duration(), DriveProbe::Test::kNone);
    }
    RecordSize(place, device, keys, *std::move(ciphers));
  };
  options_.bay->Unlock(*drives_[place].given.device, keys, std::move(on_key));
}

// Before the store grows, so that tools without the key know where the disk ends. The copies of an
// interrupted key change stay, because only one of them may fit this node's key.
void Drives::RecordSize(size_t place, const WatchedDevice* device, const chunkstore::KeyArea& keys,
                        env::DiskCiphers ciphers) {
  chunkstore::KeyHeader header = keys.header();
  const uint64_t size_bytes = device->info().size_bytes;
  const bool has_one_set = std::ranges::all_of(
      keys.copies, [&header](const auto& copy) { return !copy || copy->slots == header.slots; });
  if (header.size_bytes >= size_bytes || !has_one_set) return Decrypt(place, std::move(ciphers));
  header.size_bytes = size_bytes;
  auto on_written = [this, place, device, ciphers = std::move(ciphers),
                     alive = std::weak_ptr<bool>(alive_)](absl::Status written) mutable {
    if (alive.expired()) return;
    services_.reactor.Post([this, place, device, written = std::move(written),
                            ciphers = std::move(ciphers), alive]() mutable {
      if (alive.expired() || !IsAwaited(place, device)) return;
      written.ok() ? Decrypt(place, std::move(ciphers)) : End(place, device, written);
    });
  };
  chunkstore::WriteKeyArea(*drives_[place].device, services_.pool, keys, header,
                           std::move(on_written));
}

void Drives::Decrypt(size_t place, env::DiskCiphers ciphers) {
  Drive& drive = drives_[place];
  drive.bad_ranges = {};  // Offsets are now those above the encryption.
  drive.decrypted = std::make_unique<env::EncryptedDevice>(*drive.given.device,
                                                           std::move(ciphers.disk), services_.pool);
  drive.journal_cipher = std::move(ciphers.journal);
  Identify(place);
}

bool Drives::holds_up_restore() const {
  return has_waiting() || std::ranges::any_of(drives_, [](const Drive& drive) {
           return drive.unopened && HasObject(drive.unopened->cause(), kinds::kJournal);
         });
}

bool Drives::has_waiting() const {
  return std::ranges::any_of(drives_, [](const Drive& d) { return d.locked || d.lacks_journal; });
}

WatchedDevice* Drives::journal(DiskId disk) const {
  const std::optional<size_t> place = PlaceOf(disk);
  return place ? drives_[*place].journal.get() : nullptr;
}

void Drives::ReportJournal(DiskId disk, DiskRoom& room) const {
  const std::optional<size_t> place = PlaceOf(disk);
  if (!place) return;
  const NodeDisk& drive = drives_[*place].journal_drive;
  room.mutable_journal()->set_device_class(drive.device_class);
  if (const auto health = drive.health()) *room.mutable_journal()->mutable_health() = *health;
  if (const auto space = drive.backing_space()) *room.mutable_journal_backing() = *space;
}

void Drives::ReportKeys(DiskId disk, DiskRoom& room) const {
  std::optional<DiskKeys> keys = is_encrypted(disk) ? options_.bay->KeysOf(disk) : std::nullopt;
  if (!keys) return;
  keys->set_fault(Legible(keys->fault()));
  *room.mutable_keys() = *std::move(keys);
}

bool Drives::is_encrypted(DiskId disk) const {
  return std::ranges::any_of(
      drives_, [disk](const Drive& drive) { return drive.id == disk && drive.decrypted; });
}

// A journal that is missing is looked for again: its device may appear after that of the disk.
void Drives::OpenJournal(size_t place, const WatchedDevice* device,
                         const chunkstore::StoreIdentity& identity) {
  auto on_opened = [this, place, device, identity,
                    alive = std::weak_ptr<bool>(alive_)](const NodeDisk& journal) {
    if (alive.expired()) return;
    if (!IsAwaited(place, device)) {
      if (journal.device != nullptr) options_.bay->Release(*journal.device);
      return;
    }
    Drive& drive = drives_[place];
    drive.lacks_journal = journal.device == nullptr;
    if (drive.lacks_journal) {
      drive.calm_for = std::min(drive.calm_for, kWaitingRetryMax);
      return drive.device->GiveUp(
          About({kinds::kJournal, identity.journal},
                chunkstore::JournalMissing(identity.journal, journal.missing)),
          Duration(), DriveProbe::Test::kNone);
    }
    drive.journal_drive = journal;
    drive.given.journal = journal.device;
    OnIdentified(place, device, identity);
  };
  options_.bay->Open(identity.journal, std::move(on_opened));
}

void Drives::Claim(size_t place, const WatchedDevice* device, DiskId disk) {
  options_.siblings->Claim(
      disk, drives_[place].given.name,
      [this, place, device, disk, alive = std::weak_ptr<bool>(alive_)](const absl::Status& status) {
        if (alive.expired() || !IsAwaited(place, device)) return;
        if (!status.ok()) return End(place, device, status);
        drives_[place].id = disk;
        Recover(place, device);
      });
}

void Drives::Recover(size_t place, const WatchedDevice* device) {
  Drive& drive = drives_[place];
  if (drive.given.journal != nullptr) {
    if (drive.journal_cipher != nullptr) {
      drive.decrypted_journal = std::make_unique<env::EncryptedDevice>(
          *drive.given.journal, std::move(drive.journal_cipher), services_.pool);
    }
    drive.journal = std::make_unique<WatchedDevice>(
        drive.decrypted_journal ? *drive.decrypted_journal : *drive.given.journal,
        services_.reactor, drive.journal_bad_ranges, [&drive](const absl::Status& why) {
          drive.device->GiveUp(why, Duration(), DriveProbe::Test::kNone);
        });
    drive.journal->set_journal(drive.journal_drive.name);
    drive.journal->set_last_copies([&drive] { return drive.device->last_copies(); });
  }
  const chunkstore::ChunkStore::Options store = {
      .device = *drive.device,
      .reactor = services_.reactor,
      .pool = services_.pool,
      .log = services_.log,
      .budget_bytes = options_.disk_budget_bytes,
      .opened_percent = &drive.opened_percent,
      .repair = std::exchange(drive.repair, chunkstore::Repair::kNone),
      .journal = drive.journal.get()};
  options_.open_store(store, options_.cluster,
                      [this, place, device, alive = std::weak_ptr<bool>(alive_)](Store s) {
                        if (!alive.expired()) End(place, device, std::move(s));
                      });
}

void Drives::End(size_t place, const WatchedDevice* device, Store store) {
  if (!IsAwaited(place, device)) return;
  Drive& drive = drives_[place];
  // What keeps a copy out says nothing about the disk.
  if (drive.named && !absl::IsAlreadyExists(store.status())) {
    ForgetUnopened(*drive.named);
    if (!store.ok() && !absl::IsCancelled(store.status())) {
      UnopenedDisk& unopened = drive.unopened.emplace();
      unopened.set_disk(drive.named->value());
      unopened.set_reason(Legible(std::string(store.status().message())));
      *unopened.mutable_cause() = LegibleCause(store.status());
    }
  }
  std::exchange(drive.opened, nullptr)(std::move(store));
}

std::vector<Drives::Progress> Drives::progress() const {
  std::vector<Progress> all;
  for (const Drive& drive : drives_) {
    if (drive.opened != nullptr && drive.id) all.push_back({*drive.id, drive.opened_percent});
  }
  return all;
}

bool Drives::has_twins() const {
  std::set<DiskId> seen;
  return std::ranges::any_of(
      drives_, [&](const Drive& drive) { return drive.id && !seen.insert(*drive.id).second; });
}

bool Drives::opening() const {
  return std::ranges::any_of(drives_, [](const Drive& drive) { return drive.opened != nullptr; });
}

bool Drives::hangs(size_t place) const {
  if (place >= drives_.size()) return false;
  const Drive& drive = drives_[place];
  return drive.opened != nullptr || (drive.device != nullptr && drive.device->hangs()) ||
         (drive.journal != nullptr && drive.journal->hangs());
}

void Drives::OnGivenUp(size_t place, const absl::Status& why) {
  Drive& drive = drives_[place];
  if (drive.journal != nullptr) drive.journal->GiveUp(why, Duration(), DriveProbe::Test::kNone);
  if (chunkstore::NeedsIndexRepair(why)) drive.repair = chunkstore::Repair::kIndex;
  if (drive.opened != nullptr) {
    drive.given_up = true;
    End(place, drive.device.get(), why);
  } else {
    drive.given_up = events_.on_given_up(place, why);
  }
  drive.calm_since = services_.reactor.Now();
  if (drive.given_up && !stopped_ && !look_.active()) look_.StartIn(kLook);
}

bool Drives::IsCalm(size_t place) {
  const Drive& drive = drives_[place];
  if (drive.device->lacked_space() &&
      !(HasBackingSpace(drive.given) && HasBackingSpace(drive.journal_drive))) {
    return false;
  }
  return !hangs(place) && drive.device->passes() &&
         (drive.journal == nullptr || drive.journal->passes());
}

void Drives::Look() {
  const Instant now = services_.reactor.Now();
  bool waits = false;
  for (size_t place = 0; place < drives_.size(); ++place) {
    Drive& drive = drives_[place];
    if (!drive.given_up) continue;
    if (!IsCalm(place)) drive.calm_since = now;
    const bool had_stalls = drive.device->is_out_for_stalls() ||
                            (drive.journal != nullptr && drive.journal->is_out_for_stalls());
    const Duration calm_for = drive.calm_for * (had_stalls ? kTimesCalmAfterStalls : 1);
    if (now - drive.calm_since < std::min(calm_for, kCalmMax)) {
      drive.device->Test();
      if (drive.journal != nullptr && !drive.journal->hangs()) drive.journal->Test();
      waits = true;
      continue;
    }
    drive.given_up = false;
    drive.calm_for = std::min(drive.calm_for * 2, kCalmMax);
    events_.on_calm(place);
  }
  if (waits && !stopped_) look_.StartIn(kLook);
}

}  // namespace storpool::node
