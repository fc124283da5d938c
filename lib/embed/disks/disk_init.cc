#include "lib/embed/disks/disk_init.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/chunkstore/chunk_store.h"
#include "lib/chunkstore/format/journal.h"
#include "lib/chunkstore/journal_changes.h"
#include "lib/embed/disks/disk_encryption.h"
#include "lib/embed/disks/drive_contents.h"
#include "lib/env/encrypted_device.h"
#include "lib/env/nvme/any_disk.h"
#include "lib/env/posix/disk_place.h"
#include "lib/env/posix/posix_reactor.h"

namespace storpool::embed {
namespace {

constexpr Duration kPatience = Duration::Seconds(600);  // for the device to answer

std::string Named(const DiskInitOptions& options) {
  return absl::StrCat(options.path == options.journal ? "journal " : "disk ", options.path);
}

// Runs the reactor until `result` is there.
template <class Result>
absl::StatusOr<Result> Await(env::PosixReactor& reactor, const DiskInitOptions& options,
                             const std::shared_ptr<std::optional<Result>>& result) {
  if (reactor.RunUntil([&] { return result->has_value(); }, kPatience)) return **result;
  return absl::DeadlineExceededError(
      absl::StrCat(Named(options), " does not answer; check the system log"));
}

absl::StatusOr<chunkstore::StoreIdentity> Identify(env::Device& device, env::PosixReactor& reactor,
                                                   const DiskInitOptions& options) {
  using Answer = absl::StatusOr<chunkstore::StoreIdentity>;
  const auto found = std::make_shared<std::optional<Answer>>();
  chunkstore::ChunkStore::Identify(device, reactor, reactor.pool(),
                                   [found](Answer answer) { *found = std::move(answer); });
  absl::StatusOr<Answer> answer = Await(reactor, options, found);
  return answer.ok() ? *std::move(answer) : answer.status();
}

// What is there already, if it is worth keeping.
absl::Status CheckNotOurs(env::Device& device, env::PosixReactor& reactor,
                          const DiskInitOptions& options) {
  const absl::StatusOr<chunkstore::StoreIdentity> answer = Identify(device, reactor, options);
  if (absl::IsNotFound(answer.status())) {
    if (!AwaitKeyArea(reactor, device).ok()) return absl::OkStatus();
    return absl::AlreadyExistsError(absl::StrCat(
        Named(options), " is an encrypted disk; with \"force yes\" all its data is lost"));
  }
  if (absl::IsDeadlineExceeded(answer.status())) return answer.status();
  if (!answer.ok()) {
    return absl::Status(answer.status().code(),
                        absl::StrCat(Named(options), ": ", answer.status().message(),
                                     "; with \"force yes\" all its data is lost"));
  }
  const chunkstore::StoreIdentity& identity = *answer;
  return absl::AlreadyExistsError(
      absl::StrCat(Named(options), " is disk ", identity.disk.value(), " of ",
                   identity.cluster == options.cluster ? "this cluster" : "another cluster, ",
                   identity.cluster == options.cluster ? "" : FormatUuid(identity.cluster),
                   " already; with \"force yes\" all its data is lost"));
}

absl::Status Format(env::Device& device, env::PosixReactor& reactor, const DiskInitOptions& options,
                    StoreId store) {
  const auto done = std::make_shared<std::optional<absl::Status>>();
  chunkstore::Format(device, reactor, reactor.pool(),
                     {.cluster = options.cluster,
                      .disk = options.disk,
                      .store = store,
                      .overwrite = options.force},
                     [done](absl::Status status) { *done = std::move(status); });
  const absl::StatusOr<absl::Status> status = Await(reactor, options, done);
  if (!status.ok()) return status.status();
  if (status->ok()) return absl::OkStatus();
  return absl::Status(status->code(), absl::StrCat(Named(options), ": ", status->message()));
}

// Makes the file if there is none; true if it did.
absl::StatusOr<bool> MakeFile(const DiskInitOptions& options, const env::DiskPlace& place) {
  if (place.is_range() && options.size_bytes != 0) {
    return absl::InvalidArgumentError(
        absl::StrCat(Named(options), " is a range, which includes its size; omit \"size\""));
  }
  struct stat stat = {};
  if (env::nvme::IsPciDrive(place.path)) {
    stat.st_mode = S_IFBLK;
  } else if (::stat(place.path.c_str(), &stat) != 0) {
    if (errno != ENOENT) return absl::ErrnoToStatus(errno, Named(options));
    if (place.is_range()) {
      return absl::NotFoundError(absl::StrCat("there is no ", place.path, " to take a range of"));
    }
    if (options.size_bytes == 0) {
      return absl::NotFoundError(absl::StrCat("there is no ", options.path, "; specify ",
                                              options.path == options.journal
                                                  ? "the journal's size to create a file"
                                                  : "\"size\" to create a file, such as size 10G"));
    }
    const absl::Status made =
        env::CreateDiskFile(options.path, options.size_bytes, options.sparse, options.progress);
    if (!made.ok()) return made;
    return true;
  }
  if ((S_ISBLK(stat.st_mode) || S_ISCHR(stat.st_mode)) && options.size_bytes != 0) {
    return absl::InvalidArgumentError(absl::StrCat(
        Named(options), " is a block device with a fixed size; omit \"size\" to use all of it"));
  }
  if (S_ISREG(stat.st_mode) && options.size_bytes != 0 &&
      static_cast<uint64_t>(stat.st_size) != options.size_bytes) {
    return absl::AlreadyExistsError(
        absl::StrCat(Named(options), " exists and has ", stat.st_size,
                     " bytes; remove it, or omit \"size\" to use it as it is"));
  }
  return false;
}

// An open device. A file that was made for it is removed again, unless it is kept.
class Target {
 public:
  explicit Target(DiskInitOptions options) : options_(std::move(options)) {}
  Target(const Target&) = delete;
  Target& operator=(const Target&) = delete;
  ~Target() {
    if (made_ && !is_kept_) unlink(options_.path.c_str());
  }

