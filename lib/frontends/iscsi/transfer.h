// One SCSI command of a session: gathers its data, runs it, and sends what comes of it (RFC 7143,
// 11.3 to 11.8).
//
// Always holds: data come in order, and only those that were allowed or asked for; nothing is
// written before all of them are there.
#pragma once

#include <cstdint>

#include "absl/status/statusor.h"
#include "lib/frontends/iscsi/keys.h"
#include "lib/frontends/iscsi/sender.h"
#include "lib/frontends/scsi/task.h"

namespace storpool::iscsi {

class Transfer final : private scsi::Task {
 public:
  class Owner : public scsi::Nexus {
   public:
    using Nexus::Nexus;
    // It is over, and its answer, if it has one, leaves next.
    virtual void OnTransferOver(Transfer& transfer) = 0;
    // One that ran has said all that it had to say.
    virtual void AfterTransfer() = 0;
  };
  enum class State { kGathering, kReady, kRunning };

  // Both outlive it.
  Transfer(scsi::Unit& unit, Owner& owner) : Task(unit, owner), owner_(owner) {}

  // Room for all the data of a command. Errors here and below end the connection.
  static absl::StatusOr<Buffer> RoomFor(const Header& command, const Terms& terms,
                                        BufferPool& pool);
  // `room` has those that came with it. `transfer_tag` is that of no other one. `sender` is that of
  // its connection, and is not used after Cancel. With a `refusal` other than GOOD it keeps no
  // data.
  void Begin(Sender& sender, const Header& command, Buffer room, uint32_t transfer_tag,
             const scsi::Result& refusal);
  absl::StatusOr<Buffer> PlaceFor(const Header& data_out) const;
  absl::Status OnDataOut(const Header& data_out);
  // When it is ready.
  void Start();
  // It is not answered; over at once, unless it runs.
  void Cancel();

  State state() const { return state_; }
  bool Is(uint32_t task_tag) const { return !is_cancelled_ && command_.task_tag() == task_tag; }
  bool CameBy(const Sender& sender) const { return !is_cancelled_ && sender_ == &sender; }
  bool is_cancelled() const { return is_cancelled_; }
  // Whether it was sent before the command of this number. One without a number counts as that.
  bool Precedes(uint32_t cmd_sn) const {
    return command_.is_immediate() || IsBefore(command_.Get(Word::kCmdSn), cmd_sn);
  }
  bool is_ordered() const { return (command_.bytes[1] & 7) == 2; }
  bool is_head_of_queue() const { return (command_.bytes[1] & 7) == 3; }

 private:
  void AskForMore();
  void OnEnded(const scsi::Result& result, const Buffer& answer, uint32_t asked_bytes) override;
  void OnAborted() override;
  void SendData(const Buffer& data, uint32_t asked_bytes);
  void SendStatus(const scsi::Result& result, uint32_t asked_bytes);
  void SetResidual(Header& header, uint32_t asked_bytes) const;

  Owner& owner_;
  Sender* sender_ = nullptr;
  Header command_;
  State state_ = State::kGathering;
  bool is_cancelled_ = false;
  Buffer room_;
  uint32_t needed_bytes_ = 0;
  uint32_t received_bytes_ = 0;
  uint32_t burst_end_bytes_ = 0;  // the initiator may send up to here
  uint32_t transfer_tag_ = 0;
  uint32_t asked_times_ = 0;  // 0: what comes is unsolicited
  uint32_t data_sn_ = 0;      // within the burst
};

}  // namespace storpool::iscsi
