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
#include "lib/base/reasons.h"
#include "lib/base/size.h"
#include "lib/chunkstore/chunk_store.h"
#include "lib/chunkstore/format/journal.h"
#include "lib/chunkstore/journal_changes.h"
#include "lib/embed/disks/disk_encryption.h"
#include "lib/embed/disks/drive_verdict.h"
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

void Warn(const DiskInitOptions& options, const std::string& text) {
  if (options.warn) options.warn(text);
}

// Completes "disk PATH ...".
std::string WhatIsThere(const DriveVerdict& verdict) {
  const Occupant* named = verdict.contents.Named();
  if (named == nullptr || verdict.kind != DriveVerdict::Kind::kDisk) {
    return verdict.contents.Describe(verdict.cluster);
  }
  return absl::StrCat("is ", named->is_encrypted ? "an encrypted disk, " : "", "disk ", named->disk,
                      verdict.OwnDisk() ? " of this cluster"
                                        : " of another cluster, " +
                                              FormatUuid(named->cluster.value_or(ClusterUuid())),
                      " already");
}

// So that a journal can be told to have been this disk's, also when that does not name it.
uint64_t NewJournalId(StoreId store, env::Entropy& entropy) {
  return (store.value() >> 32 << 32) | (entropy.Next() & UINT32_MAX);
}

absl::Status CheckApart(const DiskInitOptions& options) {
  if (options.journal.empty() || !Overlap(options.path, options.journal)) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat("journal ", options.journal, " overlaps its disk ",
                                                 options.path, "; give each its own range"));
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
  reactor.RunUntil([&] { return done->has_value(); }, kPatience);
  if (!*done)
    return absl::DeadlineExceededError(Named(options) + " does not answer; check the system log");
  return AboutDisk(options.path, **done);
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
                     " bytes; choose another path, or omit \"size\" to use it as it is"));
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
    encrypted_.reset();
    device_.reset();
    if (is_kept_) env::RereadPartitions(PlaceOf(options_.path));
  }

  // `is_new`: it is going to be formatted, so what it holds matters.
  absl::Status Open(env::PosixReactor& reactor, bool is_new) {
    const absl::StatusOr<env::DiskPlace> place = env::ParseDiskPlace(options_.path);
    if (!place.ok()) return place.status();
    const absl::StatusOr<bool> made = MakeFile(options_, *place);
    if (!made.ok()) return made.status();
    made_ = *made;
    // Before the open, because a PCI drive cannot be open as a whole and as a range at once.
    if (is_new && !made_) verdict_ = Judge(ReadDriveContents(*place), options_.cluster);
    auto device =
        OpenForWriting(reactor, options_.path,
                       is_new || options_.force ? WriteIntent::kReplace : WriteIntent::kUpdate);
    if (!device.ok()) return device.status();
    device_ = *std::move(device);
    return absl::OkStatus();
  }
  // What begins with the place is replaced as a whole, even if it is larger.
  absl::Status CheckUnused() const {
    if (verdict_.kind == DriveVerdict::Kind::kPart) {
      return verdict_.Explain(
          options_.path,
          absl::AlreadyExistsError(absl::StrCat(
              Named(options_), " overlaps ",
              contents().Describe(*contents().Cut(), options_.cluster),
              contents().foreign.empty() ? "" : ", and ", contents().foreign,
              options_.can_force
                  ? "; choose another range, or erase that one first with 'storpoolctl disk erase'"
                  : "")));
    }
    if (verdict_.is_blank() || options_.force) return absl::OkStatus();
    if (verdict_.kind == DriveVerdict::Kind::kUnreadable) return verdict_.fault;
    return verdict_.Explain(
        options_.path,
        absl::AlreadyExistsError(absl::StrCat(
            Named(options_), " ", WhatIsThere(verdict_),
            options_.can_force ? "; choose another one, or add \"force yes\" to destroy that data"
                               : "")));
  }
  const DriveContents& contents() const { return verdict_.contents; }
  bool holds_several() const {
    return contents().occupants.size() > 1 || contents().may_be_overwritten ||
           !contents().foreign_behind.empty();
  }
  // What follows goes through the cipher.
  void Encrypt(env::PosixReactor& reactor, std::unique_ptr<env::SectorCipher> cipher) {
    encrypted_ =
        std::make_unique<env::EncryptedDevice>(*device_, std::move(cipher), reactor.pool());
  }
  void WarnOfLoss() const {
    if (contents().is_blank() || !options_.force) return;
    Warn(options_, absl::StrCat("taking over ", options_.path, ", which ", WhatIsThere(verdict_),
                                "; that data is lost"));
  }
  // Former plaintext must not stay on an encrypted device, nor former keys on any.
  absl::Status RemoveFormerContents(env::PosixReactor& reactor) const {
    WarnOfLoss();
    const bool has_remains = encrypted_ && contents().has_journal_remains;
    if (made_) return absl::OkStatus();
    if (!options_.force && !has_remains) {
      // Without its marks, an encrypted journal is recognized by the zeroes behind its tables.
      constexpr uint64_t kTablesEnd =
          env::kKeyAreaBytes + 2 * uint64_t{chunkstore::kJournalCopyBytes};
      const bool is_journal = options_.path == options_.journal;
      return encrypted_ && is_journal ? Overwrite(reactor, *device_, kTablesEnd) : absl::OkStatus();
    }
    SP_RETURN_IF_ERROR(OverwriteHeaders(reactor, *device_, contents()));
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
  const DiskInitOptions options_;
  bool made_ = false, is_kept_ = false;
  DriveVerdict verdict_;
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
  return AboutDisk(
      disk.path(), AwaitDrive(reactor, [&](auto done) {
        start(chunkstore::JournalChange{disk.device(), flash.device(), reactor.pool(), done});
      }));
}

