#include "lib/api/repeats.h"

#include <string_view>
#include <utility>

#include "absl/strings/escaping.h"
#include "lib/base/digest.h"
#include "lib/metadata/state/errors.h"
#include "storpool/v1/metadata.pb.h"

namespace storpool::api {
namespace {

constexpr size_t kAnswersBytesMax = 4 << 20;
constexpr size_t kBytesBesideAnswer = 256;

std::string DigestOfText(std::string_view text) {
  Sha256 digest;
  digest.Add(text);
  return std::string(AsText(digest.Finish()));
}

std::string DigestOfRequest(const google::protobuf::Message& request) {
  return DigestOfText(request.GetDescriptor()->name() + request.SerializeAsString());
}

}  // namespace

std::string FingerprintOf(const std::string& id, const google::protobuf::Message& request) {
  return DigestOfText(DigestOfRequest(request) + id);
}

metadata::RequestKey RequestKeyOf(const metadata::Caller& caller) {
  metadata::RequestKey key;
  key.set_id(absl::BytesToHexString(DigestOfText(caller.request_id()).substr(0, 16)));
  key.set_project(caller.project());
  return key;
}

void NameRequest(const metadata::Caller& caller, metadata::Command& command) {
  command.set_project(caller.project());
  if (!caller.request_id().empty()) *command.mutable_request() = RequestKeyOf(caller);
}

void NameRequest(const std::string& id, const google::protobuf::Message& request,
                 const metadata::Caller& caller, metadata::Command& command) {
  NameRequest(caller, command);
  if (id.empty()) return;
  command.mutable_request()->set_project(caller.project());
  command.mutable_request()->set_id(id);
  command.mutable_request()->set_digest(DigestOfRequest(request));
}

void Attempts::Run(const std::string& fingerprint, Attempt attempt) {
  if (const auto known = answers_.find(fingerprint); known != answers_.end()) {
    attempt.answer->ParseFromString(known->second);
    return attempt.ended(absl::OkStatus());
  }
  if (const auto [it, is_first] = running_.try_emplace(fingerprint); !is_first) {
    std::optional<Attempt> replaced = std::exchange(it->second, std::move(attempt));
    if (replaced) replaced->ended(metadata::BusyForNow("this request was sent again meanwhile"));
    return;
  }
  attempt.run([this, fingerprint, answer = attempt.answer,
               ended = std::move(attempt.ended)](absl::Status status) mutable {
    if (status.ok()) Remember(fingerprint, answer->SerializeAsString());
    std::optional<Attempt> next = std::move(running_.extract(fingerprint).mapped());
    if (next) Run(fingerprint, *std::move(next));
    ended(std::move(status));
  });
}

void Attempts::Remember(const std::string& fingerprint, std::string answer) {
  answers_bytes_ += answer.size() + kBytesBesideAnswer;
  answers_[fingerprint] = std::move(answer);
  by_age_.push_back(fingerprint);
  for (; answers_bytes_ > kAnswersBytesMax; by_age_.pop_front()) {
    answers_bytes_ -= answers_.extract(by_age_.front()).mapped().size() + kBytesBesideAnswer;
  }
}

}  // namespace storpool::api
