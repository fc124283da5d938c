// One disk, and what its initiators share: who has reserved it, and what each is yet to be told.
//
// Always holds: RESERVE(6) ends with its holder, or by a reset; persistent reservations change one
// at a time, and only when they have been kept; each is told of an event once. All initiators of a
// disk have to come to one Unit. Reactor thread only.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "lib/block/block_device.h"
#include "lib/frontends/scsi/description.h"
#include "lib/frontends/scsi/reservations.h"

namespace storpool::scsi {

class Unit;

// A disk, and who somebody is to it.
struct Reach {
  std::shared_ptr<Unit> unit;  // nullptr: the initiator reaches no disk
  NexusName as;
};

// One session of an initiator at one port.
class Nexus {
 public:
  explicit Nexus(NexusName name) : name_(std::move(name)) {}
  virtual ~Nexus() = default;
  const NexusName& name() const { return name_; }

  // None of its tasks is answered any more. Returns whether it had one.
  virtual bool AbortAll() = 0;
  // No task that was aborted, of whichever nexus, is at the device any more.
  virtual void OnQuiet() = 0;
  // Of the disks to which its initiator is logged in here.
  virtual Reach ReachOf(const UnitName& name) = 0;

 private:
  friend class Unit;
  void Tell(const Result& attention);

  const NexusName name_;
  std::vector<Result> attentions_ = {kPoweredOn};
  uint64_t size_told_bytes_ = 0;
  bool knows_space_is_low_ = false;
};

// A command that would change the persistent reservations.
class Petition {
 public:
  virtual ~Petition() = default;
  virtual Verdict Judge(const Reservations& now) const = 0;
  virtual void OnGranted(const Result& result) = 0;
};

class Unit {
 public:
  // Begins to make them durable; OnKept follows later. False: that cannot be tried now.
  using Keep = std::function<bool(const Reservations& next)>;

  Unit(std::shared_ptr<block::BlockDevice> device, Reservations reservations, Keep keep)
      : device_(std::move(device)),
        keep_(std::move(keep)),
        reservations_(std::move(reservations)) {}

  block::BlockDevice& device() const { return *device_; }
  Identity& identity() { return identity_; }

  void Join(Nexus& nexus);
  void Leave(Nexus& nexus);

  // While space is low, each session gets one soft threshold warning, even if it begins later.
  void SetSpaceLow(bool is_low);

  // The unit attention that the initiator must get first; kGood if there is nothing.
  Result TakeAttention(Nexus& nexus) const;
  bool Allows(const NexusName& nexus, Access access) const {
    return holder_ != nullptr ? holder_->name() == nexus : reservations_.Allow(nexus, access);
  }
  // The two kinds of reservations exclude each other.
  Result Reserve(const Nexus& nexus);
  void Release(const Nexus& nexus) {
    if (holder_ == &nexus) holder_ = nullptr;
  }

  const Reservations& reservations() const { return reservations_; }
  // It is answered, maybe from within the call, when it is in force and what it aborts has ended.
  void Ask(Petition& petition);
  // It is not answered, though it may take effect.
  void Withdraw(Petition& petition);
  void OnKept(bool are_kept);

  // Both abort the tasks of everybody.
  void Clear(const Nexus& by);
  void Reset();

  // What the device has, and no abort reaches: aborted tasks, and writes of other disks' copies.
  void AddStraggler() { ++stragglers_; }
  void RemoveStraggler();
  bool is_quiet() const { return stragglers_ == 0; }

 private:
  void HearPetitions();
  void AnswerPetition(const Result& result);

  const std::shared_ptr<block::BlockDevice> device_;
  const Keep keep_;
  Identity identity_;
  std::vector<Nexus*> nexuses_;
  const Nexus* holder_ = nullptr;
  size_t stragglers_ = 0;
  bool space_is_low_ = false;
  Reservations reservations_;
  std::deque<Petition*> petitions_;
  Petition* heard_ = nullptr;       // nullptr also if it was withdrawn
  std::optional<Verdict> verdict_;  // of that one, while it is being kept
  bool awaits_quiet_ = false;       // it is in force
};

}  // namespace storpool::scsi
