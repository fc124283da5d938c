#include "lib/rpc/admin_client.h"

#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>

#include <algorithm>
#include <thread>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "lib/api/admin_methods.h"
#include "lib/base/check.h"
#include "lib/base/reasons.h"
#include "lib/control/leader_search.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/model/cluster_level.h"
#include "lib/remedy/refusal.h"
#include "lib/rpc/admin_call.h"
#include "lib/rpc/api_error.h"
#include "lib/rpc/channel.h"
#include "lib/rpc/headers.h"
#include "lib/rpc/request_level.h"

namespace storpool::rpc {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr milliseconds kBetweenRounds{100};
constexpr milliseconds kBetweenResendsMax{1000};  // Each resend is audited.
constexpr Duration kConnectLimitMin = Duration::Millis(100);
// For how long a caller without a deadline resends: longer than a failover takes.
constexpr std::chrono::seconds kResendTime{20};
// A new leader refuses some commands until nodes and clients have reported to it.
constexpr std::chrono::seconds kSettleTime{5};
// For each other daemon, after an answer without a quorum. Most of them are down then.
constexpr Duration kOtherLeaderConnectLimit = Duration::Millis(500);
constexpr std::chrono::seconds kOtherLeaderTime{2};

std::string NewRequestId() {
  env::PosixEntropy entropy;
  return absl::StrCat(absl::Hex(entropy.Next()), "-", absl::Hex(entropy.Next()));
}

CallOutcome OutcomeOfCall(const grpc::Status& status, const grpc::ClientContext& context) {
  CallOutcome outcome = {static_cast<absl::StatusCode>(status.error_code())};
  if (!status.ok()) outcome.error = ErrorOf(status);
  outcome.was_sent = true;
  outcome.is_from_metadata = !status.error_details().empty();
  outcome.is_answer = outcome.is_from_metadata
                          ? !outcome.error.unanswered()
                          : outcome.code != absl::StatusCode::kUnavailable &&
                                outcome.code != absl::StatusCode::kDeadlineExceeded;
  outcome.cluster = HeaderOf(context.GetServerTrailingMetadata(), kClusterHeader);
  outcome.cluster_file = HeaderOf(context.GetServerTrailingMetadata(), kClusterFileHeader);
  return outcome;
}

// The daemon may well be running: it closes all connections when a secret is retired.
bool WasCutOff(const CallOutcome& outcome) {
  return outcome.was_sent && !outcome.is_from_metadata &&
         outcome.code == absl::StatusCode::kUnavailable;
}

// Of the failures at several addresses, the one that tells most is reported.
int RankOf(const CallOutcome& failure) {
  const bool has_wrong_certificate = failure.code == absl::StatusCode::kUnauthenticated;
  return (failure.may_be_done ? 4 : 0) + (has_wrong_certificate ? 2 : 0) + failure.is_from_metadata;
}

// The answer to a resent change. A refusal may be the effect of the first attempt, unless it came
// after the search for the request's ID.
CallOutcome AfterLostReply(CallOutcome answer, bool is_recorded) {
  using enum absl::StatusCode;
  const bool is_about_state = answer.code == kNotFound || answer.code == kAlreadyExists ||
                              answer.code == kInvalidArgument || answer.code == kFailedPrecondition;
  if (answer.ok() || (is_recorded && is_about_state)) return answer;
  answer.may_be_done = true;
  answer.error.set_transient(false);  // A new request could make the change twice.
  absl::StrAppend(answer.error.mutable_descr(),
                  "; the reply to an earlier attempt was lost: check whether it took effect before "
                  "you retry");
  return answer;
}

AdminClient::Options LibraryOptions(const std::vector<std::string>& configured, const Key& key) {
  AdminClient::Options options = {AdminClient::ConnectWith(key), {Duration::Millis(300)}};
  while (options.connect_limits.back() < Duration::Seconds(20)) {
    options.connect_limits.push_back(
        std::min(options.connect_limits.back() * 2, Duration::Seconds(20)));
  }
  // With no other address to try, giving up early only repeats the handshake on a busy host.
  options.connect_limit_of_only = options.connect_limits.back();
  options.learn = [configured](const std::string&, const std::string& all) {
    return control::MergeAddresses(absl::StrSplit(all, ' '), configured);
  };
  return options;
}

}  // namespace

Deadline DeadlineIn(int64_t timeout_ms) {
  const Deadline now = std::chrono::steady_clock::now();
  const auto left = std::chrono::duration_cast<milliseconds>(Deadline::max() - now).count();
  if (timeout_ms < 0 || timeout_ms >= left) return Deadline::max();
  return now + milliseconds(timeout_ms);
}

