#include "lib/frontends/iscsi/session.h"

#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"

namespace storpool::iscsi {
namespace {

constexpr Duration kLoginTime = Duration::Seconds(15);
constexpr Duration kFormerSessionTime = Duration::Seconds(3);  // ESXi gives a login 5.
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

Session::Session(const Surroundings& around, Host& host, const Portal& portal,
                 std::unique_ptr<env::Stream> stream)
    : around_(around),
      host_(host),
      stream_(std::move(stream)),
      machine_(stream_->peer_address().substr(0, stream_->peer_address().rfind(':'))),
      reader_(*this, kLoginSegmentBytes),
      sender_(*stream_),
      login_(around.accounts, around.entropy, portal.group),
      texts_(
          sender_, [this] { return Targets(); }, portal.told),
      timer_(around.reactor, [this] { OnTime(); }) {
  timer_.StartIn(kLoginTime);
}

std::string Session::Who() const {
  const std::string& initiator = login_.name().initiator;
  return initiator.empty() ? machine_ : absl::StrCat(absl::CHexEscape(initiator), " at ", machine_);
}

std::vector<std::string> Session::Targets() const {
  return tasks_ == nullptr ? around_.targets.ListTargets() : std::vector{login_.name().target};
}

void Session::Complain(const std::string& what) {
  around_.refusals.Log(env::LogLevel::kWarning, "iscsi", absl::StrCat(Who(), " ", what));
}

void Session::OnBytes(std::span<const uint8_t> bytes) {
  if (state_ <= State::kServing) OnRead(reader_.OnBytes(bytes));
}

std::span<uint8_t> Session::DirectTarget() {
  return state_ == State::kServing ? reader_.DirectTarget() : std::span<uint8_t>();
}

void Session::OnFilled(size_t size_bytes) { OnRead(reader_.OnFilled(size_bytes)); }

void Session::OnRead(const absl::Status& status) {
  silences_ = 0;
  if (state_ > State::kServing) return;
  if (!status.ok()) {
    Complain(absl::StrCat("is cut off: ", status.message()));
    return Close();
  }
  if (stream_->unsent_bytes() > kUnsentBytesMax) stream_->PauseReading();
}

void Session::OnDrained() { state_ == State::kLeaving ? Close() : stream_->ResumeReading(); }

absl::StatusOr<Buffer> Session::PlaceFor(const Header& header) {
  const bool is_for_task =
      header.opcode() == Opcode::kCommand || header.opcode() == Opcode::kDataOut;
  if (is_for_task && tasks_ != nullptr) return tasks_->PlaceFor(header);
  return around_.pool.Allocate(header.data_bytes());
}

absl::Status Session::OnPdu(const Header& header, Buffer place) {
  if (state_ == State::kServing) return Serve(header, std::move(place));
  if (state_ != State::kLogin || header.opcode() != Opcode::kLogin) {
    return absl::InvalidArgumentError("it is not logged in");
  }
  OnLogin(header, TextIn(header, place));
  return absl::OkStatus();
}

void Session::OnLogin(const Header& request, std::string_view text) {
  sender_.BeginAt(request.Get(Word::kCmdSn));
  held_ = login_.Step(request, text);
  if (!held_.refusal.empty()) {
    Complain("is refused: " + held_.refusal);
    return SendLast(held_.header);
  }
  if (!held_.is_last) return sender_.Send(held_.header, held_.text);
  state_ = State::kProved;
  timer_.StartIn(kFormerSessionTime);
  host_.OnProved(*this);
}

void Session::Begin(std::shared_ptr<scsi::Unit> unit, uint16_t handle) {
  state_ = State::kServing;
  handle_ = handle;
  StoreBig(&held_.header.bytes[14], handle);
  sender_.Send(held_.header, held_.text);
  const Terms& terms = login_.terms();
  sender_.Agree(terms.digests);
  reader_.Agree(terms.digests, kOwnSegmentBytes);
  timer_.StartIn(kSilenceTime);
  if (unit == nullptr) return;
  tasks_ = std::make_unique<TaskSet>(std::move(unit), login_.name().portal_group, sender_, terms,
                                     [this] { OnIdle(); });
  around_.log.Log(env::LogLevel::kInfo, "iscsi",
                  absl::StrCat(Who(), " has logged in to ", login_.name().target,
                               terms.digests.header ? ", with header digests" : "",
                               terms.digests.data ? ", with data digests" : ""));
}

void Session::Refuse(LoginStatus status, std::string why) {
  held_ = login_.Refuse(status, std::move(why));
  Complain("is refused: " + held_.refusal);
  SendLast(held_.header);
}

absl::Status Session::Serve(const Header& header, Buffer place) {
  const Opcode opcode = header.opcode();
  const bool is_numbered =
      opcode <= Opcode::kLogout && opcode != Opcode::kDataOut && !header.is_immediate();
  if (is_numbered && !sender_.Admit(header.Get(Word::kCmdSn))) return absl::OkStatus();
  const uint32_t segment_bytes = login_.terms().segment_bytes;
  if (tasks_ != nullptr) {
    if (opcode == Opcode::kCommand) return tasks_->OnCommand(header, std::move(place));
    if (opcode == Opcode::kDataOut) return tasks_->OnDataOut(header);
    if (opcode == Opcode::kManagement) return tasks_->OnManagement(header);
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

void Session::OnLogout(const Header& request) {
  enum Reason { kOfSession = 0, kOfConnection = 1 };
  enum Refusal : uint8_t { kNoSuchConnection = 1, kNoRecovery = 2 };
  const int reason = request.bytes[1] & 0x7f;
  held_ = {Header::Of(Opcode::kLogoutResponse, kFinal, request.task_tag())};
  const bool is_this = LoadBig<uint16_t>(&request.bytes[20]) == login_.connection_id();
  if (reason != kOfSession && (reason != kOfConnection || !is_this)) {
    held_.header.bytes[2] = reason == kOfConnection ? kNoSuchConnection : kNoRecovery;
    return sender_.Send(held_.header);
  }
  state_ = State::kLoggingOut;
  timer_.Stop();
  if (tasks_ != nullptr) tasks_->Leave();
  if (is_idle()) OnIdle();
}

void Session::OnIdle() {
  if (state_ == State::kLoggingOut) SendLast(held_.header);
  if (state_ == State::kClosed) host_.OnOver(*this);
}

void Session::OnTime() {
  if (state_ == State::kProved) {
    return Refuse(LoginStatus::kUnavailable,
                  "writes of its former session are still under way; it may come again");
  }
  if (state_ == State::kServing && ++silences_ < 3) {
    if (silences_ == 2)
      sender_.Send(Header::Of(Opcode::kNopIn, kFinal, kNoTag).Set(Word::kTransferTag, 0));
    return timer_.StartIn(kSilenceTime);
  }
  if (state_ != State::kLeaving) {
    Complain(state_ == State::kLogin ? "is cut off: it has not logged in"
                                     : "is cut off: it is silent");
  }
  Close();
}

void Session::SendLast(const Header& header) {
  state_ = State::kLeaving;
  if (tasks_ != nullptr) tasks_->Leave();
  sender_.Send(header);
  timer_.StartIn(kLeavingTime);
}

void Session::Dismiss() {
  constexpr uint8_t kDropsAllConnections = 3;
  if (state_ != State::kServing) return Close();
  Header message = Header::Of(Opcode::kAsync, kFinal, kNoTag);
  message.bytes[36] = kDropsAllConnections;
  SendLast(message);
}

void Session::Close() {
  if (std::exchange(state_, State::kClosed) == State::kClosed) return;
  timer_.Stop();
  stream_->Close();
  if (tasks_ != nullptr) tasks_->Leave();
  if (is_idle()) host_.OnOver(*this);
}

}  // namespace storpool::iscsi
