// One connection of a session: its login, then what each message is for.
//
// Always holds: it is over only when the device has nothing of it; pings are answered whatever the
// device does; a protocol error ends only the session that made it. Reactor
// thread only.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lib/env/log_sink.h"
#include "lib/env/reactor.h"
#include "lib/frontends/iscsi/login.h"
#include "lib/frontends/iscsi/pdu_reader.h"
#include "lib/frontends/iscsi/target_directory.h"
#include "lib/frontends/iscsi/task_set.h"
#include "lib/frontends/iscsi/text_exchange.h"

namespace storpool::iscsi {

// What a server and its connections use; all of it outlives them.
struct Surroundings {
  env::Reactor& reactor;
  BufferPool& pool;
  env::Entropy& entropy;
  env::LogSink& log;
  env::LogSink& refusals;  // for what anybody can cause
  TargetDirectory& targets;
};

class Connection final : public env::StreamHandler, private PduReader::Sink {
 public:
  class Host : public TaskSet::Host {
   public:
    // The initiator has authenticated, and waits for Begin, Join, SendOn or Refuse.
    virtual void OnProved(Connection& connection) = 0;
    // It may be over, and go, though not from within this call.
    virtual void OnLeft() = 0;
    // The other ones that serve its session.
    virtual std::vector<Connection*> SiblingsOf(const Connection& connection) = 0;
  };
  enum class State {
    kLogin,
    kProved,
    kServing,
    kLoggingOut,  // waits for the device
    kLeaving,     // waits for its last words to leave
    kClosed,      // waits for the device, or is over
  };

  Connection(const Surroundings& around, Host& host, Portal portal,
             std::unique_ptr<env::Stream> stream);

  // `unit`: nullptr for discovery.
  void Begin(std::shared_ptr<scsi::Unit> unit, uint16_t handle);
  void Join(const Connection& sibling);
  void SendOn(const std::string& address);
  void Refuse(LoginStatus status, std::string why);
  // Tells the initiator that the connection ends, and that it may reconnect at once.
  void Dismiss();
  // At error recovery level 0 its session ends with it.
  void Close();
  // Answers a logout, if the device lets it by now.
  void GoOn();

  State state() const { return state_; }
  const Login& login() const { return login_; }
  uint16_t handle() const { return handle_; }
  // nullptr: it is for discovery, or has not begun.
  const TaskSet* tasks() const { return tasks_.get(); }
  const scsi::Unit* unit() const { return tasks_ == nullptr ? nullptr : tasks_->unit().get(); }
  bool takes_sibling() const {
    return tasks_ != nullptr && tasks_->connections() < sender_.terms().connections;
  }
  Visitor visitor() const { return {login_.name().initiator, machine_, portal_}; }
  int64_t since_seconds() const { return since_seconds_; }  // since 1970
  bool is_idle() const { return tasks_ == nullptr || tasks_->is_quiet(); }
  bool is_over() const { return state_ == State::kClosed && is_idle(); }
  const std::string& machine() const { return machine_; }
  // "iqn.2026-01.example:host1 at 10.0.0.7".
  std::string Who() const;

  void OnBytes(std::span<const uint8_t> bytes) override;
  std::span<uint8_t> DirectTarget() override;
  void OnFilled(size_t size_bytes) override;
  void OnDrained() override;
  void OnClosed(const absl::Status&) override { Close(); }

 private:
  absl::StatusOr<Buffer> PlaceFor(const Header& header) override;
  absl::Status OnPdu(const Header& header, Buffer place) override;
  void OnRead(const absl::Status& status);
  void OnLogin(const Header& request, std::string_view text);
  absl::Status Serve(const Header& header, Buffer place);
  void OnLogout(const Header& request);
  void BeginToServe(uint16_t handle, const Terms& terms);
  void CloseAlone();
  void CloseSiblings();
  void OnTime();
  void SendLast(const Header& header, std::string_view text = {});
  void Complain(const std::string& what);
  std::vector<ListedTarget> Targets() const;

  const Surroundings& around_;
  Host& host_;
  const std::unique_ptr<env::Stream> stream_;
  const std::string machine_;
  const Portal portal_;
  const int64_t since_seconds_;
  State state_ = State::kLogin;
  PduReader reader_;
  Sender sender_;
  Login login_;
  Login::Answer held_;  // the last of the login
  TextExchange texts_;
  std::shared_ptr<TaskSet> tasks_;
  std::optional<Header> logout_;  // the answer to one, while it waits for the device
  uint16_t handle_ = 0;
  env::Timer timer_;
  int silences_ = 0;
};

}  // namespace storpool::iscsi
