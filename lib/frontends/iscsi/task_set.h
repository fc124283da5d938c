// The commands of one session at its disk: their order, and their abort (RFC 7143, 4.2.3, 11.5).
//
// Always holds: an abort or a reset is answered only when the device has nothing of what it took
// away, however long that lasts: a write that was given up never lands later. Nothing is allocated
// once as many commands have been under way before.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "lib/frontends/iscsi/transfer.h"

namespace storpool::iscsi {

class TaskSet final : private Transfer::Owner {
 public:
  // `sender` and `terms` outlive it. `on_idle` comes when the last task ends after Leave.
  TaskSet(std::shared_ptr<scsi::Unit> unit, uint16_t port, Sender& sender, const Terms& terms,
          std::function<void()> on_idle);
  TaskSet(const TaskSet&) = delete;
  TaskSet& operator=(const TaskSet&) = delete;
  ~TaskSet() override { unit_->Leave(*this); }

  // For a command or its data. Errors end the connection.
  absl::StatusOr<Buffer> PlaceFor(const Header& header);
  absl::Status OnCommand(const Header& command, Buffer place);
  absl::Status OnDataOut(const Header& data_out);
  absl::Status OnManagement(const Header& request);
  // Aborts all, and sends nothing more.
  void Leave();

  bool is_idle() const { return live_.empty(); }
  const std::shared_ptr<scsi::Unit>& unit() const { return unit_; }

 private:
  bool AbortAll() override;
  void OnQuiet() override;
  void OnTransferOver(Transfer& transfer) override;
  void AfterTransfer() override;

  Transfer* Find(uint32_t task_tag) const;
  void StartIfReady(Transfer& transfer);
  void StartInOrder();
  Transfer* NextInOrder() const;
  uint8_t Manage(const Header& request);

  const std::shared_ptr<scsi::Unit> unit_;
  Sender& sender_;
  const Terms& terms_;
  const std::function<void()> on_idle_;
  std::vector<std::unique_ptr<Transfer>> live_;  // in the order of their arrival
  std::vector<std::unique_ptr<Transfer>> spare_;
  std::vector<Header> owed_;  // answers to aborts
  uint32_t commands_ = 0;
  bool keeps_order_ = false;  // some live one is ordered
  bool has_left_ = false;
};

}  // namespace storpool::iscsi