  absl::Status Open(env::PosixReactor& reactor) {
    const absl::StatusOr<env::DiskPlace> place = env::ParseDiskPlace(options_.path);
    if (!place.ok()) return place.status();
    const absl::StatusOr<bool> made = MakeFile(options_, *place);
    if (!made.ok()) return made.status();
    made_ = *made;
    // Before the open, because a PCI drive cannot be open as a whole and as a range at once.
    if (checks()) existing_ = FindExistingData(*place);
    auto device = env::nvme::OpenAnyDevice(reactor, options_.path);
    if (device.ok()) device_ = *std::move(device);
    return device.status();
  }
  absl::Status CheckUnused(env::PosixReactor& reactor) const {
    if (!checks()) return absl::OkStatus();
    SP_RETURN_IF_ERROR(CheckNotOurs(*device_, reactor, options_));
    if (!existing_.ok() || existing_->empty()) return existing_.status();
    return absl::AlreadyExistsError(
        absl::StrCat(Named(options_), " ", *existing_,
                     "; choose another one, or add \"force yes\" to destroy that data"));
  }
  // What follows goes through the cipher.
  void Encrypt(env::PosixReactor& reactor, std::unique_ptr<env::SectorCipher> cipher) {
    encrypted_ =
        std::make_unique<env::EncryptedDevice>(*device_, std::move(cipher), reactor.pool());
  }
  // Former plaintext must not stay on an encrypted device, nor former keys on any.
  absl::Status RemoveFormerContents(env::PosixReactor& reactor) const {
    if (made_ || !options_.force) return absl::OkStatus();
    if (encrypted_ == nullptr && !AwaitKeyArea(reactor, *device_).ok()) return absl::OkStatus();
    return encrypted_ == nullptr ? Overwrite(reactor, *device_, env::kKeyAreaBytes)
                                 : Overwrite(reactor, *device_, UINT64_MAX, /*may_discard=*/true,
                                             options_.erase_progress);
  }
  void Keep() { is_kept_ = true; }
  bool made() const { return made_; }
  const std::string& path() const { return options_.path; }
  env::Device& device() const {
    return encrypted_ ? static_cast<env::Device&>(*encrypted_) : *device_;
  }
  env::Device& raw() const { return *device_; }