absl::Status AddJournal(env::PosixReactor& reactor, const Target& disk, const Target& flash,
                        uint64_t id, bool only_check = false) {
  return ChangeJournal(reactor, disk, flash, [&](chunkstore::JournalChange change) {
    chunkstore::AddJournal(std::move(change), flash.path(), id, only_check);
  });
}

absl::StatusOr<chunkstore::StoreIdentity> IdentityOf(env::PosixReactor& reactor,
                                                     const Target& disk) {
  const auto identity =
      AwaitDrive<absl::StatusOr<chunkstore::StoreIdentity>>(reactor, [&](auto done) {
        chunkstore::ChunkStore::Identify(disk.device(), reactor, reactor.pool(), done);
      });
  return identity.ok() ? identity : AboutDisk(disk.path(), identity.status());
}

using Unlocked = std::optional<UnlockedDisk>;  // none: it is not encrypted

absl::StatusOr<Unlocked> OpenExistingDisk(env::PosixReactor& reactor, Target& disk,
                                          const std::string& key) {
  const absl::Status status = disk.Open(reactor, /*is_new=*/false);
  if (absl::IsNotFound(status)) return absl::NotFoundError("there is no disk " + disk.path());
  if (env::IsInUse(status)) {
    return absl::FailedPreconditionError(absl::StrCat(
        disk.path(), " is in use: if a node has it, release it with 'storpoolctl disk ID remove'"));
  }
  SP_RETURN_IF_ERROR(status);
  const absl::StatusOr<Unlocked> unlocked = UnlockDisk(reactor, disk.raw(), key);
  if (!unlocked.ok()) return AboutDisk(disk.path(), unlocked.status());
  if (const Unlocked& keys = *unlocked) disk.Encrypt(reactor, CiphersOf(keys->key).disk);
  return *unlocked;
}

absl::Status OpenJournalDevice(env::PosixReactor& reactor, Target& flash, const Unlocked& keys,
                               bool is_new) {
  SP_RETURN_IF_ERROR(flash.Open(reactor, is_new));
  if (keys) flash.Encrypt(reactor, CiphersOf(keys->key).journal);
  return absl::OkStatus();
}

absl::Status MarkIfEncrypted(env::PosixReactor& reactor, const Target& flash,
                             const Unlocked& keys) {
  return keys ? MarkAsJournal(reactor, flash.raw(), keys->area.header()) : absl::OkStatus();
}

