// StorPool's calls about locations, backups, exports and remote snapshots. A location is a
// repository here, and an export is a backup of an existing snapshot.
#include <limits>
#include <optional>

#include "absl/strings/str_join.h"
#include "lib/backup/admin/calls.h"
#include "lib/backup/state/ids.h"
#include "lib/http/calls.h"
#include "lib/json/backups.h"
#include "lib/json/fields.h"
#include "lib/json/policy.h"

namespace storpool::http {
namespace {

using JobRequest = BackupJobCreateRequest;
using LocationRequest = BackupLocationChangeRequest;

// Callers use the copy next, but an upload may take hours; then ExportsList shows its end.
constexpr uint32_t kBackupWaitSeconds = 5, kExportWaitSeconds = 30;

// As Ask, for `start(commands, done)`.
template <class Answer, class Start, class ToJson>
Run AskBackups(Start start, ToJson to_json) {
  return [start = std::move(start), to_json = std::move(to_json)](api::Commands& commands,
                                                                  Finish finish) {
    metadata::Caller caller = finish.caller();
    auto take = [to_json, finish = std::move(finish)](absl::StatusOr<Answer> answer) mutable {
      if (!answer.ok()) return finish(answer.status());
      finish(Render([to_json, answer = *std::move(answer)] { return to_json(answer); }));
    };
    start(commands, api::Done<Answer>(std::move(take), std::move(caller)));
  };
}

template <class Request, class ToJson>
Run CallBackups(const Request& request, ToJson to_json) {
  return AskBackups<api::AnswerOf<Request>>(
      [request](api::Commands& commands, auto done) {
        backup::Call(commands, request, std::move(done));
      },
      std::move(to_json));
}

Json RenderBackupChange(const BackupChangeAnswer& answer) {
  return json::JsonOfChange(answer.generation(), "");
}

Json RenderJob(const BackupJobAnswer& answer) {
  return json::JsonOfChange(answer.generation(), absl::StrJoin(answer.job().results(), "; "));
}

std::string RequiredText(json::Fields& fields, std::string_view name) {
  std::string text = fields.Text(name).value_or("");
  if (text.empty()) fields.Wrong(name, "is missing");
  return text;
}

absl::StatusOr<Run> AwaitJob(json::Fields& fields, const JobRequest& request, uint32_t seconds,
                             Json (*to_json)(const BackupJobAnswer&)) {
  if (const absl::Status status = fields.Finish(); !status.ok()) return status;
  return AskBackups<BackupJobAnswer>(
      [request, seconds](api::Commands& commands, api::Done<BackupJobAnswer> done) {
        backup::RunJob(commands, request, seconds, std::move(done));
      },
      to_json);
}

absl::StatusOr<Run> ListLocations(const Input&) {
  return CallBackups(BackupStatusRequest(), json::LocationsList);
}

template <LocationRequest::What kWhat, bool kRenames = false>
absl::StatusOr<Run> ChangeLocation(const Input& input) {
  json::Fields fields(input.body, "the request about a location");
  LocationRequest request;
  request.set_what(kWhat);
  request.set_name(RequiredText(fields, kWhat == LocationRequest::ADD ? "name" : "location"));
  if (kWhat == LocationRequest::ADD) request.set_id(fields.Text("id").value_or(""));
  if (kRenames) request.set_rename(RequiredText(fields, "name"));
  fields.Ignore("sendBufferSize");
  fields.Ignore("recvBufferSize");
  if (const absl::Status status = fields.Finish(); !status.ok()) return status;
  return CallBackups(request, RenderBackupChange);
}

JobRequest BackupRequestOf(json::Fields& fields) {
  JobRequest request;
  request.set_kind(JobRequest::BACKUP);
  request.set_location(RequiredText(fields, "location"));
  return request;
}

absl::StatusOr<Run> BackUpVolume(const Input& input) {
  json::Fields fields(input.body, "VolumeBackup");
  JobRequest request = BackupRequestOf(fields);
  request.add_volumes(RequiredText(fields, "volume"));
  fields.Tags("tags", request.mutable_tags());
  return AwaitJob(fields, request, kBackupWaitSeconds, [](const BackupJobAnswer& answer) {
    Json data = RenderJob(answer);
    for (const BackupJob::Item& item : answer.job().items()) data["remoteId"] = item.backup();
    return data;
  });
}

absl::StatusOr<Run> BackUpGroup(const Input& input) {
  json::Fields fields(input.body, "VolumesGroupBackup");
  JobRequest request = BackupRequestOf(fields);
  if (const Json* volumes = fields.Raw("volumes"); volumes != nullptr && volumes->is_array()) {
    for (const Json& name : *volumes) {
      if (!name.is_string()) fields.Wrong("volumes", "must hold names");
      if (name.is_string()) request.add_volumes(name.get<std::string>());
    }
  }
  if (request.volumes().empty()) fields.Wrong("volumes", "names no volume");
  fields.Tags("tags", request.mutable_tags());
  return AwaitJob(fields, request, kBackupWaitSeconds, [](const BackupJobAnswer& answer) {
    Json data = RenderJob(answer);
    for (const BackupJob::Item& item : answer.job().items()) {
      data["backups"][item.volume()] = {{"remoteId", item.backup()},
                                        {"snapshotGlobalId", backup::SnapshotIdOf(item.backup())}};
    }
    return data;
  });
}

absl::StatusOr<Run> ExportSnapshot(const Input& input) {
  json::Fields fields(input.body, "SnapshotExport");
  JobRequest request = BackupRequestOf(fields);
  request.set_snapshot(RequiredText(fields, "snapshot"));
  return AwaitJob(fields, request, kExportWaitSeconds, RenderJob);
}

absl::StatusOr<Run> UnexportSnapshot(const Input& input) {
  json::Fields fields(input.body, "SnapshotUnexport");
  backup::UnexportRequest request = {RequiredText(fields, "snapshot"),
                                     fields.Text("location").value_or(""),
                                     fields.Flag("force").value_or(false)};
  if (fields.Flag("all").value_or(false)) {
    request.location.clear();
  } else if (request.location.empty()) {
    fields.Wrong("location", "is missing, and all is not set");
  }
  if (const absl::Status status = fields.Finish(); !status.ok()) return status;
  return AskBackups<BackupChangeAnswer>(
      [request](api::Commands& commands, api::Done<BackupChangeAnswer> done) {
        backup::Unexport(commands, request, std::move(done));
      },
      RenderBackupChange);
}

absl::StatusOr<Run> ListExports(const Input&) {
  // Jobs first: an upload that ends between the two calls is then still listed.
  return Run([](api::Commands& commands, Finish finish) {
    metadata::Caller caller = finish.caller();
    auto take = [&commands, finish = std::move(finish)](
                    const absl::StatusOr<BackupStatusAnswer>& status) mutable {
      if (!status.ok()) return finish(status.status());
      CallBackups(BackupListRequest(), [status = *status](const BackupListAnswer& list) {
        return json::ExportsList(status, list);
      })(commands, std::move(finish));
    };
    backup::Call(commands, BackupStatusRequest(), {std::move(take), std::move(caller)});
  });
}

absl::StatusOr<Run> ListRemoteSnapshots(const Input&) {
  return CallBackups(BackupListRequest(), json::SnapshotsRemoteList);
}

template <bool kAsSnapshot>
absl::StatusOr<Run> FromRemote(const Input& input) {
  json::Fields fields(input.body, kAsSnapshot ? "SnapshotFromRemote" : "VolumeFromRemote");
  JobRequest request;
  request.set_kind(JobRequest::RESTORE);
  request.set_as_snapshot(kAsSnapshot);
  request.set_location(RequiredText(fields, "remoteLocation"));
  request.set_backup(RequiredText(fields, "remoteId"));
  VolumeCreateRequest& target = *request.mutable_target();
  target.set_name(kAsSnapshot ? fields.Text("name").value_or("") : RequiredText(fields, "name"));
  target.set_template_name(fields.Text("template").value_or(""));
  json::ReadPolicy(fields, target);
  fields.Tags("tags", target.mutable_tags());
  fields.Flag("export");  // Whoever can read a location can read all its backups.
  return AwaitJob(fields, request, backup::kUntilDone, RenderJob);
}

absl::StatusOr<Run> UnexportRemoteSnapshots(const Input& input) {
  constexpr uint64_t kMomentMax = std::numeric_limits<uint32_t>::max();
  json::Fields fields(input.body, "SnapshotsRemoteUnexport");
  std::vector<JobRequest> requests;
  fields.Objects("remoteSnapshots", [&](const Json& element) {
    json::Fields entry(element, "SnapshotsRemoteUnexport: remoteSnapshots");
    JobRequest& request = requests.emplace_back();
    request.set_location(RequiredText(entry, "location"));
    request.set_backup(RequiredText(entry, "globalSnapshotId"));
    request.set_at_seconds(
        static_cast<int64_t>(entry.Number("targetDeleteDate", 0, kMomentMax).value_or(0)));
    request.set_after_seconds(entry.Number("deleteAfter", 0, kMomentMax).value_or(0));
    fields.Add(entry.Finish());
  });
  if (requests.empty()) fields.Wrong("remoteSnapshots", "names no snapshot");
  if (const absl::Status status = fields.Finish(); !status.ok()) return status;
  return AskBackups<BackupChangeAnswer>(
      [requests](api::Commands& commands, api::Done<BackupChangeAnswer> done) {
        backup::DeleteBackups(commands, requests, std::move(done));
      },
      RenderBackupChange);
}

}  // namespace

std::vector<Call> BackupCalls() {
  return {
      {Method::kGet, "ExportsList", 0, ListExports},
      {Method::kPost, "LocationAdd", 0, ChangeLocation<LocationRequest::ADD>},
      {Method::kPost, "LocationRemove", 0, ChangeLocation<LocationRequest::REMOVE>},
      {Method::kPost, "LocationRename", 0, ChangeLocation<LocationRequest::UPDATE, true>},
      {Method::kPost, "LocationUpdate", 0, ChangeLocation<LocationRequest::UPDATE>},
      {Method::kGet, "LocationsList", 0, ListLocations},
      {Method::kPost, "SnapshotExport", 0, ExportSnapshot},
      {Method::kPost, "SnapshotFromRemote", 0, FromRemote<true>},
      {Method::kPost, "SnapshotUnexport", 0, UnexportSnapshot},
      {Method::kGet, "SnapshotsRemoteList", 0, ListRemoteSnapshots},
      {Method::kPost, "SnapshotsRemoteUnexport", 0, UnexportRemoteSnapshots},
      {Method::kPost, "VolumeBackup", 0, BackUpVolume},
      {Method::kPost, "VolumeFromRemote", 0, FromRemote<false>},
      {Method::kPost, "VolumesGroupBackup", 0, BackUpGroup},
  };
}

}  // namespace storpool::http