 private:
  bool checks() const { return !made_ && !options_.force; }

  const DiskInitOptions options_;
  bool made_ = false, is_kept_ = false;
  absl::StatusOr<std::string> existing_ = std::string();
  std::unique_ptr<env::RealDevice> device_;
  std::unique_ptr<env::EncryptedDevice> encrypted_;
};

// The disk records the path, so it must hold in any directory. Links stay: they are the stable
// names.
DiskInitOptions OfJournal(const DiskInitOptions& disk) {
  DiskInitOptions journal = disk;
  const absl::StatusOr<env::DiskPlace> place = env::ParseDiskPlace(disk.journal);
  std::error_code ignored;
  journal.path = place.ok() && env::nvme::IsPciDrive(place->path)
                     ? disk.journal
                     : std::filesystem::absolute(disk.journal, ignored).lexically_normal().string();
  journal.journal = journal.path;
  journal.size_bytes = disk.journal_size_bytes;
  journal.progress = {};
  return journal;
}

// Runs one of the functions of journal_changes.h. Copying a journal may take hours.
template <class Start>
absl::Status ChangeJournal(env::PosixReactor& reactor, const Target& disk, const Target& flash,
                           const Start& start) {
  std::optional<absl::Status> result;
  start(chunkstore::JournalChange{disk.device(), flash.device(), reactor.pool(),
                                  [&result](absl::Status status) { result = std::move(status); }});
  while (!result) reactor.Turn(Duration::Seconds(1));
  if (result->ok()) return *result;
  return absl::Status(result->code(), absl::StrCat("disk ", disk.path(), ": ", result->message()));
}

absl::Status AddJournal(env::PosixReactor& reactor, const Target& disk, const Target& flash,
                        uint64_t id, bool only_check = false) {
  return ChangeJournal(reactor, disk, flash, [&](chunkstore::JournalChange change) {
    chunkstore::AddJournal(std::move(change), flash.path(), id, only_check);
  });
}

absl::StatusOr<std::string> JournalOf(env::PosixReactor& reactor, const Target& disk) {
  const auto identity = Identify(disk.device(), reactor, {.path = disk.path()});
  if (identity.ok()) return identity->journal;
  return absl::Status(identity.status().code(),
                      absl::StrCat("disk ", disk.path(), ": ", identity.status().message()));
}

using Unlocked = std::optional<UnlockedDisk>;  // none: it is not encrypted

absl::StatusOr<Unlocked> OpenExistingDisk(env::PosixReactor& reactor, Target& disk,
                                          const std::string& key) {
  const absl::Status status = disk.Open(reactor);
  if (absl::IsNotFound(status)) return absl::NotFoundError("there is no disk " + disk.path());
  if (env::IsInUse(status)) {
    return absl::FailedPreconditionError(absl::StrCat(
        disk.path(), " is in use: if a node has it, release it with 'storpoolctl disk ID remove'"));
  }
  SP_RETURN_IF_ERROR(status);
  const absl::StatusOr<Unlocked> unlocked = UnlockDisk(reactor, disk.raw(), key);
  if (!unlocked.ok()) {
    return absl::Status(unlocked.status().code(),
                        absl::StrCat("disk ", disk.path(), ": ", unlocked.status().message()));
  }
  if (const Unlocked& keys = *unlocked) disk.Encrypt(reactor, CiphersOf(keys->key).disk);
  return *unlocked;
}

absl::Status OpenJournalDevice(env::PosixReactor& reactor, Target& flash, const Unlocked& keys) {
  SP_RETURN_IF_ERROR(flash.Open(reactor));
  if (keys) flash.Encrypt(reactor, CiphersOf(keys->key).journal);
  return absl::OkStatus();
}

absl::Status MarkIfEncrypted(env::PosixReactor& reactor, const Target& flash,
                             const Unlocked& keys) {
  return keys ? MarkAsJournal(reactor, flash.raw(), keys->area.header().disk) : absl::OkStatus();
}

// The keys of a new disk.
absl::StatusOr<Unlocked> DrawKeys(const DiskInitOptions& options, StoreId store,
                                  env::Entropy& entropy) {
  if (options.key.empty() && options.recovery_key.empty()) return std::nullopt;
  if (options.key.empty()) return absl::InvalidArgumentError("a recovery key needs a key");
  UnlockedDisk keys;
  entropy.Fill(keys.key);
  chunkstore::KeyHeader header{options.cluster, options.disk.value(), store.value()};
  const auto fill = [&](chunkstore::KeySlot slot, const std::string& source) -> absl::Status {
    SP_ASSIGN_OR_RETURN(const Digest key, ReadDiskKey(source, header));
    header.slot(slot) = SealDiskKey(keys.key, key, entropy);
    keys.area.copies = {header, header};
    if (UnsealDiskKey(keys.area, source).ok()) return absl::OkStatus();
    return absl::InvalidArgumentError(source + " does not give the same key twice");
  };
  SP_RETURN_IF_ERROR(
      fill(chunkstore::KeySlot::kNode, options.key.substr(0, options.key.find(','))));
  if (!options.recovery_key.empty()) {
    SP_RETURN_IF_ERROR(fill(chunkstore::KeySlot::kRecovery, options.recovery_key));
  }
  return keys;
}

absl::Status RemoveJournal(env::PosixReactor& reactor, const Target& disk, const std::string& path,
                           const Unlocked& keys, const JournalProgress& progress) {
  Target flash({.path = path, .force = true});
  if (const absl::Status opened = OpenJournalDevice(reactor, flash, keys); !opened.ok()) {
    const absl::Status why =
        absl::IsNotFound(opened) ? absl::NotFoundError("no such file") : opened;
    return absl::FailedPreconditionError(
        absl::StrCat("disk ", disk.path(), ": ", chunkstore::JournalMissing(path, why).message()));
  }
  SP_RETURN_IF_ERROR(ChangeJournal(reactor, disk, flash, [&](chunkstore::JournalChange change) {
    chunkstore::RemoveJournal(std::move(change), progress);
  }));
  return keys ? Overwrite(reactor, flash.raw(), env::kKeyAreaBytes) : absl::OkStatus();
}

// Before the disk is formatted.
absl::Status CheckJournalFits(const Target& disk, const Target& flash) {
  chunkstore::Superblock geometry;
  if (!chunkstore::ChooseGeometry(disk.device().info(), &geometry).ok()) return absl::OkStatus();
  return chunkstore::MakeJournalTable(geometry, flash.device().info(), 0).status();
}

}  // namespace

absl::StatusOr<InitializedDisk> InitDisk(const DiskInitOptions& options, env::Entropy& entropy) {
  if (options.disk.value() > kDiskIdMax) {
    return absl::InvalidArgumentError(
        absl::StrCat("disk id ", options.disk.value(), " is not in 0..", kDiskIdMax));
  }
  const StoreId store(entropy.Next() | 1);  // never 0: that stands for none
  SP_ASSIGN_OR_RETURN(const Unlocked keys, DrawKeys(options, store, entropy));
  env::PosixReactor reactor;
  Target disk(options), flash(OfJournal(options));
  const bool has_journal = !options.journal.empty();
  SP_RETURN_IF_ERROR(disk.Open(reactor));
  SP_RETURN_IF_ERROR(disk.CheckUnused(reactor));
  if (keys) disk.Encrypt(reactor, CiphersOf(keys->key).disk);
  if (has_journal) {
    SP_RETURN_IF_ERROR(OpenJournalDevice(reactor, flash, keys));
    SP_RETURN_IF_ERROR(flash.CheckUnused(reactor));
    SP_RETURN_IF_ERROR(CheckJournalFits(disk, flash));
  }
  // Otherwise Format refuses it, and says why.
  if (chunkstore::Superblock fits; chunkstore::ChooseGeometry(disk.device().info(), &fits).ok()) {
    SP_RETURN_IF_ERROR(disk.RemoveFormerContents(reactor));
  }
  SP_RETURN_IF_ERROR(Format(disk.device(), reactor, options, store));
  if (has_journal) {
    SP_RETURN_IF_ERROR(flash.RemoveFormerContents(reactor));
    SP_RETURN_IF_ERROR(AddJournal(reactor, disk, flash, entropy.Next()));
    SP_RETURN_IF_ERROR(MarkIfEncrypted(reactor, flash, keys));
  }
  if (keys) {  // Last, so that a disk with a header is complete.
    chunkstore::KeyHeader header = keys->area.header();
    header.size_bytes = disk.raw().info().size_bytes;
    SP_RETURN_IF_ERROR(StoreKeyArea(reactor, disk.raw(), {}, header));
  }
  disk.Keep();
  flash.Keep();
  return InitializedDisk{store, disk.raw().info().size_bytes, disk.made()};
}

absl::Status SetDiskJournal(const DiskInitOptions& options, env::Entropy& entropy,
                            const JournalProgress& progress) {
  env::PosixReactor reactor;
  Target disk({.path = options.path, .force = true}), flash(OfJournal(options));
  SP_ASSIGN_OR_RETURN(const Unlocked keys, OpenExistingDisk(reactor, disk, options.key));
  const absl::StatusOr<std::string> former = JournalOf(reactor, disk);
  if (!former.ok()) return former.status();
  SP_RETURN_IF_ERROR(OpenJournalDevice(reactor, flash, keys));
  const auto rename = [&flash](chunkstore::JournalChange change) {
    chunkstore::RenameJournal(std::move(change), flash.path());
  };
  if (!former->empty()) {
    absl::Status renamed = ChangeJournal(reactor, disk, flash, rename);
    if (renamed.ok()) return MarkIfEncrypted(reactor, flash, keys);
    if (!absl::IsFailedPrecondition(renamed) || *former == flash.path()) return renamed;
  }
  SP_RETURN_IF_ERROR(flash.CheckUnused(reactor));
  SP_RETURN_IF_ERROR(AddJournal(reactor, disk, flash, 0, /*only_check=*/true));
  if (!former->empty()) SP_RETURN_IF_ERROR(RemoveJournal(reactor, disk, *former, keys, progress));
  flash.Keep();
  SP_RETURN_IF_ERROR(flash.RemoveFormerContents(reactor));
  SP_RETURN_IF_ERROR(AddJournal(reactor, disk, flash, entropy.Next()));
  return MarkIfEncrypted(reactor, flash, keys);
}

absl::StatusOr<std::string> RemoveDiskJournal(const std::string& path,
                                              const JournalProgress& progress,
                                              const std::string& key) {
  env::PosixReactor reactor;
  Target disk({.path = path, .force = true});
  SP_ASSIGN_OR_RETURN(const Unlocked keys, OpenExistingDisk(reactor, disk, key));
  absl::StatusOr<std::string> journal = JournalOf(reactor, disk);
  if (!journal.ok() || journal->empty()) return journal;
  SP_RETURN_IF_ERROR(RemoveJournal(reactor, disk, *journal, keys, progress));
  return journal;
}

}  // namespace storpool::embed
