// The drives of a node, each behind a watch (watched_device.h): opened; given up when one falls
// silent or is slow; and offered again when it has answered all that it was given, and passed its
// test, for a while. An encrypted one is unlocked first. One that is locked, or whose journal is
// missing, is offered again while that lasts. A journal is watched as a drive of its own.
//
// Invariants: a drive is opened once at a time, and never while an earlier request may still use
// its memory or its place on the disk. Each return makes the next one wait twice as long.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "lib/chunkstore/chunk_store.h"
#include "lib/env/encrypted_device.h"
#include "lib/env/reactor.h"
#include "lib/node/node_options.h"
#include "lib/node/services.h"
#include "lib/node/watched_device.h"

namespace storpool::node {

class Drives {
 public:
  using Store = absl::StatusOr<std::unique_ptr<chunkstore::ChunkStore>>;
  struct Events {
    // An open store's drive does not answer any more, or is slow. False: it is out for good.
    std::function<bool(size_t place, const absl::Status& why)> on_given_up;
    // One that was given up may be opened again: nothing may be left that uses its former store.
    std::function<void(size_t place)> on_calm;
  };

  // `options` and `services` outlive it.
  Drives(const NodeOptions& options, Services& services, Events events);

  // Places are those of options.disks, then those that were added. A reference stays valid.
  size_t places() const { return drives_.size(); }
  NodeDisk& given(size_t place) { return drives_[place].given; }
  size_t AddPlace();
  std::optional<size_t> PlaceOf(const std::string& name) const;
  std::optional<size_t> PlaceOf(const env::Device& device) const;
  // Where the node holds this disk, in whatever state.
  std::optional<size_t> PlaceOf(DiskId disk, size_t except = SIZE_MAX) const;
  // The node holds it, or is about to, but it has not said who it is.
  bool is_unidentified(size_t place) const;

  // `done` comes once, not from within the call, also if the drive does not answer. `admit` may
  // refuse a disk of the cluster before anything is written to it.
  using Admit = std::function<absl::Status(const chunkstore::StoreIdentity&)>;
  void Open(size_t place, absl::AnyInvocable<void(Store)> done, Admit admit = nullptr);
  // It was given up, and will be offered again.
  bool may_return(size_t place) const { return drives_[place].given_up; }
  // Gives it up for good.
  void Retire(size_t place, const absl::Status& why);
  // Of one that is retired and does not hang: takes its devices from its place.
  std::vector<env::Device*> Vacate(size_t place);
  // None is offered again.
  void Stop() {
    stopped_ = true;
    look_.Stop();
  }
  bool opening() const;
  // Those that are being opened, as far as they have said who they are.
  struct Progress {
    DiskId disk;
    uint32_t percent = 0;
  };
  std::vector<Progress> progress() const;
  // Why a drive cannot be unlocked; nullptr if it is not locked.
  const LockedDisk* locked(size_t place) const {
    const std::optional<LockedDisk>& locked = drives_[place].locked;
    return locked ? &*locked : nullptr;
  }
  // Why the last disk that said who it is did not open; nullptr if it did.
  const UnopenedDisk* unopened(size_t place) const {
    const std::optional<UnopenedDisk>& unopened = drives_[place].unopened;
    return unopened ? &*unopened : nullptr;
  }
  void ForgetUnopened(DiskId disk);
  // It lacks its key or its journal, and opens when it gets that.
  bool waits(size_t place) const { return drives_[place].locked || drives_[place].lacks_journal; }
  bool has_waiting() const;
  // One is out only because of its key or its journal, so it may have the newest state.
  bool holds_up_restore() const;
  bool is_encrypted(DiskId disk) const;
  // Two of them have said that they are the same disk.
  bool has_twins() const;
  // Of one that was opened, until it is offered again.
  WatchedDevice& device(size_t place) { return *drives_[place].device; }
  // Of an open disk; nullptr if it has no journal.
  WatchedDevice* journal(DiskId disk) const;
  // Adds what the drive of an open disk's journal says of itself.
  void ReportJournal(DiskId disk, DiskRoom& room) const;
  void ReportKeys(DiskId disk, DiskRoom& room) const;
  // It is being opened, or was given up and has not answered everything: memory is in use for it
  // that nobody can take back.
  bool hangs(size_t place) const;

 private:
  struct Drive {
    NodeDisk given;
    Admit admit;
    std::optional<LockedDisk> locked;
    std::optional<UnopenedDisk> unopened;
    std::optional<DiskId> named;  // as soon as it has said so, if it is of this cluster
    bool lacks_journal = false;
    NodeDisk journal_drive;  // if the bay has opened it
    // Between the given devices and their watches, once it is unlocked.
    std::unique_ptr<env::EncryptedDevice> decrypted, decrypted_journal;
    std::unique_ptr<env::SectorCipher> journal_cipher;  // until the journal is opened
    BadRanges bad_ranges;                               // kept from one opening to the next
    std::unique_ptr<WatchedDevice> device;              // of its last opening
    BadRanges journal_bad_ranges;            // likewise, if it has a journal; the two are given
    std::unique_ptr<WatchedDevice> journal;  // up together
    absl::AnyInvocable<void(Store)> opened;  // while it is opened
    std::optional<DiskId> id;                // as its superblock says, if it is of this cluster
    chunkstore::Repair repair = chunkstore::Repair::kNone;  // of its next opening
    uint32_t opened_percent = 0;
    bool given_up = false;  // and may return
    Instant calm_since;
    Duration calm_for;  // before it returns
  };
  bool IsAwaited(size_t place, const WatchedDevice* device) const;
  void OnIdentified(size_t place, const WatchedDevice* device,
                    const absl::StatusOr<chunkstore::StoreIdentity>& identity);
  void Identify(size_t place);
  void Unlock(size_t place, const WatchedDevice* device, const chunkstore::KeyArea& keys);
  void RecordSize(size_t place, const WatchedDevice* device, const chunkstore::KeyArea& keys,
                  env::DiskCiphers ciphers);
  void Decrypt(size_t place, env::DiskCiphers ciphers);
  void OnUnidentified(size_t place, const WatchedDevice* device, const absl::Status& why);
  void OpenJournal(size_t place, const WatchedDevice* device,
                   const chunkstore::StoreIdentity& identity);
  void Claim(size_t place, const WatchedDevice* device, DiskId disk);
  void Recover(size_t place, const WatchedDevice* device);
  void End(size_t place, const WatchedDevice* device, Store store);
  void OnGivenUp(size_t place, const absl::Status& why);
  void Look();
  bool IsCalm(size_t place);

  const NodeOptions& options_;
  Services& services_;
  const Events events_;
  std::deque<Drive> drives_;
  bool stopped_ = false;
  env::Timer look_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace storpool::node
