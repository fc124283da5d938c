#include "lib/api/audit.h"

#include <algorithm>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/time/civil_time.h"
#include "lib/api/admin_methods.h"
#include "lib/metadata/state/errors.h"
#include "storpool/v1/metadata.pb.h"

namespace storpool::api {
namespace {

constexpr size_t kAuditFieldBytesMax = 16384;

// ,"name":"value". Bytes that are no printable ASCII stand as \xNN, whatever they were meant to be.
std::string AuditField(const char* name, std::string_view value) {
  std::string field = absl::StrCat(",\"", name, "\":\"");
  field.reserve(field.size() + std::min(value.size(), kAuditFieldBytesMax) + 16);
  for (const char c : value.substr(0, kAuditFieldBytesMax)) {
    if (c < ' ' || c > '~') {
      absl::StrAppend(&field, "\\\\x", absl::BytesToHexString({&c, 1}));
      continue;
    }
    if (c == '"' || c == '\\') field += '\\';
    field += c;
  }
  field += value.size() > kAuditFieldBytesMax ? "...\"" : "\"";
  return field;
}

std::string WithoutSecrets(const google::protobuf::Message& request) {
  const auto* change = dynamic_cast<const IscsiChangeRequest*>(&request);
  if (change == nullptr) return request.ShortDebugString();
  IscsiChangeRequest shown = *change;
  for (IscsiCommand& one : *shown.mutable_commands()) {
    if (one.has_create_initiator()) HideSecrets(*one.mutable_create_initiator()->mutable_chap());
    if (one.has_set_chap()) HideSecrets(*one.mutable_set_chap()->mutable_chap());
  }
  return shown.ShortDebugString();
}

}  // namespace

std::string Audit::Asked(const std::string& who, const metadata::Visitor& visitor,
                         const google::protobuf::Message& request, const std::string& id) {
  std::string asked =
      absl::StrCat(AuditField("who", who), AuditField("from", visitor.from()),
                   AuditField("says", visitor.says()), AuditField("command", CommandOf(request)),
                   AuditField("request", WithoutSecrets(request)));
  if (!id.empty()) asked += AuditField("id", id);
  Say(asked, "asked", "");
  return asked;
}

void Audit::Ended(const std::string& asked, const absl::Status& outcome) {
  Say(asked, outcome.ok() ? "done" : metadata::ErrorName(outcome), std::string(outcome.message()));
}

void Audit::Say(const std::string& asked, std::string_view result, std::string_view error) {
  const int64_t now_s = clock_.WallSeconds();
  if (time_.empty() || now_s != time_s_)
    time_ = absl::FormatCivilTime(absl::CivilSecond(1970) + now_s);
  time_s_ = now_s;
  write_(absl::StrCat(R"({"time":")", time_, "Z\"", AuditField("result", result), asked,
                      error.empty() ? "" : AuditField("error", error), "}\n"));
}

}  // namespace storpool::api
