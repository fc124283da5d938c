// The rules of projects over random calls of an administrator and three tenants, with schedules
// running. PROJECTS_SEED=N runs one history, and prints its calls.
#include "lib/metadata/state/access/projects.h"

#include <gmock/gmock.h>

#include <cstdlib>
#include <iostream>
#include <map>
#include <memory>
#include <regex>
#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "cli/testing/real_program.h"
#include "lib/api/testing/random_history/random_history.h"
#include "lib/backup/bridge/upkeep.h"
#include "tests/history/project_scan.h"

namespace storpool::api {
namespace {

using google::protobuf::Message;
using Counts = std::map<std::string, int>;

constexpr int kCalls = 100'000;
constexpr int kCallsPerHistory = 10'000;
constexpr const char* kTenants[] = {"p1", "p2", "p3"};
// These are drawn more often than their turn in the table.
constexpr const char* kMethodsOfOwners[] = {
    "VolumeCreate", "VolumeCreate", "VolumeUpdate",   "VolumeUpdate",   "VolumeDelete",
    "VolumeFreeze", "VolumeRevert", "VolumeUndelete", "SnapshotCreate", "Attach",
    "Reassign",     "IscsiChange",  "ProjectAssign",  "ProjectAssign",  "ProjectCreate"};
// Each must occur, or the history does not try what its check is for.
constexpr const char* kRefusals[] = {"would exceed its quota",
                                     "would exceed its snapshotQuota",
                                     "would exceed its objectQuota",
                                     "cannot grow while it exceeds",
                                     "would use volume",
                                     "initiator iqn.2020-01.a:. of project .. would use",
                                     "are reserved for project",
                                     "was taken by a backup schedule"};
constexpr const char* kRemedies[] = {"token",
                                     "snapshot",
                                     "volume",
                                     "trash purge",
                                     "detach",
                                     "iscsi config target",
                                     "iscsi config unexport",
                                     "project .* host",
                                     "iscsi config initiator"};

// The bridge's own schedules and retention, for local snapshots.
class Schedules final : public backup::Host, env::Entropy, env::LogSink {
 public:
  explicit Schedules(HistoryCluster& cluster) : cluster_(cluster) {}

  void Run() {
    backup::Cluster bridge(*this);
    const backup::Inventory inventory = {bridge.Volumes().value_or(std::vector<Volume>()),
                                         bridge.Snapshots().value_or(std::vector<Volume>()),
                                         {}};
    if (!bridge.Reload().ok() || !bridge.TryToLead().ok()) return;
    bool took_snapshots = false;
    backup::RunSchedules(bridge, {}, inventory, took_snapshots).IgnoreError();
    backup::DeleteUnneeded(bridge, {}, inventory).IgnoreError();
  }

  absl::Status Ask(const Message& request, Message& answer) override {
    const HistoryCluster::Answer given = cluster_.Call(request);
    EXPECT_THAT(std::string(given.status().message()), testing::Not(testing::HasSubstr("uota")));
    if (given.ok()) answer.CopyFrom(**given);
    return given.status();
  }
  const Identity& identity() const override { return identity_; }
  const env::Clock& clock() const override { return cluster_.fake().clock; }
  env::Entropy& entropy() override { return *this; }
  env::LogSink& log() override { return *this; }
  absl::StatusOr<std::string> CopyOfMetadata() override { return Unused(); }
  absl::Status Perform(const std::string&, const std::vector<backup::Transfer>&) override {
    return Unused();
  }
  absl::Status Sleep(Duration) override { return Unused(); }
  absl::StatusOr<backup::LocationSettings> ReadSettings(const std::string&) override {
    return Unused();
  }
  absl::StatusOr<std::shared_ptr<backup::ObjectStore>> OpenStore(
      const backup::LocationSettings&) override {
    return Unused();
  }

 private:
  static absl::Status Unused() { return absl::UnimplementedError("there is no location"); }
  void Fill(std::span<uint8_t>) override {}
  bool Enabled(env::LogLevel) const override { return false; }
  void Log(env::LogLevel, std::string_view, std::string_view) override {}

  HistoryCluster& cluster_;
  const Identity identity_ = {.name = "bridge", .cluster = "cluster"};
};

class ProjectsHistory {
 public:
  ProjectsHistory(uint64_t seed, bool prints, Counts& seen)
      : random_(seed), history_(seed), prints_(prints), seen_(seen) {
    history_.before_call = [this](const metadata::Caller& caller) { BeforeCall(caller); };
    history_.on_call = [this](const Message& request, const absl::Status& status) {
      AfterCall(request, status);
    };
  }