Duration LeftUntil(Deadline deadline) {
  if (deadline == Deadline::max()) return Duration::Millis(-1);
  const auto left = deadline - std::chrono::steady_clock::now();
  return Duration::Nanos(std::max<int64_t>(0, std::chrono::nanoseconds(left).count()));
}

AdminClient::AdminClient(std::vector<std::string> metadata, Options options)
    : options_(std::move(options)), addresses_(std::move(metadata)) {}

AdminClient::AdminClient(const std::vector<std::string>& metadata, const Key& key)
    : AdminClient(metadata, LibraryOptions(metadata, key)) {}

AdminClient::Connect AdminClient::ConnectWith(Key key) {
  return [key = std::move(key)](const std::string& address, Duration limit) {
    auto channel = Dial(address, limit, key);
    if (channel.ok() && !IsConnected(**channel, limit))
      channel = absl::UnavailableError("no connection");
    return channel;
  };
}

void AdminClient::Pause(milliseconds time) { std::this_thread::sleep_for(time); }

std::vector<std::string> AdminClient::addresses() const {
  const std::lock_guard lock(mutex_);
  return addresses_;
}

CallOutcome AdminClient::Send(const Message& request, Message& answer, TimeLimit limit) {
  const api::AdminMethod method = api::MethodOf(request);
  if (method.is_query()) return Query(request, answer, limit);
  std::unique_ptr<Message> with_id;
  Sending sending = {[&](grpc::Channel& channel, grpc::ClientContext& context) {
    answer.Clear();
    return CallAdmin(channel, context, with_id != nullptr ? *with_id : request, answer);
  }};
  if (CallOutcome known = CheckKnowsFields(request, limit); !known.ok()) return known;
  const auto* field = request.GetDescriptor()->FindFieldByName("request_id");
  const uint32_t wanted = field != nullptr ? model::kRequestIdFieldLevel : model::kRequestIdsLevel;
  uint32_t level = level_;
  const bool needs_id = method.resend == api::AdminMethod::Resend::kWithId;
  if (needs_id) {
    // A refusal is left to the change itself, whose error says more.
    if (CallOutcome asked = LearnLevel(wanted, limit, level); !asked.is_answer) return asked;
  }
  sending.is_change = true;
  sending.is_recorded = needs_id && level >= wanted;
  sending.may_resend = sending.is_recorded || method.resend == api::AdminMethod::Resend::kAlways;
  if (!needs_id || level >= model::kRequestIdsLevel) {
    sending.request_id = NewRequestId();
  } else if (level >= wanted && !request.GetReflection()->HasField(request, field)) {
    with_id.reset(request.New());
    with_id->CopyFrom(request);
    with_id->GetReflection()->SetString(with_id.get(), field, NewRequestId());
  }
  return Deliver(sending, limit);
}

// A leader without a quorum answers too, which is right only if no other daemon leads.
CallOutcome AdminClient::Query(const Message& request, Message& answer, TimeLimit limit) {
  bool is_confirmed = true;
  Message* into = &answer;
  const Sending sending = {[&](grpc::Channel& channel, grpc::ClientContext& context) {
    into->Clear();
    grpc::Status status = CallAdmin(channel, context, request, *into);
    is_confirmed = HeaderOf(context.GetServerTrailingMetadata(), kUnconfirmedHeader).empty();
    return status;
  }};
  CallOutcome first = Deliver(sending, limit);
  if (!first.is_answer || is_confirmed) return first;
  const std::unique_ptr<Message> other(answer.New());
  into = other.get();
  for (const std::string& address : addresses()) {
    if (address == first.address) continue;
    const Deadline end =
        std::min(limit.deadline.value_or(Deadline::max()), steady_clock::now() + kOtherLeaderTime);
    CallOutcome outcome = TryAt(address, sending, kOtherLeaderConnectLimit, {end});
    if (!(outcome.ok() || outcome.code == absl::StatusCode::kNotFound) || !is_confirmed) continue;
    answer.CopyFrom(*other);
    return outcome;
  }
  return first;
}

CallOutcome AdminClient::SendBackup(const OnPiece& on_piece, TimeLimit limit) {
  const auto read = [&on_piece](grpc::Channel& channel, grpc::ClientContext& context) {
    bool has_begun = false;
    grpc::Status status = ReadBackup(channel, context, [&](const std::string& piece) {
      has_begun = true;
      return on_piece(piece);
    });
    if (status.ok() || !has_begun) return status;
    // Another daemon would begin again with the first piece.
    return grpc::Status(grpc::StatusCode::ABORTED,
                        "the backup was interrupted (" + status.error_message() + "); try again");
  };
  return Deliver({read}, limit);
}

