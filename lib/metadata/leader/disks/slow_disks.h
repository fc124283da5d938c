// Which disk is to leave its chains for being slow (design 6.7): a pure object fed with what
// heartbeats say of disks, and with the time.
//
// Rules: a disk is slow that takes ten times as long for its reads, or for its writes, as others of
// its kind on other nodes, and longer than a healthy one does. It leaves when that has lasted ten
// seconds, if each of its chains has all mirrors; never while a disk of another node is out for the
// same. Half of the others must be as fast as it should be: where most are slow the machine is
// busy, and nobody leaves. The lag of a disk's node is judged by the same rules, and so is its
// journal, as a drive of its own kind.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/base/types.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class SlowDisks {
 public:
  struct Slow {
    uint32_t disk = 0;
    uint32_t node = 0;
    std::string why;         // for people; empty: there is none
    uint32_t enough_us = 0;  // it is no longer slow when it takes no more than this
    SlowDisk::Measure measure = SlowDisk::READS;
    bool of_journal = false;
  };

  // What `node` says of its disk; those of one `kind` should be as fast as each other.
  void Heard(uint32_t node, const std::string& kind, const DiskRoom& room, Instant now);

  // The disk that is to leave now. `out_on`: nodes that have disks out for being
  // slow. `can_spare`: the disk has chains, and each has all of its mirrors.
  Slow Tick(const std::set<uint32_t>& out_on, const std::function<bool(uint32_t disk)>& can_spare,
            Instant now);

  // Whether a disk of another node is out, or has just been told to leave.
  bool OtherIsOut(uint32_t node, const std::set<uint32_t>& out_on, Instant now) const;
  void NoteLeaving(uint32_t node, Instant now);
  // As of the last Tick, however briefly.
  bool LooksSlow(uint32_t disk) const;

  // Disks that were slow at the last Tick, but had to stay in service.
  const std::vector<Slow>& kept() const { return kept_; }

 private:
  using Side = SlowDisk::Measure;
  using DriveId = std::pair<uint32_t, bool>;  // the disk, and whether it is its journal
  // Of one side. The best of the last answers counts, so that a stall now and then is no
  // slowness.
  struct Speed {
    std::array<uint32_t, 4> last_us = {};
    size_t next = 0;
    Instant at;                           // of the last answer
    Instant slow_since = Instant::Max();  // Max: it is not

    void Add(uint32_t us, Instant now);
    bool known(Instant now) const;
    uint32_t us() const;
  };
  struct Facts {
    uint32_t node = 0;
    std::string kind;
    std::array<Speed, SlowDisk::Measure_ARRAYSIZE> speeds;  // by side
  };
  std::optional<uint32_t> OthersUs(const Facts& disk, Side side, Instant now) const;
  Slow Judge(DriveId id, Facts& disk, Side side, Instant now) const;

  std::map<DriveId, Facts> drives_;
  std::vector<Slow> kept_;
  // The last that was told to leave: until its node has said that it has.
  uint32_t told_node_ = 0;
  Instant told_until_;
};

}  // namespace storpool::metadata