  // Returns the number of calls.
  int Run() {
    for (int step = 0; calls_ < kCallsPerHistory && !testing::Test::HasFailure(); ++step) {
      if (step % 50 == 0) AddTenants();
      if (step % 10 == 0) Schedules(cluster()).Run();
      if (step % 400 == 399) Remove(kTenants[random_.Below(std::size(kTenants))]);
      history_.Step();
      const char* name = kMethodsOfOwners[random_.Below(std::size(kMethodsOfOwners))];
      history_.Step(*std::ranges::find(AllAdminMethods(), name, &AdminMethod::name));
      if (step % 20 == 0) ExpectIndexesAsIfLoaded();
    }
    for (const AdminMethod& method : AllAdminMethods()) {
      seen_[std::string(method.name)] += static_cast<int>(history_.SuccessesOf(method));
    }
    for (const auto& [name, key] : std::map(records().project_names)) Remove(name);
    EXPECT_EQ(ProjectScan(records()).faults, std::set<std::string>());
    return calls_;
  }

 private:
  HistoryCluster& cluster() { return history_.cluster(); }
  const metadata::Records& records() { return cluster().state().records(); }
  template <class... Parts>
  bool Try(std::string_view method, const Parts&... text) {
    return cluster().Call(method, absl::StrCat(text...)).ok();
  }

  // As their administrator would, also after a removal.
  void AddTenants() {
    Try("BackupScheduleChange", "schedule { name: 'a' interval_seconds: 1 retention { last: 2 } }");
    Try("BackupScheduleChange", "schedule { name: 'b' interval_seconds: 1 retention { last: 1 } ",
        "tags { name: 'k1' } }");
    for (int i = 1; i <= 3; ++i) {
      const std::string name = kTenants[i - 1], of = "project: '" + name + "' ";
      if (Try("ProjectCreate", "name: '", name, "'")) {
        EXPECT_EQ(ProjectScan(records()).uses[name], ProjectScan::Amounts()) << name;
      }
      Try("ProjectUpdate", "name: '", name, "' settings { all_templates: true objects: ", 4 + 3 * i,
          " volume_bytes: 10000000000 snapshot_bytes: ",
          random_.OneIn(1, 3) ? 1500000 : 10000000000, " }");
      Try("TokenCreate", of, "name: 'of-", name, "' role: ACCESS_ROLE_OPERATE");
      Try("ProjectAssign", of, "host: 'host", i, "'");
      Try("IscsiChange", "commands { create_initiator { initiator: 'iqn.2020-01.a:", i, "' } }");
      Try("ProjectAssign", of, "initiator: 'iqn.2020-01.a:", i, "'");
      Try("VolumeCreate", "name: '", name, "-a' template_name: 't' size_bytes: 1048576");
      if (random_.OneIn(1, 2)) Try("IscsiChange", "commands { create_target: '", name, "-a' }");
      if (random_.OneIn(1, 2)) Enroll(name);
    }
  }

  // With the tenant's token.
  void Enroll(const std::string& project) {
    VolumeUpdateRequest update;
    update.set_name(project + "-a");
    backup::SetTag(*update.mutable_tags(), "vc-policy", "a");
    const auto visitor = std::make_shared<metadata::Visitor>();
    visitor->set_key(metadata::Visitor::TOKEN);
    for (const auto& [key, record] : records().tokens.all()) {
      if (record.token().name() == "of-" + project) visitor->set_token_digest(record.digest());
    }
    cluster().Call(update, metadata::Caller().As(visitor)).IgnoreError();
  }

  void BeforeCall(const metadata::Caller& caller) {
    tenant_.clear();
    for (const auto& [key, record] : records().tokens.all()) {
      if (caller.visitor() != nullptr && record.digest() == caller.visitor()->token_digest()) {
        tenant_ = record.token().project();
      }
    }
    if (!scan_ || scanned_version_ != cluster().state().version()) Scan();
  }

  void Scan() {
    scan_ = std::make_unique<ProjectScan>(records());
    scanned_version_ = cluster().state().version();
    EXPECT_EQ(scan_->faults, std::set<std::string>());
    for (const auto& [name, key] : records().project_names) {
      EXPECT_EQ(ProjectScan::AmountsOf(records().UseOf(name).all), scan_->uses[name]) << name;
    }
  }

  void AfterCall(const Message& request, const absl::Status& status) {
    ++calls_;
    if (prints_) {
      std::cout << tenant_ << " " << MethodOf(request).name << " { " << request.ShortDebugString()
                << " } " << status.code() << " " << status.message() << std::endl;
    }
    if (status.message().find("roject") != absl::string_view::npos ||
        absl::IsPermissionDenied(status)) {
      ++seen_[std::string(status.message())];
    }
    if (scanned_version_ == cluster().state().version()) return;
    SCOPED_TRACE(
        absl::StrCat(tenant_, " ", request.GetTypeName(), " ", request.ShortDebugString()));
    ProjectScan before = std::move(*scan_);
    Scan();
    const Project* own = metadata::FindProject(records(), tenant_);
    if (own == nullptr) return;
    const ProjectScan::Amounts quota = ProjectScan::AmountsOf(own->quota());
    const ProjectScan::Amounts &was = before.uses[tenant_], &is = scan_->uses[tenant_];
    for (size_t i = 0; i < quota.size(); ++i) {
      if (quota[i] != 0) EXPECT_LE(is[i], std::max(quota[i], was[i])) << "quota " << i;
    }
    if (before.scheduled[tenant_].empty()) return;
    if (quota[2] != 0 && was[2] > quota[2]) EXPECT_LE(is[0], was[0]) << "it grew in an excess";
    for (const uint64_t id : before.scheduled[tenant_]) {
      const Volume* now = records().volumes.Find(id);
      // An admin may have made it bound, or given it a lifetime.
      if (now != nullptr && (now->bound() || now->delete_at_seconds() != 0)) continue;
      EXPECT_TRUE(now == nullptr || !now->deleted()) << "a tenant deleted snapshot " << id;
    }
  }

