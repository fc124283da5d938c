#include "lib/backup/state/state.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "google/protobuf/io/tokenizer.h"
#include "google/protobuf/text_format.h"
#include "lib/backup/state/schedules.h"

namespace storpool::backup {
namespace {

constexpr size_t kLocationNameBytesMax = 63;

// Text, so that the audit log shows what was changed.
std::string AsStateText(const google::protobuf::Message& record) {
  google::protobuf::TextFormat::Printer printer;
  printer.SetSingleLineMode(true);
  std::string text;
  printer.PrintToString(record, &text);
  return text;
}

// Without one, protobuf writes each error to the log of the process.
class IgnoredErrors final : public google::protobuf::io::ErrorCollector {
 public:
  void AddError(int, google::protobuf::io::ColumnNumber, const std::string&) override {}
};

template <class Record>
bool ParseStateText(const Tag& value, const char* key_prefix, Record& record) {
  if (!value.name().starts_with(key_prefix)) return false;
  IgnoredErrors errors;
  google::protobuf::TextFormat::Parser parser;
  parser.RecordErrorsTo(&errors);
  parser.AllowUnknownField(true);  // of a later release
  parser.SetRecursionLimit(16);
  return parser.ParseFromString(value.value(), &record);
}

void DecodeStateValue(const Tag& value, State& state) {
  if (BackupJob job; ParseStateText(value, "job/", job)) {
    if (value.name() == absl::StrCat("job/", job.id())) state.jobs[job.id()] = job;
  } else if (BackupLocation location; ParseStateText(value, "location/", location)) {
    if (!ValidateName("location", location.key()).ok()) return;
    state.locations[location.key()] = location;
  } else if (BackupSchedule schedule; ParseStateText(value, "schedule/", schedule)) {
    if (ValidateSchedule(schedule).ok()) state.schedules[schedule.name()] = schedule;
  } else if (BackupRequestRecord request; ParseStateText(value, "request/", request)) {
    state.requests[value.name().substr(value.name().find('/') + 1)] = request;
  } else if (BackupBridge bridge; ParseStateText(value, "bridge", bridge)) {
    state.bridge = bridge;
  } else if (uint64_t number = 0; absl::SimpleAtoi(value.value(), &number)) {
    if (value.name() == "last-job") state.last_job = number;
    if (value.name() == "restores") state.restores = number;
    if (value.name() == "restores-at-creation") state.restores_at_creation = number;
  }
}

// An empty value deletes a key.
template <class Records>
void AddDifferences(const char* key_prefix, const Records& before, const Records& after,
                    Tags& set) {
  for (const auto& [key, record] : after) {
    const auto old = before.find(key);
    if (old != before.end() && old->second.SerializeAsString() == record.SerializeAsString())
      continue;
    SetTag(set, absl::StrCat(key_prefix, key), AsStateText(record));
  }
  for (const auto& [key, record] : before) {
    if (!after.contains(key)) SetTag(set, absl::StrCat(key_prefix, key), "");
  }
}

}  // namespace

State DecodeState(const Tags& values, std::optional<uint64_t> version) {
  State state;
  state.version = version;
  for (const Tag& value : values) DecodeStateValue(value, state);
  return state;
}

KeyValueChangeRequest ChangeBetween(const State& before, const State& after) {
  KeyValueChangeRequest change;
  change.set_bucket(kStateBucket);
  change.set_what(before.version ? KeyValueChangeRequest::SET : KeyValueChangeRequest::CREATE);
  change.set_run_if_version_is(before.version.value_or(0));
  Tags& set = *change.mutable_set();
  if (const std::string bridge = AsStateText(after.bridge); bridge != AsStateText(before.bridge)) {
    SetTag(set, "bridge", bridge);
  }
  if (after.last_job != before.last_job) SetTag(set, "last-job", absl::StrCat(after.last_job));
  if (after.restores && after.restores != before.restores) {
    SetTag(set, "restores", absl::StrCat(*after.restores));
  }
  if (after.restores_at_creation != before.restores_at_creation) {
    SetTag(set, "restores-at-creation", absl::StrCat(after.restores_at_creation));
  }
  AddDifferences("location/", before.locations, after.locations, set);
  AddDifferences("schedule/", before.schedules, after.schedules, set);
  AddDifferences("job/", before.jobs, after.jobs, set);
  AddDifferences("request/", before.requests, after.requests, set);
  return change;
}

bool IsConflict(const absl::Status& status) {
  return absl::IsFailedPrecondition(status) || absl::IsAlreadyExists(status);
}

std::string EncodeRecord(const google::protobuf::Message& record) {
  return absl::Base64Escape(record.SerializeAsString());
}

bool DecodeRecord(const std::string& value, google::protobuf::Message& record) {
  std::string bytes;
  return absl::Base64Unescape(value, &bytes) && record.ParseFromString(bytes);
}

absl::Status ValidateName(const std::string& what, const std::string& name) {
  const auto allowed = [](char c) {
    return absl::ascii_isalnum(c) || c == '_' || c == '-' || c == '.' || c == ':';
  };
  if (!name.empty() && name.size() <= kLocationNameBytesMax && name[0] != '.' && name != "list" &&
      std::ranges::all_of(name, allowed)) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      absl::StrCat("the name of a ", what, " has 1 to ", kLocationNameBytesMax,
                   " letters, digits and _-.: , does not begin with a dot, and is not 'list'"));
}

absl::StatusOr<BackupLocation> FindLocation(const State& state, const std::string& name) {
  for (const auto& [key, location] : state.locations) {
    if (location.name() == name) return location;
  }
  return absl::NotFoundError(
      absl::StrCat("location '", name, "' does not exist; 'location list' shows all"));
}

std::string NameOfLocation(const State& state, const std::string& key) {
  const auto it = state.locations.find(key);
  return it == state.locations.end() ? key : it->second.name();
}

bool BridgeRuns(const State& state, const ServiceListAnswer& services) {
  return std::ranges::any_of(services.services(), [&](const Service& service) {
    return service.kind() == "client" && service.up() && service.id() == state.bridge.client() &&
           service.name() == state.bridge.name();
  });
}

}  // namespace storpool::backup