absl::Status FormatJournal(env::PosixReactor& reactor, const Target& disk, const Target& flash,
                           const Unlocked& keys, StoreId store, env::Entropy& entropy) {
  SP_RETURN_IF_ERROR(flash.RemoveFormerContents(reactor));
  // First, so that a journal in use never looks blank.
  SP_RETURN_IF_ERROR(MarkIfEncrypted(reactor, flash, keys));
  return AddJournal(reactor, disk, flash, NewJournalId(store, entropy));
}

// The keys of a new disk.
absl::StatusOr<Unlocked> DrawKeys(const DiskInitOptions& options, StoreId store,
                                  env::Entropy& entropy) {
  if (options.key.empty() && options.recovery_key.empty()) return std::nullopt;
  if (options.key.empty()) return absl::InvalidArgumentError("a recovery key needs a key");
  UnlockedDisk keys;
  entropy.Fill(keys.key);
  chunkstore::KeyHeader header{options.cluster, options.disk.value(), store.value()};
  SP_RETURN_IF_ERROR(SealDiskKey(keys.key, FirstKeySource(options.key), chunkstore::KeySlot::kNode,
                                 header, entropy));
  if (!options.recovery_key.empty()) {
    SP_RETURN_IF_ERROR(SealDiskKey(keys.key, options.recovery_key, chunkstore::KeySlot::kRecovery,
                                   header, entropy));
  }
  keys.area.copies = {header, header};
  return keys;
}

absl::Status RemoveJournal(env::PosixReactor& reactor, const Target& disk, const std::string& path,
                           const Unlocked& keys, const DiskInitOptions& options,
                           const JournalProgress& progress) {
  const auto there = ReadDriveContents(PlaceOf(path), DriveSearch::kOverStart);
  if (there.ok() && there->may_be_overwritten && !options.force) {
    return About({kinds::kDrive, path},
                 absl::AlreadyExistsError(absl::StrCat(
                     "disk ", disk.path(), ": its journal ", path, " ", there->foreign,
                     options.can_force ? "; add \"force yes\" to destroy that data" : "")));
  }
  Target flash({.path = path, .force = options.force});
  if (const absl::Status opened = OpenJournalDevice(reactor, flash, keys, /*is_new=*/false);
      !opened.ok()) {
    const absl::Status why =
        absl::IsNotFound(opened) ? absl::NotFoundError("no such file") : opened;
    return AboutDisk(disk.path(), chunkstore::JournalMissing(path, why));
  }
  chunkstore::JournalRemoval removal{.accepts_loss = options.force, .progress = progress};
  const absl::Status removed =
      ChangeJournal(reactor, disk, flash, [&removal](chunkstore::JournalChange change) {
        chunkstore::RemoveJournal(std::move(change), removal);
      });
  if (removal.unreadable_bytes > 0) {
    const std::string loss = absl::StrCat(
        "disk ", disk.path(), ": ", FormatSize(removal.unreadable_bytes), " of its journal ", path,
        " cannot be read; 'storpool_disk verify ", disk.path(), "' lists the damaged blocks");
    constexpr char kRepair[] = "'disk ID scrub start' repairs those that have other copies";
    if (!options.can_force) return absl::DataLossError(loss + "; the journal stays");
    if (!options.force) {
      return absl::DataLossError(absl::StrCat(
          loss, "; the journal stays; \"force yes\" goes on without them, and then ", kRepair));
    }
    Warn(options, absl::StrCat(loss, "; once the disk is back, ", kRepair));
  }
  SP_RETURN_IF_ERROR(removed);
  if (removal.erased.ok() && keys)
    removal.erased = Overwrite(reactor, flash.raw(), env::kKeyAreaBytes);
  if (!removal.erased.ok()) {
    Warn(options, absl::StrCat(path, " could not be overwritten, and still holds data: ",
                               removal.erased.message()));
  }
  return absl::OkStatus();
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
  SP_RETURN_IF_ERROR(CheckApart(options));
  SP_RETURN_IF_ERROR(disk.Open(reactor, /*is_new=*/true));
  SP_RETURN_IF_ERROR(disk.CheckUnused());
  if (keys) disk.Encrypt(reactor, CiphersOf(keys->key).disk);
  if (has_journal) {
    SP_RETURN_IF_ERROR(OpenJournalDevice(reactor, flash, keys, /*is_new=*/true));
    SP_RETURN_IF_ERROR(flash.CheckUnused());
    SP_RETURN_IF_ERROR(CheckJournalFits(disk, flash));
  }
  chunkstore::Superblock fits;
  SP_RETURN_IF_ERROR(
      AboutDisk(options.path, chunkstore::ChooseGeometry(disk.device().info(), &fits)));
  if (options.dry_run) return InitializedDisk{};
  SP_RETURN_IF_ERROR(disk.RemoveFormerContents(reactor));
  SP_RETURN_IF_ERROR(Format(disk.device(), reactor, options, store));
  if (keys) {  // After the store, so that a disk with a header opens.
    chunkstore::KeyHeader header = keys->area.header();
    header.size_bytes = disk.raw().info().size_bytes;
    SP_RETURN_IF_ERROR(StoreKeyArea(reactor, disk.raw(), {}, header));
  }
  // After the disk, so that what an interruption leaves of it can be proved to be that disk's.
  if (has_journal) SP_RETURN_IF_ERROR(FormatJournal(reactor, disk, flash, keys, store, entropy));
  disk.Keep();
  flash.Keep();
  return InitializedDisk{store, disk.raw().info().size_bytes, disk.made()};
}