CallOutcome AdminClient::LearnLevel(uint32_t wanted, TimeLimit limit, uint32_t& level) {
  CallOutcome outcome = {.is_answer = true};
  if (level_ < wanted) {
    ClusterLevelAnswer answer;
    outcome = Send(ClusterLevelRequest(), answer, limit);
    if (outcome.code == absl::StatusCode::kUnimplemented) outcome = {.is_answer = true};  // 87384fa
    if (outcome.ok()) level_ = std::max(answer.level(), model::kClusterLevelMin);
    if (outcome.ok()) level_max_ = std::max(answer.level_max(), model::kClusterLevelMin);
  }
  level = level_;
  return outcome;
}

CallOutcome AdminClient::CheckKnowsFields(const Message& request, TimeLimit limit) {
  const NeededLevel needed = LevelNeededBy(request);
  uint32_t level = 0;
  CallOutcome outcome = LearnLevel(needed.level, limit, level);
  if (!outcome.ok() || std::max<uint32_t>(level, level_max_) >= needed.level) return outcome;
  outcome.code = absl::StatusCode::kFailedPrecondition;
  outcome.is_from_metadata = true;
  outcome.error.set_name("busy");
  outcome.error.set_descr(absl::StrCat(std::string(needed.option), " needs feature level ",
                                       needed.level,
                                       ": upgrade the cluster, then run 'metadata level raise'"));
  return outcome;
}

// What the attempts of one call have shown, and for how long to go on.
struct AdminClient::Progress {
  const Sending& sending;
  TimeLimit limit;
  const Deadline began = steady_clock::now();
  std::optional<Deadline> give_up = limit.deadline;  // none: only slow addresses are tried again
  bool is_patient = limit.deadline.has_value();
  bool has_lost_reply = false;
  std::optional<Deadline> settled = std::nullopt;
  CallOutcome result = {};

  // Returns whether the call is over. `tried` is when the attempt began.
  bool Add(CallOutcome outcome, Deadline tried) {
    const Deadline now = steady_clock::now();
    if (outcome.is_answer) {
      result = has_lost_reply ? AfterLostReply(outcome, sending.is_recorded) : outcome;
      if (!has_lost_reply || !outcome.error.transient()) return true;
      if (!settled) settled = tried + kSettleTime;
      return now > *settled;
    }
    const bool has_timed_out = outcome.code == absl::StatusCode::kDeadlineExceeded;
    if (has_timed_out && has_lost_reply && result.is_from_metadata) return true;
    const bool is_over = has_timed_out || (outcome.may_be_done && !sending.may_resend);
    if (!is_over && outcome.may_be_done) NoteLostReply(/*was_long=*/now - tried > kSettleTime);
    if (is_over || RankOf(outcome) >= RankOf(result)) result = std::move(outcome);
    return is_over;
  }

  void NoteLostReply(bool was_long) {
    if ((std::exchange(has_lost_reply, true) && !was_long) || is_patient) return;
    if (limit.answer != Duration()) limit.deadline = began + milliseconds(limit.answer.millis());
    give_up = std::min(steady_clock::now() + kResendTime, limit.deadline.value_or(Deadline::max()));
  }
};

CallOutcome AdminClient::Deliver(const Sending& sending, TimeLimit limit) {
  Progress progress = {sending, limit};
  std::vector<std::string> round = addresses();
  const bool has_one_address = round.size() == 1;
  const std::vector<Duration> connect_limits =
      has_one_address && options_.connect_limit_of_only != Duration()
          ? std::vector{options_.connect_limit_of_only}
          : options_.connect_limits;
  milliseconds pause = kBetweenRounds;
  for (size_t step = 0;; ++step) {
    const Duration connect_limit = connect_limits[std::min(step, connect_limits.size() - 1)];
    bool has_reached_daemon = false;
    for (const std::string& address : std::exchange(round, {})) {
      const Deadline tried = steady_clock::now();
      CallOutcome outcome = TryAt(address, sending, connect_limit, progress.limit);
      if (has_one_address && !sending.is_change && WasCutOff(outcome))
        outcome = TryAt(address, sending, connect_limit, progress.limit);
      const bool had_lost_reply = progress.has_lost_reply;
      if (progress.Add(outcome, tried)) return progress.result;
      if (progress.has_lost_reply != had_lost_reply && options_.on_resend)
        options_.on_resend(outcome);
      has_reached_daemon = has_reached_daemon || outcome.is_from_metadata;
      const bool is_slow = steady_clock::now() - tried > milliseconds(connect_limit.millis() / 2);
      if (is_slow && !outcome.was_sent) round.push_back(address);
    }
    if (!progress.give_up) {
      // A daemon without a leader says more than the silent ones will.
      const bool is_last =
          step + 1 == connect_limits.size() || (progress.result.is_from_metadata && step > 0);
      if (round.empty() || is_last) return progress.result;
      continue;
    }
    const Deadline next = steady_clock::now() + pause;
    std::this_thread::sleep_until(std::min(next, *progress.give_up));
    if (next >= *progress.give_up) return progress.result;
    if (progress.has_lost_reply) pause = std::min(pause * 2, kBetweenResendsMax);
    // A dead host must not delay the question to the next leader.
    if (progress.has_lost_reply && has_reached_daemon) step = 0;
    round = addresses();
  }
}

