// The commands of one session at its disk: their order, and their abort (RFC 7143, 4.2.3, 11.5).
//
// Always holds: an abort or a reset is answered only when the device has nothing of what it took
// away, however long that lasts: a write that was given up never lands later. Nothing is allocated
// once as many commands have been under way before.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "lib/frontends/iscsi/busy_polling.h"
#include "lib/frontends/iscsi/login.h"
#include "lib/frontends/iscsi/transfer.h"

namespace storpool::iscsi {

class TaskSet final : private Transfer::Owner {
 public:
  class Host {
   public:
    virtual ~Host() = default;
    // A set has become quiet after a connection had left it.
    virtual void OnSetQuiet() = 0;
    // Another disk to which the same initiator is logged in, by the same portal group.
    virtual scsi::Reach ReachOf(const SessionName& by, const scsi::UnitName& name) = 0;
  };

  // `reactor` and `host` outlive it.
  TaskSet(env::Reactor& reactor, std::shared_ptr<scsi::Unit> unit, SessionName session, Host& host,
          Sender& first);
  TaskSet(const TaskSet&) = delete;
  TaskSet& operator=(const TaskSet&) = delete;
  ~TaskSet() override { unit_->Leave(*this); }

  // A connection, known by its sender, belongs to the session until it leaves. Then its commands
  // are aborted.
  void Join(Sender& sender) { senders_.push_back(&sender); }
  void Leave(const Sender& sender);
  size_t connections() const { return senders_.size(); }

  // For a command or its data. Errors end the connection.
  absl::StatusOr<Buffer> PlaceFor(const Sender& sender, const Header& header);
  absl::Status OnCommand(Sender& sender, const Header& command, Buffer place);
  absl::Status OnDataOut(const Header& data_out);
  absl::Status OnManagement(Sender& sender, const Header& request);
  // After each message, which may have been what others waited for.
  void StartInOrder();

  // The device has nothing that was aborted.
  bool is_quiet() const;
  scsi::Reach reach() const { return {unit_, name()}; }
  const std::shared_ptr<scsi::Unit>& unit() const { return unit_; }

 private:
  bool AbortAll() override;
  void OnQuiet() override;
  scsi::Reach ReachOf(const scsi::UnitName& name) override;
  void OnTransferOver(Transfer& transfer) override;
  void AfterTransfer() override;

  scsi::Result CheckMemory(const Header& command) const;
  Transfer* Find(uint32_t task_tag) const;
  void StartIfReady(Transfer& transfer);
  bool IsEarly(const Transfer& transfer) const { return !transfer.Precedes(window_->expected()); }
  Transfer* NextInOrder() const;
  uint8_t Manage(const Header& request);

  const std::shared_ptr<scsi::Unit> unit_;
  const SessionName session_;
  Host& host_;
  const std::shared_ptr<CommandWindow> window_;
  BusyPolling busy_polling_;
  std::vector<Sender*> senders_;
  std::vector<std::unique_ptr<Transfer>> live_;  // in the order of their numbers
  std::vector<std::unique_ptr<Transfer>> spare_;
  std::vector<std::pair<Sender*, Header>> owed_;  // answers to aborts
  uint32_t commands_ = 0;
  bool keeps_order_ = false;             // some live one is ordered, or has come before its turn
  bool is_awaited_ = false;              // by a connection that has left
  std::optional<uint32_t> spared_from_;  // during its own abort: commands sent after it
};

}  // namespace storpool::iscsi