absl::Status SetDiskJournal(const DiskInitOptions& options, env::Entropy& entropy,
                            const JournalProgress& progress) {
  SP_RETURN_IF_ERROR(CheckApart(options));
  env::PosixReactor reactor;
  Target disk({.path = options.path});
  SP_ASSIGN_OR_RETURN(const Unlocked keys, OpenExistingDisk(reactor, disk, options.key));
  SP_ASSIGN_OR_RETURN(const chunkstore::StoreIdentity identity, IdentityOf(reactor, disk));
  DiskInitOptions of_journal = OfJournal(options);
  of_journal.cluster = identity.cluster;
  Target flash(of_journal);
  SP_RETURN_IF_ERROR(OpenJournalDevice(reactor, flash, keys, /*is_new=*/true));
  const std::string& former = identity.journal;
  if (flash.holds_several()) SP_RETURN_IF_ERROR(flash.CheckUnused());  // Its own would grow.
  if (!former.empty()) {
    absl::Status renamed = ChangeJournal(reactor, disk, flash, [&](chunkstore::JournalChange c) {
      chunkstore::RenameJournal(std::move(c), flash.path());
    });
    if (renamed.ok() && flash.holds_several()) flash.WarnOfLoss();
    if (renamed.ok()) return MarkIfEncrypted(reactor, flash, keys);
    if (!absl::IsFailedPrecondition(renamed) || former == flash.path()) return renamed;
  }
  // An interrupted command may have left it.
  const Occupant* left = flash.contents().Only();
  if (!left || !left->IsJournalOf(identity.store.value()) || !flash.contents().foreign.empty()) {
    SP_RETURN_IF_ERROR(flash.CheckUnused());
  }
  SP_RETURN_IF_ERROR(AddJournal(reactor, disk, flash, 0, /*only_check=*/true));
  if (!former.empty()) {
    SP_RETURN_IF_ERROR(RemoveJournal(reactor, disk, former, keys, options, progress));
  }
  flash.Keep();
  return FormatJournal(reactor, disk, flash, keys, identity.store, entropy);
}

absl::StatusOr<std::string> RemoveDiskJournal(const DiskInitOptions& options,
                                              const JournalProgress& progress) {
  env::PosixReactor reactor;
  Target disk({.path = options.path});
  SP_ASSIGN_OR_RETURN(const Unlocked keys, OpenExistingDisk(reactor, disk, options.key));
  SP_ASSIGN_OR_RETURN(const chunkstore::StoreIdentity identity, IdentityOf(reactor, disk));
  if (!identity.journal.empty()) {
    SP_RETURN_IF_ERROR(RemoveJournal(reactor, disk, identity.journal, keys, options, progress));
  }
  return identity.journal;
}

absl::StatusOr<std::string> RemoveDiskJournal(const std::string& path,
                                              const JournalProgress& progress,
                                              const std::string& key) {
  return RemoveDiskJournal(DiskInitOptions{.path = path, .key = key}, progress);
}

}  // namespace storpool::embed
