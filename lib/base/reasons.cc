#include "lib/base/reasons.h"

#include <algorithm>
#include <utility>

#include "absl/strings/cord.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"

namespace storpool {
namespace {

// The reason, and then the kind and the name of each object: escaped, one on each line.
constexpr char kCauseUrl[] = "storpool.cause";

std::vector<std::string> FieldsOf(const absl::Status& status) {
  const std::string payload(status.GetPayload(kCauseUrl).value_or(absl::Cord()));
  std::vector<std::string> fields;
  for (const absl::string_view line : absl::StrSplit(payload, '\n')) {
    absl::CUnescape(line, &fields.emplace_back());
  }
  return fields;
}

absl::Status WithFields(absl::Status status, const std::vector<std::string>& fields) {
  std::string payload;
  for (const std::string& field : fields) absl::StrAppend(&payload, absl::CEscape(field), "\n");
  payload.pop_back();
  status.SetPayload(kCauseUrl, absl::Cord(payload));
  return status;
}

}  // namespace

absl::Status Because(std::string_view reason, absl::Status status) {
  std::vector<std::string> fields = FieldsOf(status);
  fields[0] = reason;
  return WithFields(std::move(status), fields);
}

absl::Status About(const NamedObject& object, absl::Status status) {
  if (std::ranges::count(ErrorObjects(status), object) > 0) return status;
  std::vector<std::string> fields = FieldsOf(status);
  fields.insert(fields.end(), {object.kind, object.name});
  return WithFields(std::move(status), fields);
}

absl::Status WithContext(absl::string_view context, const absl::Status& cause) {
  return WithPayloadsOf(cause, {cause.code(), absl::StrCat(context, ": ", cause.message())});
}

absl::Status WithPayloadsOf(const absl::Status& cause, absl::Status status) {
  cause.ForEachPayload([&](auto url, const auto& payload) { status.SetPayload(url, payload); });
  return status;
}

std::string ErrorReason(const absl::Status& status) { return FieldsOf(status)[0]; }

std::vector<NamedObject> ErrorObjects(const absl::Status& status) {
  const std::vector<std::string> fields = FieldsOf(status);
  std::vector<NamedObject> objects;
  for (size_t i = 2; i < fields.size(); i += 2) objects.emplace_back(fields[i - 1], fields[i]);
  return objects;
}

}  // namespace storpool