  // Commands that were undone have left nothing behind.
  void ExpectIndexesAsIfLoaded() {
    metadata::Records loaded;
    ASSERT_EQ(loaded.Load(cluster().fake().store), absl::OkStatus());
    const metadata::Records& r = records();
    EXPECT_EQ(r.cluster.SerializeAsString(), loaded.cluster.SerializeAsString());
    for (size_t i = 0; i < loaded.collections.all.size(); ++i) {
      EXPECT_EQ(r.collections.all[i]->bytes(), loaded.collections.all[i]->bytes());
    }
    const auto indexes = [](const metadata::Records& of) {
      return std::tie(of.sections, of.names, of.expiring, of.trash, of.attachments_by_client,
                      of.behind, of.second_writers, of.targets_served, of.lines_on,
                      of.operations_of, of.clones, of.layer_changes, of.done, of.project_names,
                      of.restricted_clients, of.metadata_use.total.all);
    };
    EXPECT_EQ(indexes(r), indexes(loaded));
  }

  // By pasting what the refusals print, and nothing else.
  void Remove(const std::string& name) {
    cluster().Repair();
    if (metadata::FindProject(records(), name) == nullptr) return;
    Try("SettingsUpdate", "settings { trash_retention_seconds: 3600 }");
    if (random_.OneIn(1, 2)) Try("VolumeDelete", "name: '", name, "-a'");
    cli::RealProgram program(cluster().fake(), cluster().admin());
    const std::string remove = absl::StrCat("project ", name, " delete ", name);
    std::string said;
    for (int round = 0; round < 20; ++round) {
      if (program.Run(remove) == 0) return void(++seen_["ProjectDelete"]);
      const std::string refusal = program.err.str();
      said += refusal;
      static const std::regex command("run 'storpoolctl (.*)'\n");
      for (std::sregex_iterator it(refusal.begin(), refusal.end(), command), end; it != end; ++it) {
        const std::string words = std::regex_replace((*it)[1].str(), std::regex("'"), "");
        EXPECT_EQ(program.Run(words), 0) << said << words << ": " << program.err.str();
        ++seen_["pasted " + words];
      }
      cluster().Run(Duration::Millis(500));
    }
    ADD_FAILURE() << said;
  }

  Random random_;
  RandomHistory history_;
  const bool prints_;
  Counts& seen_;  // successes by method, refusals by their text, and remedies
  int calls_ = 0;
  std::string tenant_;  // of the current call
  std::unique_ptr<ProjectScan> scan_;
  uint64_t scanned_version_ = 0;
};

int CountOf(const Counts& seen, const std::string& pattern) {
  const std::regex wanted(pattern);
  int sum = 0;
  for (const auto& [text, count] : seen) sum += std::regex_search(text, wanted) ? count : 0;
  return sum;
}

// Methods that never succeeded, and refusals and remedies that never occurred.
std::set<std::string> Unreached(Counts& seen) {
  std::set<std::string> left;
  for (const AdminMethod& method : AllAdminMethods()) {
    // The listeners answer the first, and fake peers keep no log for the second.
    if (method.name == "AuditList" || method.name == "DaemonReport") continue;
    if (seen[std::string(method.name)] == 0) left.emplace(method.name);
  }
  for (const char* text : kRefusals) {
    if (CountOf(seen, text) == 0) left.insert(text);
  }
  for (const char* words : kRemedies) {
    if (CountOf(seen, absl::StrCat("^pasted ", words)) == 0) left.insert(words);
  }
  return left;
}

TEST(ProjectsHistoryTest, TheRulesHoldAndEveryProjectCanBeRemoved) {
  Counts seen;
  if (const char* chosen = std::getenv("PROJECTS_SEED")) {
    ProjectsHistory(std::stoull(chosen), /*prints=*/true, seen).Run();
    return;
  }
  // The short run ends once it has reached everything.
  const int calls_min = std::getenv("STORPOOL_TEST_LONG") != nullptr ? kCalls : kCalls / 5;
  int calls = 0;
  for (int seed = 1; calls < calls_min || (calls < 2 * kCalls && !Unreached(seen).empty());
       ++seed) {
    SCOPED_TRACE(absl::StrCat("seed ", seed));
    calls += ProjectsHistory(seed, /*prints=*/false, seen).Run();
    if (HasFailure()) return;
    std::cout << calls << " calls; unreached: " << testing::PrintToString(Unreached(seen))
              << std::endl;
  }
  EXPECT_EQ(Unreached(seen), std::set<std::string>());
}

}  // namespace
}  // namespace storpool::api