CallOutcome AdminClient::TryAt(const std::string& address, const Sending& sending,
                               Duration connect_limit, TimeLimit limit) {
  const bool has_end = limit.deadline && *limit.deadline != Deadline::max();
  if (has_end)
    connect_limit = std::clamp(LeftUntil(*limit.deadline), kConnectLimitMin, connect_limit);
  const auto channel = options_.connect(address, connect_limit);
  if (!channel.ok()) {
    const bool is_untrusted = absl::IsUnauthenticated(channel.status());
    CallOutcome outcome = {is_untrusted ? channel.status().code() : absl::StatusCode::kUnavailable};
    outcome.error.set_descr(std::string(channel.status().message()));
    outcome.error.set_transient(!is_untrusted);
    outcome.address = address;
    return outcome;
  }
  grpc::ClientContext context;
  if (has_end || limit.answer != Duration()) {
    const Duration left = has_end ? LeftUntil(*limit.deadline) : limit.answer;
    context.set_deadline(std::chrono::system_clock::now() + std::chrono::nanoseconds(left.nanos()));
  }
  if (!sending.request_id.empty()) context.AddMetadata(kRequestIdHeader, sending.request_id);
  CallOutcome outcome = OutcomeOfCall(sending.send(**channel, context), context);
  outcome.address = address;
  // A daemon that knows no leader says that it did nothing.
  const bool was_refused = outcome.is_from_metadata && outcome.error.transient();
  outcome.may_be_done = sending.is_change && !outcome.is_answer && !was_refused;
  if (outcome.may_be_done) outcome.error.set_transient(false);
  const std::string all = HeaderOf(context.GetServerTrailingMetadata(), kAddressesHeader);
  const std::lock_guard lock(mutex_);
  if (!all.empty() && options_.learn) addresses_ = options_.learn(address, all);
  if (outcome.is_answer) {
    addresses_ = control::MergeAddresses({address}, addresses_);
  } else if (!outcome.is_from_metadata) {
    std::ranges::stable_partition(addresses_, [&](const auto& one) { return one != address; });
  }
  return outcome;
}

bool HasReason(const absl::Status& status, const std::string& reason) {
  return ErrorReason(status) == reason;
}

absl::Status AdminClient::InWords(const CallOutcome& outcome, const std::string& what) const {
  if (outcome.ok()) return absl::OkStatus();
  if (outcome.is_answer) {
    // "busy" travels as kUnavailable, which is for metadata that cannot be reached here.
    const bool is_busy = outcome.error.name() == "busy";
    const absl::Status status(is_busy ? absl::StatusCode::kFailedPrecondition : outcome.code,
                              outcome.error.descr());
    return remedy::WithRemedies(WithCause(outcome.error, status), outcome.error.remedies());
  }
  return absl::DeadlineExceededError(absl::StrCat(
      what, ": metadata at ",
      outcome.may_be_done ? outcome.address : absl::StrJoin(addresses(), ", "),
      " has not answered: ", outcome.error.descr(),
      outcome.may_be_done ? "; check whether the change was made before repeating it" : ""));
}

absl::Status AdminClient::Call(const Message& request, Message& answer, Deadline deadline,
                               const std::string& what) {
  return InWords(Send(request, answer, {deadline}),
                 what.empty() ? request.GetDescriptor()->name() : what);
}

absl::StatusOr<std::string> AdminClient::Backup(int64_t timeout_ms) {
  std::string backup;
  const auto append = [&backup](const std::string& piece) {
    backup += piece;
    return true;
  };
  SP_RETURN_IF_ERROR(InWords(SendBackup(append, {DeadlineIn(timeout_ms)}), "backing up metadata"));
  return backup;
}

absl::StatusOr<bool> AdminClient::HasLevel(uint32_t level, Deadline deadline) {
  uint32_t now = 0;
  SP_RETURN_IF_ERROR(InWords(LearnLevel(level, {deadline}, now), "reading the feature level"));
  return now >= level;
}

}  // namespace storpool::rpc
