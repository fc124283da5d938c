// One session, which has one connection: its login, then what each message is for.
//
// Always holds: it is over only when the device has nothing of it; pings are answered whatever the
// device does; who breaks the protocol loses his connection, and nobody else anything. Reactor
// thread only.
#pragma once

#include <cstdint>
#include <memory>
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

// What a server and its sessions use; all of it outlives them.
struct Surroundings {
  env::Reactor& reactor;
  BufferPool& pool;
  env::Entropy& entropy;
  env::LogSink& log;
  env::LogSink& refusals;  // for what anybody can cause
  TargetDirectory& targets;
  std::vector<Account> accounts = {};  // none: everybody is let in
};

// Where a connection has come in.
struct Portal {
  uint16_t group = 1;
  std::string told;  // in discovery (text_exchange.h)
};

class Session final : public env::StreamHandler, private PduReader::Sink {
 public:
  class Host {
   public:
    virtual ~Host() = default;
    // He has proved who he is, and waits for Begin or Refuse.
    virtual void OnProved(Session& session) = 0;
    // It may go, though not from within this call.
    virtual void OnOver(Session& session) = 0;
  };
  enum class State {
    kLogin,
    kProved,
    kServing,
    kLoggingOut,  // waits for the device
    kLeaving,     // waits for its last words to leave
    kClosed,      // waits for the device, or is over
  };

  Session(const Surroundings& around, Host& host, const Portal& portal,
          std::unique_ptr<env::Stream> stream);

  // `unit`: nullptr for discovery.
  void Begin(std::shared_ptr<scsi::Unit> unit, uint16_t handle);
  void Refuse(LoginStatus status, std::string why);
  // Tells him that it ends, and that he may come again at once.
  void Dismiss();
  void Close();

  State state() const { return state_; }
  const Login& login() const { return login_; }
  uint16_t handle() const { return handle_; }
  std::shared_ptr<scsi::Unit> unit() const { return tasks_ == nullptr ? nullptr : tasks_->unit(); }
  bool is_idle() const { return tasks_ == nullptr || tasks_->is_idle(); }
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
  void OnIdle();
  void OnTime();
  void SendLast(const Header& header);
  void Complain(const std::string& what);
  std::vector<std::string> Targets() const;

  const Surroundings& around_;
  Host& host_;
  const std::unique_ptr<env::Stream> stream_;
  const std::string machine_;
  State state_ = State::kLogin;
  PduReader reader_;
  Sender sender_;
  Login login_;
  Login::Answer held_;  // the last of the login, or that to a logout
  TextExchange texts_;
  std::unique_ptr<TaskSet> tasks_;
  uint16_t handle_ = 0;
  env::Timer timer_;
  int silences_ = 0;
};

}  // namespace storpool::iscsi
