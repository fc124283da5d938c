// One command on its way through a disk; used again for the next.
//
// Always holds: it ends only when the device has nothing of it, so GOOD means durable, and one that
// was aborted touches nothing after its end. Reads and writes copy nothing. Reactor thread only.
#pragma once

#include <array>
#include <cstdint>

#include "lib/base/buffer.h"
#include "lib/frontends/scsi/copy_list.h"
#include "lib/frontends/scsi/unit.h"

namespace storpool::scsi {

class Task : private block::BlockIo, private Petition {
 public:
  // Both outlive it.
  Task(Unit& unit, Nexus& nexus) : unit_(unit), nexus_(nexus) {}

  // `is_there`: it is for LUN 0. Returns how many of the `offered_bytes` it needs.
  uint32_t Prepare(const Cdb& cdb, bool is_there, uint32_t offered_bytes);
  // It is to end so, without any effect.
  void Refuse(const Result& why) { command_.refusal = why; }
  // With those bytes.
  void Run(Buffer data);
  // While it runs: it begins nothing more. True: it is over already, and no callback comes.
  bool Abort();

 protected:
  // Once for each Run, maybe from within it. `asked_bytes`: that the command would have moved, in
  // either direction, had the initiator been ready for them.
  virtual void OnEnded(const Result& result, const Buffer& answer, uint32_t asked_bytes) = 0;
  // In place of that.
  virtual void OnAborted() = 0;

 private:
  Result Admit();
  void Answer(const Page& page);
  void Tell();
  void Read();
  void BeginFill();
  void Fill();
  void Unmap();
  void Compare();
  void TellExtents();
  void Start(block::BlockOp what, uint64_t from_bytes, uint64_t bytes);
  void OnDone(const absl::Status& status) override;
  void End(const Result& result);
  Verdict Judge(const Reservations& now) const override;
  void OnGranted(const Result& result) override { End(result); }

  // task_atomic.cc
  void CompareAndWrite();
  void OrWrite();
  // task_copy.cc
  void BeginCopy();
  void Copy(block::BlockOp what);
  void OnCopied(const absl::Status& status);

  Unit& unit_;
  Nexus& nexus_;
  Cdb cdb_ = {};
  Command command_;
  bool is_there_ = true;
  bool is_aborted_ = false;
  Buffer data_;    // from the initiator
  Buffer answer_;  // to the initiator
  size_t next_range_ = 0;
  Buffer held_;            // by the device, as far as is known
  size_t done_bytes_ = 0;  // of an ORWRITE
  CopyOrder copy_;         // what is left of it
  Reach from_, to_;
  std::array<block::Extent, 16> found_;
};

}  // namespace storpool::scsi
