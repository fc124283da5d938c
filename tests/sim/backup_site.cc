#include "tests/sim/backup_site.h"

#include <algorithm>
#include <array>
#include <cstdio>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/backup/bridge/batch.h"
#include "lib/backup/repository/download.h"
#include "lib/backup/state/jobs.h"
#include "lib/base/assign_or_return.h"
#include "lib/metadata/state/errors.h"
#include "lib/model/cluster_level.h"

namespace storpool::sim {
namespace {

using backup::Transfer;

constexpr uint64_t kRegionBytes = 512 << 10;
constexpr std::array<uint64_t, 3> kRegions = {0, backup::kSpanBytes - kRegionBytes,
                                              backup::kSpanBytes};

void Note(const Transfer& transfer, Content& content) {
  for (uint64_t at = transfer.range.begin; at < transfer.range.end; at += kBlockBytes) {
    content.blocks.erase(at);
    if (transfer.op == Transfer::Op::kZero) continue;
    const std::string_view block(transfer.data + (at - transfer.range.begin), kBlockBytes);
    const bool is_uniform = block.substr(1) == block.substr(0, kBlockBytes - 1);
    if (!is_uniform || block[0] != 0) content.blocks[at] = is_uniform ? uint8_t(block[0]) : -1;
  }
}

}  // namespace

absl::StatusOr<Content> RestoreContent(backup::Repository& repository, const BackupInfo& info) {
  Content content = {info.size_bytes()};
  const auto write = [&](const std::vector<Transfer>& transfers) {
    for (const Transfer& one : transfers) Note(one, content);
    return absl::OkStatus();
  };
  SP_ASSIGN_OR_RETURN(const backup::Manifest manifest,
                      repository.ReadManifest(info.series(), info.number()));
  SP_ASSIGN_OR_RETURN(const auto download,
                      backup::Download::Begin(repository, manifest, {}, write, 0));
  while (!download->done()) SP_RETURN_IF_ERROR(download->Step().status());
  return content;
}

BridgeHost::BridgeHost(Cluster& cluster, const std::string& uuid, Objects& objects, uint16_t number)
    : cluster_(cluster),
      objects_(objects),
      client_(cluster.site(), ClientId(number),
              [this](const std::string&) { return &users_.emplace_back(); }),
      entropy_(cluster.world().random().Fork()),
      log_(cluster.site().log, client_.host()),
      identity_{.name = client_.host(), .cluster = uuid} {
  client_.Start();
  SP_CHECK(Await([&] {
    for (const auto& [id, client] : cluster.metadata().leader().state().clients()) {
      if (client.name() != identity_.name) continue;
      identity_.client = client.id();
      identity_.lease = client.lease();
    }
    return identity_.client != 0 && cluster.metadata().leader().live().client(identity_.client).up;
  }));
}

void BridgeHost::Kill() { client_.Crash(); }

absl::Status BridgeHost::Step() {
  if (before_step && client_.running()) before_step();
  if (seams != nullptr && seams->before_step) seams->before_step();
  return client_.running() ? absl::OkStatus() : absl::CancelledError("killed");
}

bool BridgeHost::Await(const std::function<bool()>& done) {
  return done() || cluster_.world().RunUntil(cluster_.world().now() + Duration::Seconds(60), done);
}

absl::Status BridgeHost::Ask(const google::protobuf::Message& request,
                             google::protobuf::Message& answer) {
  SP_RETURN_IF_ERROR(Step());
  const std::shared_ptr<google::protobuf::Message> filled(answer.New());
  bool has_ended = false;
  absl::Status status;
  cluster_.metadata().admin().Run(request, filled, {}, [&](absl::Status outcome) {
    has_ended = true;
    status = std::move(outcome);
  });
  SP_CHECK(Await([&] { return has_ended; }));
  answer.CopyFrom(*filled);
  if (status.ok() && seams != nullptr && seams->on_answer) seams->on_answer(request, answer);
  // As rpc::AdminClient does.
  return metadata::ErrorName(status) == "busy" ? absl::FailedPreconditionError(status.message())
                                               : status;
}

absl::Status BridgeHost::Perform(const std::string& global_id,
                                 const std::vector<Transfer>& transfers) {
  SP_RETURN_IF_ERROR(Step());
  const auto user = std::ranges::find_if(users_, [&](const User& one) {
    return one.volume != nullptr && one.volume->global_id() == global_id;
  });
  if (user == users_.end()) return absl::DeadlineExceededError("it is not attached");
  bool has_ended = false;
  absl::Status status;
  backup::Batch::Start({user->volume, [](block::BlockDevice*) {}}, transfers,
                       [&](const absl::Status& outcome) {
                         has_ended = true;
                         status = outcome;
                       });
  SP_CHECK(Await([&] { return has_ended; }));
  return status;
}

absl::Status BridgeHost::Sleep(Duration time) {
  cluster_.world().RunFor(time);
  return absl::OkStatus();
}

absl::StatusOr<backup::LocationSettings> BridgeHost::ReadSettings(const std::string& key) {
  return backup::LocationSettings{.url = "/" + key, .key = BackupSite::kKey};
}

absl::StatusOr<std::shared_ptr<backup::ObjectStore>> BridgeHost::OpenStore(
    const backup::LocationSettings&) {
  const std::shared_ptr<ObjectStore> plain(this, [](ObjectStore*) {});
  return seams != nullptr && seams->wrap_store ? seams->wrap_store(plain) : plain;
}

absl::Status BridgeHost::Put(const std::string& name, const std::string& bytes) {
  SP_RETURN_IF_ERROR(Step());
  EXPECT_TRUE(objects_.emplace(name, bytes).second || bytes.empty()) << name << " is written twice";
  return absl::OkStatus();
}

absl::StatusOr<std::string> BridgeHost::Get(const std::string& name) {
  SP_RETURN_IF_ERROR(Step());
  if (!objects_.contains(name)) return absl::NotFoundError(name);
  return objects_.at(name);
}

absl::Status BridgeHost::List(const std::string& prefix, const OnObject& on_object) {
  SP_RETURN_IF_ERROR(Step());
  for (const auto& [name, bytes] : objects_) {
    if (name.starts_with(prefix)) on_object(name, bytes.size());
  }
  return absl::OkStatus();
}

absl::Status BridgeHost::Delete(const std::string& name) {
  SP_RETURN_IF_ERROR(Step());
  objects_.erase(name);
  return absl::OkStatus();
}

BackupSite::BackupSite(uint64_t seed, std::string uuid, Objects& objects)
    : uuid_(std::move(uuid)),
      objects_(&objects),
      cluster_({.seed = seed,
                .nodes = 1,
                .disks_per_node = 2,
                .replication = 1,
                .level = model::kRecoveryLevel,
                .seams = {}}) {
  EXPECT_EQ(cluster_.SetUp(), absl::OkStatus());
  operator_ = NewHost();
  admin_ = std::make_unique<backup::Cluster>(*operator_);
  EXPECT_EQ(admin_->DetachByForce("v"), absl::OkStatus());
  PlacementGroupUpdateRequest group;
  group.set_name("first");
  group.add_add_disks(cluster_.nodes()[0]->disks()[0].id.value());
  EXPECT_EQ(admin_->Call(group).status(), absl::OkStatus());
  metadata::Command other;
  other.mutable_create_template()->set_name("u");
  other.mutable_create_template()->set_replication(1);
  other.mutable_create_template()->set_place_all("first");
  EXPECT_EQ(cluster_.metadata().Do(other).status(), absl::OkStatus());
  BackupLocationChangeRequest location;
  location.set_what(BackupLocationChangeRequest::ADD);
  location.set_name(kLocation);
  location.set_bandwidth_bytes(256 << 10);  // It makes packs small, so uploads stop within spans.
  Call(location);
  bridge_ = StartBridge();
  Work();
}

BackupSite::~BackupSite() {
  if (!testing::Test::HasFailure()) return;
  for (const std::string& line : cluster_.site().log.last()) std::puts(line.c_str());
}

std::unique_ptr<BridgeHost> BackupSite::NewHost() {
  return std::make_unique<BridgeHost>(cluster_, uuid_, *objects_, kClientIdMax + ++hosts_);
}

std::unique_ptr<BackupSite::Process> BackupSite::StartBridge() {
  auto process = std::make_unique<Process>();
  process->host = NewHost();
  process->host->seams = &seams_;
  // The shortest slice: a job saves its progress after each piece of work.
  process->bridge = std::make_unique<backup::Bridge>(*process->host, Duration());
  return process;
}

BackupJob BackupSite::Submit(BackupJobCreateRequest::Kind kind,
                             const std::vector<std::string>& volumes, const std::string& backup,
                             const std::string& target) {
  BackupJobCreateRequest request;
  request.set_kind(kind);
  request.set_location(kLocation);
  request.mutable_volumes()->Add(volumes.begin(), volumes.end());
  request.set_backup(backup);
  request.set_read_data(true);
  request.mutable_target()->set_name(target);
  return Call(request).job();
}

BackupJob BackupSite::JobNow(const BackupJob& job) {
  BackupJobInfoRequest request;
  request.set_id(job.id());
  return Call(request).job();
}

BackupJob BackupSite::Run(BackupJobCreateRequest request) {
  request.set_location(kLocation);
  const BackupJob job = Call(request).job();
  Work();
  return JobNow(job);
}

void BackupSite::ResumeLocation() {
  BackupLocationChangeRequest resume;
  resume.set_what(BackupLocationChangeRequest::RESUME);
  resume.set_name(kLocation);
  Call(resume);
}

Volume BackupSite::Create(const std::string& name, uint64_t size_bytes,
                          const std::map<std::string, std::string>& tags) {
  VolumeCreateRequest create;
  create.set_name(name);
  create.set_template_name("t");
  create.set_size_bytes(size_bytes);
  for (const auto& [tag, value] : tags) backup::SetTag(*create.mutable_tags(), tag, value);
  EXPECT_EQ(admin_->Call(create).status(), absl::OkStatus());
  return admin_->Find(name).value().volume();
}

void BackupSite::RestartBridge() {
  bridge_->host->Kill();
  bridge_ = StartBridge();
}

void BackupSite::BecomeCopy(Objects& objects) {
  objects_ = &objects;
  random().Next();  // Its processes get other random numbers.
  RestartBridge();
}

void BackupSite::RollBack() {
  SimMetadata& metadata = cluster_.metadata();
  metadata.RollBackAll();
  metadata.Start();
  cluster_.world().RunFor(Duration::Seconds(8));
  EXPECT_TRUE(cluster_.Await(Duration::Seconds(60), [&] {
    return metadata.ready() && !metadata.leader().state().cluster().restoring();
  }));
  // A process ends if metadata has forgotten its lease.
  const auto is_known = [&](const BridgeHost& host) {
    const auto* client = metadata.leader().state().FindClient(host.identity().client);
    return client != nullptr && client->name() == host.identity().name &&
           metadata.leader().live().client(client->id()).up;
  };
  if (!is_known(*bridge_->host)) RestartBridge();
  if (!is_known(*operator_)) {
    operator_->Kill();
    operator_ = NewHost();
    admin_ = std::make_unique<backup::Cluster>(*operator_);
  }
  const ForgottenListAnswer forgotten = admin_->Call(ForgottenListRequest()).value();
  for (const ForgottenListAnswer::One& one : forgotten.volumes()) {
    ForgottenAdoptRequest adopt;
    adopt.set_name(backup::ByGlobalId(one.volume().global_id()));
    if (!one.obstacle().empty()) adopt.set_rename(absl::StrCat("adopted-", one.volume().id()));
    EXPECT_EQ(admin_->Call(adopt).status(), absl::OkStatus()) << one.obstacle();
  }
  EXPECT_EQ(admin_->Call(RollbackConfirmRequest()).status(), absl::OkStatus());
}

bool BackupSite::Leads(const Process& process) {
  EXPECT_EQ(admin_->Reload(), absl::OkStatus());
  return admin_->state().bridge.name() == process.host->identity().name;
}

void BackupSite::WorkAs(Process& process, const std::function<bool()>& is_replaced) {
  for (int round = 0; round < 2000; ++round) {
    const bool has_worked = process.bridge->Step().value_or(true);
    if (is_replaced && is_replaced()) return;
    if (has_worked) continue;
    const auto is_active = [](const auto& job) { return backup::IsActive(job.second); };
    if (Leads(process) && std::ranges::none_of(admin_->state().jobs, is_active)) return;
    cluster_.world().RunFor(Duration::Millis(250));
  }
  ADD_FAILURE() << "the bridge does not finish: " << Call(BackupStatusRequest()).DebugString();
}

bool BackupSite::WorkWithFault(BridgeFault fault, int step,
                               const std::function<void()>& meanwhile) {
  std::unique_ptr<Process> next;
  BridgeHost& host = *bridge_->host;
  host.before_step = [&] {
    if (next != nullptr && fault == BridgeFault::kDouble) next->bridge->Step().IgnoreError();
    if (--step != 0) return;
    fault == BridgeFault::kKill ? host.Kill() : host.CutOff(true);
    next = StartBridge();
    if (fault == BridgeFault::kKill) return;
    const metadata::LiveView& live = cluster_.metadata().leader().live();
    cluster_.Await(Duration::Seconds(60), [&] { return !live.client(host.identity().client).up; });
    next->bridge->Step().IgnoreError();
    if (fault == BridgeFault::kPause) {
      WorkAs(*next);
      if (meanwhile) meanwhile();
      WorkAs(*next);
    }
    host.CutOff(false);
  };
  WorkAs(*bridge_, [&] { return next != nullptr; });
  host.before_step = nullptr;
  if (next == nullptr) return false;
  if (fault != BridgeFault::kKill) {
    EXPECT_FALSE(bridge_->bridge->Step().value_or(false)) << "the former bridge goes on";
  }
  host.Kill();
  bridge_ = std::move(next);
  Work();
  return true;
}

void BackupSite::Change(const std::string& volume, Transfer::Op op, Content& content) {
  const auto attached = backup::AttachedImage::Open(*admin_, admin_->Find(volume).value().volume());
  ASSERT_EQ(attached.status(), absl::OkStatus());
  for (const uint64_t region : kRegions) {
    const uint64_t begin = region + random().Below(kRegionBytes / kBlockBytes / 2) * kBlockBytes;
    const uint64_t blocks = 1 + random().Below(random().OneIn(1, 4) ? 100 : 8);
    const uint64_t end =
        std::min({begin + blocks * kBlockBytes, region + kRegionBytes, content.size_bytes});
    if (begin >= end) continue;
    std::string data(end - begin, static_cast<char>(random().Below(100)));
    const Transfer transfer = {op, {begin, end}, op == Transfer::Op::kZero ? nullptr : data.data()};
    ASSERT_EQ((*attached)->image()({transfer}), absl::OkStatus());
    Note(transfer, content);
  }
}

Content BackupSite::Read(const std::string& name) {
  const Volume volume = admin_->Find(name).value().volume();
  const auto attached = backup::AttachedImage::Open(*admin_, volume);
  Content content = {volume.size_bytes()};
  std::string data(kRegionBytes, '\0');
  for (const uint64_t begin : kRegions) {
    if (begin >= content.size_bytes) break;
    const Transfer read = {Transfer::Op::kRead,
                           {begin, std::min(begin + kRegionBytes, content.size_bytes)},
                           data.data()};
    EXPECT_EQ(attached.value()->image()({read}), absl::OkStatus());
    Note(read, content);
  }
  return content;
}

std::map<std::string, Content> BackupSite::RestoreAll() {
  backup::Repository repository(operator_->OpenStore({}).value(), kKey, operator_->entropy());
  backup::AllSeries all;
  EXPECT_EQ(repository.Scan(/*thorough=*/true, all), absl::OkStatus());
  std::map<std::string, Content> restored;
  for (const auto& [name, series] : all) {
    EXPECT_FALSE(series.rebuilt) << name;
    for (const BackupInfo& info : series.index.backups()) {
      if (!backup::IsGood(info) || backup::IsMetadata(info) || !name.starts_with(uuid_)) continue;
      const absl::StatusOr<Content> content = RestoreContent(repository, info);
      EXPECT_EQ(content.status(), absl::OkStatus());
      restored[info.id()] = content.value_or(Content());
    }
  }
  return restored;
}

std::vector<std::string> BackupSite::FindingKinds() {
  std::vector<std::string> kinds;
  const StatusAnswer status = admin_->Call(StatusRequest()).value();
  for (const Finding& finding : status.findings()) {
    if (finding.kind().starts_with('b')) kinds.push_back(finding.kind());
  }
  return kinds;
}

}  // namespace storpool::sim
