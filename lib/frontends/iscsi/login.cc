#include "lib/frontends/iscsi/login.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"

namespace storpool::iscsi {
namespace {

enum Stage { kSecurity = 0, kOperational = 1, kFullFeature = 3 };
constexpr size_t kIscsiNameBytesMax = 223;
constexpr int kLoginRequestsMax = 32;

int StageOf(const Header& request) { return request.bytes[1] >> 2 & 3; }
int NextStageOf(const Header& request) { return request.bytes[1] & 3; }

bool MayGoOn(const Header& request) {
  const int next = NextStageOf(request);
  return !request.Has(kContinue) && next > StageOf(request) &&
         (next == kOperational || next == kFullFeature);
}

}  // namespace

Header Login::HeaderOfAnswer(uint8_t flags) const {
  Header header = Header::Of(Opcode::kLoginResponse, flags, request_.task_tag());
  StoreBig(&header.bytes[8], request_.lun());  // ISID and TSIH stand there.
  return header;
}

Login::Answer Login::Refuse(LoginStatus status, std::string why) const {
  Answer answer{.header = HeaderOfAnswer(0), .refusal = std::move(why)};
  StoreBig(&answer.header.bytes[36], static_cast<uint16_t>(status));
  return answer;
}

Login::Answer Login::Step(const Header& request, std::string_view text) {
  request_ = request;
  if (request.bytes[3] != 0)
    return Refuse(LoginStatus::kWrongVersion, "it requires a newer iSCSI version");
  if (requests_++ == 0) stage_ = StageOf(request);
  if (StageOf(request) != stage_ || stage_ > kOperational ||
      (request.Has(kFinal) && !MayGoOn(request))) {
    return Refuse(LoginStatus::kInitiatorError, "the stages of its login are out of order");
  }
  if (text_.size() + text.size() > kTextBytesMax || requests_ > kLoginRequestsMax) {
    return Refuse(LoginStatus::kInitiatorError, "its login is too long");
  }
  text_ += text;
  if (request.Has(kContinue)) return {HeaderOfAnswer(static_cast<uint8_t>(stage_ << 2))};
  absl::StatusOr<Keys> keys = ParseKeys(std::exchange(text_, {}));
  if (!keys.ok()) return Refuse(LoginStatus::kInitiatorError, std::string(keys.status().message()));
  return AnswerKeys(*std::move(keys));
}

LoginStatus Login::TakeNames(Keys& keys, std::string& answer) {
  const std::string initiator = TakeKey(keys, "InitiatorName").value_or("");
  const std::string target = TakeKey(keys, "TargetName").value_or("");
  const std::string type = TakeKey(keys, "SessionType").value_or("Normal");
  if (!name_.initiator.empty()) return LoginStatus::kGood;  // Some say them in each stage.
  if (std::max(initiator.size(), target.size()) > kIscsiNameBytesMax)
    return LoginStatus::kInitiatorError;
  if (initiator.empty()) return LoginStatus::kMissingKey;
  name_.initiator = absl::AsciiStrToLower(initiator);
  name_.isid = request_.lun() >> 16;
  if (type == "Discovery") return LoginStatus::kGood;
  if (type != "Normal") return LoginStatus::kWrongSessionType;
  name_.target = absl::AsciiStrToLower(target);
  AddKey(answer, "TargetPortalGroupTag", absl::StrCat(name_.portal_group));
  return target.empty() ? LoginStatus::kMissingKey : LoginStatus::kGood;
}

Login::Answer Login::AnswerKeys(Keys keys) {
  std::string text;
  if (const LoginStatus named = TakeNames(keys, text); named != LoginStatus::kGood) {
    return Refuse(named, "its InitiatorName, TargetName or SessionType is missing or wrong");
  }
  absl::StatusOr<std::vector<Account>> accounts = accounts_of_();
  if (!accounts.ok())
    return Refuse(LoginStatus::kNotAuthorized, std::string(accounts.status().message()));
  accounts_ = *std::move(accounts);
  if (stage_ == kSecurity) {
    const absl::Status proved = chap_.Step(keys, text);
    if (!proved.ok()) return Refuse(LoginStatus::kNotAuthenticated, std::string(proved.message()));
  } else if (!chap_.is_content()) {
    return Refuse(LoginStatus::kNotAuthenticated,
                  "it did not use CHAP: configure a user and a secret on it");
  }
  for (const auto& [key, offer] : keys) {
    const std::string result = Negotiate(key, offer, terms_);
    if (!result.empty()) AddKey(text, key, result);
  }
  if (text.size() > kLoginSegmentBytes)
    return Refuse(LoginStatus::kInitiatorError, "it offers too many keys");
  int flags = stage_ << 2;
  if (request_.Has(kFinal) && chap_.is_content()) {
    stage_ = NextStageOf(request_);
    flags |= kFinal | stage_;
  }
  return {.header = HeaderOfAnswer(static_cast<uint8_t>(flags)),
          .text = std::move(text),
          .is_last = stage_ == kFullFeature};
}

}  // namespace storpool::iscsi
