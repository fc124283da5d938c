#include "lib/frontends/iscsi/connection.h"

#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"

namespace storpool::iscsi {
namespace {

constexpr Duration kLoginTime = Duration::Seconds(15);
constexpr Duration kReadyTime = Duration::Seconds(3);  // ESXi gives a login 5.
constexpr Duration kLeavingTime = Duration::Seconds(1);
// A whole one of these without a word earns a ping, a second one the end. Small initiators die of
// pings, so they are rare.
constexpr Duration kSilenceTime = Duration::Seconds(15);
constexpr size_t kUnsentBytesMax = 8 << 20;
constexpr uint8_t kProtocolError = 0x04, kUnknownOpcode = 0x05;

std::string_view TextIn(const Header& header, const Buffer& place) {
  return {reinterpret_cast<const char*>(place.data()), header.data_bytes()};
}

}  // namespace

Connection::Connection(const Surroundings& around, Host& host, Portal portal,
                       std::unique_ptr<env::Stream> stream)
    : around_(around),
      host_(host),
      stream_(std::move(stream)),
      machine_(IpOf(stream_->peer_address())),
      portal_(std::move(portal)),
      since_seconds_(around.reactor.clock().WallSeconds()),
      reader_(*this, kLoginSegmentBytes),
      sender_(*stream_),
      login_([this] { return around_.targets.AccountsOf(visitor()); }, around.entropy,
             portal_.group),
      texts_(sender_, [this] { return Targets(); }),
      timer_(around.reactor, [this] { OnTime(); }) {
  timer_.StartIn(kLoginTime);
}

std::string Connection::Who() const {
  const std::string& initiator = login_.name().initiator;
  return initiator.empty() ? machine_ : absl::StrCat(absl::CHexEscape(initiator), " at ", machine_);
}

std::vector<ListedTarget> Connection::Targets() const {
  std::vector<ListedTarget> all = around_.targets.ListTargets(visitor());
  std::erase_if(all, [this](const ListedTarget& one) {
    return tasks_ != nullptr && one.name != login_.name().target;
  });
  return all;
}

void Connection::Complain(const std::string& what) {
  around_.refusals.Log(env::LogLevel::kWarning, "iscsi", absl::StrCat(Who(), " ", what));
}

void Connection::OnBytes(std::span<const uint8_t> bytes) {
  if (state_ <= State::kServing) OnRead(reader_.OnBytes(bytes));
}

std::span<uint8_t> Connection::DirectTarget() {
  return state_ == State::kServing ? reader_.DirectTarget() : std::span<uint8_t>();
}

void Connection::OnFilled(size_t size_bytes) { OnRead(reader_.OnFilled(size_bytes)); }

void Connection::OnRead(const absl::Status& status) {
  silences_ = 0;
  if (state_ > State::kServing) return;
  if (!status.ok()) {
    Complain(absl::StrCat("is disconnected: ", status.message()));
    return Close();
  }
  if (stream_->unsent_bytes() > kUnsentBytesMax) stream_->PauseReading();
}

void Connection::OnDrained() { state_ == State::kLeaving ? Close() : stream_->ResumeReading(); }

absl::StatusOr<Buffer> Connection::PlaceFor(const Header& header) {
  const bool is_for_task =
      header.opcode() == Opcode::kCommand || header.opcode() == Opcode::kDataOut;
  if (is_for_task && tasks_ != nullptr) return tasks_->PlaceFor(sender_, header);
  return around_.pool.Allocate(header.data_bytes());
}

absl::Status Connection::OnPdu(const Header& header, Buffer place) {
  if (state_ == State::kServing) {
    SP_RETURN_IF_ERROR(Serve(header, std::move(place)));
    if (tasks_ != nullptr) tasks_->StartInOrder();
    return absl::OkStatus();
  }
  if (state_ != State::kLogin || header.opcode() != Opcode::kLogin) {
    return absl::InvalidArgumentError("it is not logged in");
  }
  OnLogin(header, TextIn(header, place));
  return absl::OkStatus();
}

void Connection::OnLogin(const Header& request, std::string_view text) {
  sender_.window()->BeginAt(request.Get(Word::kCmdSn));
  held_ = login_.Step(request, text);
  if (!held_.refusal.empty()) {
    Complain("is refused: " + held_.refusal);
    return SendLast(held_.header);
  }
  if (!held_.is_last) {
    // Sent on before CHAP, if that can be: after it, libiscsi forgets to say its names again.
    const absl::StatusOr<Target> target =
        around_.targets.FindTarget(visitor(), login_.name().target);
    const bool is_elsewhere = target.ok() && !target->elsewhere.empty();
    return is_elsewhere ? SendOn(target->elsewhere) : sender_.Send(held_.header, held_.text);
  }
  state_ = State::kProved;
  timer_.StartIn(kReadyTime);
  host_.OnProved(*this);
}

void Connection::Begin(std::shared_ptr<scsi::Unit> unit, uint16_t handle) {
  if (unit != nullptr)
    tasks_ =
        std::make_shared<TaskSet>(around_.reactor, std::move(unit), login_.name(), host_, sender_);
  BeginToServe(handle, login_.terms());
}

void Connection::Join(const Connection& sibling) {
  sender_.Join(sibling.sender_);
  tasks_ = sibling.tasks_;
  tasks_->Join(sender_);
  Terms terms = sibling.sender_.terms();  // All but these are the session's.
  terms.digests = login_.terms().digests;
  terms.segment_bytes = login_.terms().segment_bytes;
  BeginToServe(sibling.handle_, terms);
}

// A temporary redirect: after losing the connection, the initiator asks here for the next portal.
void Connection::SendOn(const std::string& address) {
  held_ = login_.Refuse(LoginStatus::kMovedForNow, "");
  AddKey(held_.text, "TargetAddress", address);
  SendLast(held_.header, held_.text);
}

void Connection::BeginToServe(uint16_t handle, const Terms& terms) {
  state_ = State::kServing;
  handle_ = handle;
  StoreBig(&held_.header.bytes[14], handle);
  sender_.Send(held_.header, held_.text);
  sender_.Agree(terms);
  reader_.Agree(terms.digests, kOwnSegmentBytes);
  timer_.StartIn(kSilenceTime);
  if (tasks_ == nullptr) return;
  around_.log.Log(env::LogLevel::kInfo, "iscsi",
                  absl::StrCat(Who(), " has logged in to ", login_.name().target,
                               terms.digests.header ? ", with header digests" : "",
                               terms.digests.data ? ", with data digests" : ""));
}

void Connection::Refuse(LoginStatus status, std::string why) {
  held_ = login_.Refuse(status, std::move(why));
  Complain("is refused: " + held_.refusal);
  SendLast(held_.header);
}

absl::Status Connection::Serve(const Header& header, Buffer place) {
  const Opcode opcode = header.opcode();
  const bool is_numbered =
      opcode <= Opcode::kLogout && opcode != Opcode::kDataOut && !header.is_immediate();
  if (is_numbered) {
    const uint32_t number = header.Get(Word::kCmdSn);
    if (!sender_.window()->Admit(number)) return absl::OkStatus();
    // One connection keeps the order: a number that is left out never comes.
    if (tasks_ == nullptr || tasks_->connections() == 1) sender_.window()->SkipTo(number);
  }
  const uint32_t segment_bytes = login_.terms().segment_bytes;
  if (tasks_ != nullptr) {
    if (opcode == Opcode::kCommand) return tasks_->OnCommand(sender_, header, std::move(place));
    if (opcode == Opcode::kDataOut) return tasks_->OnDataOut(header);
    if (opcode == Opcode::kManagement) return tasks_->OnManagement(sender_, header);
  }
  if (opcode == Opcode::kText)
    return texts_.OnRequest(header, TextIn(header, place), segment_bytes);
  if (opcode == Opcode::kLogout) {
    OnLogout(header);
  } else if (opcode != Opcode::kNopOut) {
    sender_.Reject(header, opcode <= Opcode::kLogout ? kProtocolError : kUnknownOpcode);
  } else if (header.task_tag() != kNoTag) {
    sender_.Send(
        Header::Of(Opcode::kNopIn, kFinal, header.task_tag()).Set(Word::kTransferTag, kNoTag),
        TextIn(header, place).substr(0, segment_bytes));
  }
  return absl::OkStatus();
}

void Connection::OnLogout(const Header& request) {
  enum Reason { kOfSession = 0, kOfConnection = 1 };
  enum Refusal : uint8_t { kNoSuchConnection = 1, kNoRecovery = 2 };
  const int reason = request.bytes[1] & 0x7f;
  const auto is_meant = [&](const Connection& one) {
    return reason == kOfSession ||
           (reason == kOfConnection &&
            LoadBig<uint16_t>(&request.bytes[20]) == one.login_.connection_id());
  };
  Header answer = Header::Of(Opcode::kLogoutResponse, kFinal, request.task_tag());
  uint8_t& refusal = answer.bytes[2];
  refusal = reason == kOfConnection ? kNoSuchConnection : kNoRecovery;
  for (Connection* sibling : host_.SiblingsOf(*this)) {
    if (!is_meant(*sibling)) continue;
    sibling->CloseAlone();
    refusal = 0;
  }
  if (is_meant(*this)) {
    refusal = 0;
    state_ = State::kLoggingOut;
    timer_.Stop();
    if (tasks_ != nullptr) tasks_->Leave(sender_);
  }
  if (refusal != 0) return sender_.Send(answer);
  logout_ = answer;
  GoOn();
}

void Connection::GoOn() {
  if (!logout_ || !is_idle()) return;
  const Header answer = *logout_;
  logout_.reset();
  if (state_ == State::kServing) sender_.Send(answer);
  if (state_ == State::kLoggingOut) SendLast(answer);
}

void Connection::OnTime() {
  if (state_ == State::kProved) {
    return Refuse(
        LoginStatus::kUnavailable,
        "its target is not ready, or its previous session has writes in flight; it may retry");
  }
  if (state_ == State::kServing && ++silences_ < 3) {
    if (silences_ == 2)
      sender_.Send(Header::Of(Opcode::kNopIn, kFinal, kNoTag).Set(Word::kTransferTag, 0));
    return timer_.StartIn(kSilenceTime);
  }
  if (state_ != State::kLeaving) {
    Complain(state_ == State::kLogin ? "is disconnected: it has not logged in"
                                     : "is disconnected: it stopped responding");
  }
  Close();
}

void Connection::SendLast(const Header& header, std::string_view text) {
  state_ = State::kLeaving;
  if (tasks_ != nullptr) tasks_->Leave(sender_);
  sender_.Send(header, text);
  timer_.StartIn(kLeavingTime);
}

void Connection::Dismiss() {
  constexpr uint8_t kDropsAllConnections = 3;
  if (state_ == State::kLeaving) return;
  if (state_ != State::kServing) return Close();
  CloseSiblings();
  Header message = Header::Of(Opcode::kAsync, kFinal, kNoTag);
  message.bytes[36] = kDropsAllConnections;
  SendLast(message);
}

void Connection::Close() {
  if (state_ == State::kServing) CloseSiblings();
  CloseAlone();
}

void Connection::CloseSiblings() {
  for (Connection* sibling : host_.SiblingsOf(*this)) sibling->CloseAlone();
}

void Connection::CloseAlone() {
  if (std::exchange(state_, State::kClosed) == State::kClosed) return;
  timer_.Stop();
  stream_->Close();
  if (tasks_ != nullptr) tasks_->Leave(sender_);
  host_.OnLeft();
}

}  // namespace storpool::iscsi
