#include "cli/testing/fake_admin.h"

#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/impl/rpc_service_method.h>
#include <grpcpp/support/method_handler.h>

#include <utility>

#include "cli/testing/fake_health.h"
#include "cli/testing/fake_objects.h"
#include "lib/api/admin_methods.h"
#include "lib/rpc/api_error.h"

namespace storpool::cli {
namespace {

grpc::Status Error(grpc::StatusCode code, const std::string& name, const std::string& descr,
                   bool transient = false) {
  ApiError error;
  error.set_name(name);
  error.set_descr(descr);
  error.set_transient(transient);
  return rpc::StatusOf(code, std::move(error));
}

// The thing that a request is about, or the first of them.
template <class Request>
std::string NameIn(const Request& request) {
  if constexpr (requires { request.names(0); }) {
    return request.names().empty() ? "" : request.names(0);
  } else if constexpr (requires { request.volumes(0).volume(); }) {
    return request.volumes(0).volume();
  } else if constexpr (requires { request.entries(0).volume(); }) {
    return request.entries(0).volume();
  } else if constexpr (requires { std::string(request.volume()); }) {
    return request.volume();
  } else if constexpr (requires { std::string(request.name()); }) {
    return request.name();
  } else {
    return "";
  }
}

// What is answered: to a change, that it was made; to a question without a line below, nothing.
template <class Request, class Answer>
void Fill(FakeAdmin&, const Request&, Answer&) {}
template <class Request>
void Fill(FakeAdmin&, const Request& request, ChangeAnswer& answer) {
  answer.set_generation(8);
  if (NameIn(request) == "unstored") answer.set_warning("a metadata restore could undo it");
}

void Fill(FakeAdmin&, const DiskAddRequest&, DiskAddAnswer& answer) {
  answer.set_generation(8);
  answer.set_disk(109);
}

void Fill(FakeAdmin&, const GovernorStatusRequest&, GovernorStatusAnswer& answer) {
  answer = WorkOfGovernor();
}
void Fill(FakeAdmin&, const MaintenanceStatusRequest& request, MaintenanceStatusAnswer& answer) {
  answer = FaultToleranceOf(request.node());
}
void Fill(FakeAdmin&, const WhatIfRequest& request, WhatIfAnswer& answer) {
  answer = EffectsOfLoss(request);
}
void Fill(FakeAdmin&, const HostListRequest& request, HostListAnswer& answer) {
  answer = HostsNamed(request.name());
}
void Fill(FakeAdmin&, const MaintenanceListRequest&, MaintenanceListAnswer& answer) {
  answer = NodesInMaintenance();
}
template <class Request>
void Fill(FakeAdmin&, const Request&, RecoverAnswer& answer) {
  answer = PlannedRecovery();
}
void Fill(FakeAdmin&, const ForgottenListRequest&, ForgottenListAnswer& answer) {
  Volume& volume = *answer.add_volumes()->mutable_volume();
  volume.set_id(9);
  volume.set_name("db");
  volume.set_global_id("sofia.one.9");
  volume.set_size_bytes(uint64_t{1} << 30);
}
void Fill(FakeAdmin&, const SettingsListRequest&, SettingsListAnswer& answer) {
  answer.mutable_settings()->set_rebuild_delay_seconds(600);
  answer.mutable_settings()->set_rebuild_deadline_seconds(86400);
  answer.mutable_settings()->set_defragmentation_budget_percent(10);
}
void Fill(FakeAdmin&, const ServiceListRequest&, ServiceListAnswer& answer) { answer = Services(); }
void Fill(FakeAdmin&, const DiskListRequest&, DiskListAnswer& answer) { answer = Disks(); }
void Fill(FakeAdmin&, const PlacementGroupListRequest& request, PlacementGroupListAnswer& answer) {
  answer = Groups(request.name());
}
void Fill(FakeAdmin&, const TemplateListRequest&, TemplateListAnswer& answer) {
  answer = Templates();
}
void Fill(FakeAdmin&, const VolumeListRequest&, VolumeListAnswer& answer) { answer = Volumes(); }
void Fill(FakeAdmin&, const SnapshotListRequest&, VolumeListAnswer& answer) {
  answer = Snapshots();
}
void Fill(FakeAdmin&, const VolumeInfoRequest& request, VolumeInfoAnswer& answer) {
  answer = request.snapshot() ? SnapshotOf(request.name(), 3) : VolumeOf(request.name(), 1);
}
void Fill(FakeAdmin&, const VolumeDescribeRequest& request, VolumeDescribeAnswer& answer) {
  answer = DescriptionOf(request.name(), request.snapshot());
}
void Fill(FakeAdmin&, const AttachListRequest&, AttachListAnswer& answer) {
  answer = Attachments();
}
void Fill(FakeAdmin&, const ClientStatusRequest&, ClientStatusAnswer& answer) {
  answer = Clients();
}
void Fill(FakeAdmin&, const RelocatorDisksRequest&, RelocatorDisksAnswer& answer) {
  answer = DisksOfRelocator();
}
void Fill(FakeAdmin&, const TaskListRequest&, TaskListAnswer& answer) { answer = Tasks(); }
void Fill(FakeAdmin&, const IscsiListRequest&, IscsiListAnswer& answer) { answer = Iscsi(); }
void Fill(FakeAdmin&, const ClusterLevelRequest&, ClusterLevelAnswer& answer) {
  answer = LevelOfCluster();
}

void Fill(FakeAdmin&, const MetadataAddRequest&, MetadataAddAnswer& answer) {
  answer.set_ticket("storpool-Cg0xMC4wLjAuMTo3NDgw");
}

void Fill(FakeAdmin& fake, const MetadataStatusRequest&, MetadataStatusAnswer& answer) {
  answer = StatusOfMetadata(fake.metadata_is_alone);
}

void Fill(FakeAdmin& fake, const StatusRequest&, StatusAnswer& answer) {
  answer = StatusOf(fake.healthy);
  AddExplanations(answer);
  if (!fake.warning.empty()) answer.add_warnings(fake.warning);
  for (int i = 0; i < fake.alarms; ++i) {
    RaisedAlarm& alarm = *answer.add_alarms();
    alarm.set_at_seconds(FakeAdmin::kNowSeconds - fake.alarm_minutes * 60 * (fake.alarms - i));
    alarm.set_number(static_cast<uint64_t>(i) + 1);
    alarm.set_from("node 3");
    alarm.set_text("disk 301 failed: attempt " + std::to_string(i + 1));
    alarm.set_repeats(fake.alarm_repeats);
    if (fake.alarm_repeats > 0) alarm.set_last_at_seconds(FakeAdmin::kNowSeconds);
  }
}

void Fill(FakeAdmin&, const SnapshotCreateRequest& request, SnapshotCreateAnswer& answer) {
  answer.set_generation(8);
  uint64_t id = 6;
  for (const SnapshotCreateRequest::One& asked : request.volumes()) {
    SnapshotCreateAnswer::One& one = *answer.add_snapshots();
    one.set_volume(asked.volume());
    one.set_volume_global_id("sofia.one.1");
    one.set_auto_name(asked.name().empty());
    one.set_snapshot(one.auto_name() ? asked.volume() + "@" + std::to_string(id) : asked.name());
    one.set_snapshot_global_id("sofia.one." + std::to_string(id));
    one.set_snapshot_id(id++);
  }
}

void Fill(FakeAdmin& fake, const SpaceListRequest& request, SpaceListAnswer& answer) {
  answer = SpaceOf(request);
  answer.set_missing(fake.not_counted);
}

// Two pages, with a range in each.
void Fill(FakeAdmin&, const SnapshotChangesRequest& request, SnapshotChangesAnswer& answer) {
  answer.set_generation(kFakeGeneration);
  answer.set_size_bytes(8 * kGiB);
  answer.set_next_offset_bytes(request.offset_bytes() + 4 * kGiB);
  answer.add_ranges()->set_offset_bytes(request.offset_bytes() + 4096);
  answer.mutable_ranges(0)->set_size_bytes(8192);
}

void Fill(FakeAdmin&, const VolumeCreateRequest& request, VolumeCreateAnswer& answer) {
  answer.set_name(request.name());
  answer.set_global_id("sofia.one.3");
  answer.set_generation(8);
}

void Fill(FakeAdmin& fake, const VolumeStatusRequest& request, VolumeStatusAnswer& answer) {
  if (request.name().empty()) {
    answer = StatusOfAll();
    return;
  }
  answer.set_generation(kFakeGeneration);
  storpool::VolumeStatus& one = *answer.add_volumes();
  one = StatusOfVolume(request.name(), request.snapshot());
  if (fake.work_times > 0) {
    --fake.work_times;
    one.set_status("syncing");
    one.set_chains_syncing(1);
    one.set_syncing_bytes(kGiB * static_cast<uint64_t>(fake.work_times + 1));
  } else if (!fake.ends_well) {
    one.set_status("down");
    one.set_reason("disks 101 are gone");
  }
}

void Fill(FakeAdmin&, const AttachRequest& request, AttachAnswer& answer) {
  answer.set_generation(8);
  if (!request.no_wait()) answer.set_device("nbd://10.0.0.1:10809/" + request.volume());
}

void Fill(FakeAdmin& fake, const RelocatorStatusRequest&, RelocatorStatusAnswer& answer) {
  answer.set_generation(kFakeGeneration);
  answer.set_on(fake.ends_well);
  if (fake.work_times == 0 && fake.ends_well) return;
  answer.set_volumes_to_relocate(2);
  answer.set_chains_to_move(64);
  answer.set_chains_moving(4);
  answer.set_bytes_done(kGiB);
  answer.set_bytes_left(3 * kGiB);
  answer.set_blocked(fake.blocked);
  if (fake.work_times > 0) --fake.work_times;
}

}  // namespace

std::vector<std::string> FakeAdmin::TakeRequests() {
  asked_level_ = false;
  return std::exchange(requests_, {});
}

grpc::Status FakeAdmin::Asked(const char* method, const google::protobuf::Message& request,
                              const std::string& named) {
  // The level is asked before most changes, which would say nothing in a transcript.
  if (api::MethodOf(request).resend == api::AdminMethod::Resend::kWithId && asked_level_) {
    requests_.pop_back();
  }
  asked_level_ = request.GetDescriptor() == ClusterLevelRequest::descriptor();
  const std::string text = request.ShortDebugString();
  requests_.push_back(std::string(method) + (text.empty() ? "" : " " + text));
  if (older_release) return {grpc::StatusCode::UNIMPLEMENTED, ""};
  if (unreachable_times > 0 && !asked_level_) {
    --unreachable_times;
    return {grpc::StatusCode::UNAVAILABLE, "connection reset"};
  }
  if (busy_times > 0) {
    --busy_times;
    return Error(grpc::StatusCode::UNAVAILABLE, "busy", "node 1 does not answer", true);
  }
  if (leaderless) {
    ApiError error;
    error.set_name("busy");
    error.set_descr("metadata has no leader now");
    error.set_transient(true);
    error.set_unanswered(true);
    return rpc::StatusOf(grpc::StatusCode::UNAVAILABLE, std::move(error));
  }
  if (named.starts_with("missing")) {
    ApiError error;
    error.set_name("objectDoesNotExist");
    error.set_descr("there is no " + named);
    error.add_objects()->set_kind("volume");
    error.mutable_objects(0)->set_name(named);
    return rpc::StatusOf(grpc::StatusCode::NOT_FOUND, std::move(error));
  }
  if (named == "taken") {
    return Error(grpc::StatusCode::ALREADY_EXISTS, "objectExists", "there is a taken already");
  }
  if (named == "busy") {
    return Error(grpc::StatusCode::UNAVAILABLE, "busy", "volume busy is open at client 1", true);
  }
  if (named == "large") {
    return Error(grpc::StatusCode::RESOURCE_EXHAUSTED, "insufficientResources", "no room");
  }
  return grpc::Status::OK;
}

template <class Request, class Answer>
void FakeAdmin::Serve(const char* method, rpc::UnaryCall& call) {
  Request request;
  grpc::ByteBuffer bytes = call.request();
  grpc::Status status =
      grpc::SerializationTraits<google::protobuf::Message>::Deserialize(&bytes, &request);
  if (status.ok()) status = Asked(method, request, NameIn(request));
  if (!status.ok()) return call.Finish(status);
  Answer answer;
  Fill(*this, request, answer);
  call.Answer(answer);
}

FakeAdmin::FakeAdmin() {
#define SP_ADMIN_METHOD(name, Request, Answer) \
  AddUnary("/storpool.Admin/" #name,           \
           [this](rpc::UnaryCall& call) { Serve<Request, Answer>(#name, call); });
#include "storpool/v1/admin_methods.inc"
#undef SP_ADMIN_METHOD
  AddBackup();
}

void FakeAdmin::AddBackup() {
  const auto write = [](FakeAdmin* fake, grpc::ServerContext*, const MetadataBackupRequest* request,
                        grpc::ServerWriter<MetadataBackupPiece>* writer) {
    if (grpc::Status s = fake->Asked("MetadataBackup", *request); !s.ok()) return s;
    for (const char* text : {"first ", "second"}) {
      MetadataBackupPiece piece;
      piece.set_data(text);
      writer->Write(piece);
    }
    return grpc::Status::OK;
  };
  AddMethod(new grpc::internal::RpcServiceMethod(
      "/storpool.Admin/MetadataBackup", grpc::internal::RpcMethod::SERVER_STREAMING,
      new grpc::internal::ServerStreamingHandler<FakeAdmin, MetadataBackupRequest,
                                                 MetadataBackupPiece>(write, this)));
}

}  // namespace storpool::cli
