// Projects: what their tokens can learn and change, and their quotas.
#include "lib/metadata/state/access/projects.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <regex>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/metadata/leader/testing/fake_cluster.h"
#include "lib/metadata/state/access/metadata_budget.h"
#include "lib/metadata/state/access/metadata_use.h"
#include "lib/metadata/state/access/project_scope.h"

namespace storpool::api {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using testing::HasSubstr;

struct Prototypes {
  const Message *request, *answer;
};

const std::map<std::string, Prototypes>& PrototypesByMethod() {
  static const auto* const all = new std::map<std::string, Prototypes>{
#define SP_ADMIN_METHOD(name, Request, Answer) \
  {#name, {&Request::default_instance(), &Answer::default_instance()}},
#include "lib/metadata/state/errors.h"
#include "storpool/v1/admin_methods.inc"
#undef SP_ADMIN_METHOD
  };
  return *all;
}

std::unique_ptr<Message> RequestOf(const std::string& method, const std::string& text) {
  std::unique_ptr<Message> request(PrototypesByMethod().at(method).request->New());
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, request.get())) << text;
  return request;
}

// Projects "acme" and "other", each with a token of its name. Client 1 is acme's.
class Tenants {
 public:
  explicit Tenants(uint32_t level = model::kClusterLevelMax) {
    cluster.Standard();
    cluster.AddClient(1, "acme-host");
    cluster.Run(Duration::Millis(200));
    admin_ = std::make_unique<Admin>(cluster.leader(), cluster.reactor.clock(), Admin::Self());
    metadata::Command raise;
    raise.mutable_raise_cluster_level()->set_to(level);
    EXPECT_EQ(cluster.Do(raise).status(), absl::OkStatus());
    cluster.client(1).Start();
    cluster.Run(Duration::Seconds(1));
    metadata::Command command;
    command.mutable_lock();
    EXPECT_TRUE(cluster.Do(command).ok());
    for (const std::string name : {"acme", "other"}) {
      Must("ProjectCreate", "name: '" + name + "' settings { templates: 't' }");
      metadata::TokenRecord& record = *command.mutable_create_token();
      record.set_digest(name);
      record.mutable_token()->set_name(name);
      record.mutable_token()->set_project(name);
      record.mutable_token()->set_role(ACCESS_ROLE_OPERATE);
      EXPECT_EQ(cluster.Do(command).status(), absl::OkStatus());
    }
    Must("ProjectAssign", "project: 'acme' host: 'acme-host'");
    Must("SettingsUpdate", "settings { trash_retention_seconds: 100000 }");
  }

  using Result = std::optional<absl::StatusOr<std::string>>;
  // `token`: empty for an admin.
  void Begin(const Message& request, const std::string& token, Result& result) {
    auto visitor = std::make_shared<metadata::Visitor>();
    visitor->set_key(token.empty() ? metadata::Visitor::SECRET : metadata::Visitor::TOKEN);
    visitor->set_token_digest(token);
    const std::shared_ptr<Message> answer(
        PrototypesByMethod().at(std::string(MethodOf(request).name)).answer->New());
    admin_->Run(request, answer, metadata::Caller().As(visitor), [&result, answer](absl::Status s) {
      result = s.ok() ? absl::StatusOr<std::string>(answer->ShortDebugString()) : s;
    });
  }
  absl::StatusOr<std::string> Ask(const Message& request, const std::string& token) {
    Result result;
    Begin(request, token, result);
    for (int i = 0; i < 2000 && !result; ++i) cluster.Run(Duration::Millis(50));
    return result.value_or(absl::InternalError("no answer"));
  }
  absl::StatusOr<std::string> Ask(const std::string& method, const std::string& text,
                                  const std::string& token = "acme") {
    return Ask(*RequestOf(method, text), token);
  }
  std::string Must(const std::string& method, const std::string& text,
                   const std::string& token = "") {
    const absl::StatusOr<std::string> answer = Ask(method, text, token);
    EXPECT_EQ(answer.status(), absl::OkStatus()) << method << " " << text;
    return answer.value_or("");
  }
  std::string Refusal(const std::string& method, const std::string& text,
                      const std::string& token = "acme") {
    return Ask(method, text, token).status().ToString();
  }
  std::string IdOf(const std::string& name) {
    return "~" + cluster.state().FindVolume(name).value().global_id();
  }

  metadata::FakeCluster cluster;

 private:
  std::unique_ptr<Admin> admin_;
};

// A request that succeeds, or nearly so, of each method that is open to projects.
const std::multimap<std::string, std::string> kPlausibleRequests = {
    {"Status", ""},
    {"ServiceList", ""},
    {"PlacementGroupList", ""},
    {"TaskList", ""},
    {"TrafficList", ""},
    {"Changes", ""},
    {"DiskList", ""},
    {"TemplateList", ""},
    {"ProjectList", ""},
    {"AccessStatus", ""},
    {"ClusterLevel", ""},
    {"VolumeList", ""},
    {"SnapshotList", ""},
    {"VolumeCreate", "name: 'acme-new' size_bytes: 4096"},
    {"VolumeInfo", "name: 'acme-v'"},
    {"VolumeInfo", "name: 'acme-s' snapshot: true"},
    {"VolumeDescribe", "name: 'acme-v'"},
    {"VolumeUpdate", "name: 'acme-v' size_add_bytes: 4096"},
    {"VolumeUpdate", "name: 'acme-s' snapshot: true bind: false"},
    {"VolumeDelete", "name: 'acme-none'"},
    {"VolumeDelete", "name: 'acme-none' snapshot: true"},
    {"VolumeStatus", ""},
    {"VolumeFreeze", "name: 'acme-none'"},
    {"VolumeRevert", "name: 'acme-v' to_snapshot: 'acme-s'"},
    {"VolumeRebase", "name: 'acme-v' parent: 'acme-s'"},
    {"SnapshotCreate", "volumes { volume: 'acme-v' } volumes { volume: 'acme-w' } group: true"},
    {"SnapshotChanges", "snapshot: 'acme-s'"},
    {"SpaceList", ""},
    {"SpaceList", "snapshots: true"},
    {"VolumeUndelete", "name: 'acme-none'"},
    {"TrashList", ""},
    {"TrashPurge", "name: 'acme-none'"},
    {"TrashPurge", "all: true"},
    {"Attach", "volume: 'acme-w' client: 1"},
    {"Detach", "volume: 'acme-w' client: 1 force: true"},
    {"AttachReconnect", "volume: 'acme-w' client: 1"},
    {"AttachList", ""},
    {"Reassign", "entries { volume: 'acme-w' rw: 1 }"},
    {"ClientStatus", ""},
    {"IscsiList", ""},
    {"IscsiChange", ""},
};

// Calls `ask` with each field of `part`, which is within the request, naming each object in turn.
void NameEachObject(Message& part, const std::vector<std::string>& names,
                    const std::function<void()>& ask) {
  const google::protobuf::Reflection& values = *part.GetReflection();
  const std::unique_ptr<Message> before(part.New());
  before->CopyFrom(part);
  for (int i = 0; i < part.GetDescriptor()->field_count(); ++i) {
    const FieldDescriptor* field = part.GetDescriptor()->field(i);
    const bool is_list = field->is_repeated();
    if (field->name() == "request_id" || field->name() == "tags") continue;
    if (field->type() == FieldDescriptor::TYPE_MESSAGE) {
      NameEachObject(!is_list ? *values.MutableMessage(&part, field)
                     : values.FieldSize(part, field) == 0
                         ? *values.AddMessage(&part, field)
                         : *values.MutableRepeatedMessage(&part, field, 0),
                     names, ask);
    } else if (field->type() == FieldDescriptor::TYPE_UINT32) {  // the other project's client
      is_list ? values.AddUInt32(&part, field, 2) : values.SetUInt32(&part, field, 2);
      ask();
    } else if (field->type() == FieldDescriptor::TYPE_STRING) {
      for (const std::string& name : names) {
        is_list ? values.AddString(&part, field, name) : values.SetString(&part, field, name);
        ask();
        part.CopyFrom(*before);
      }
    }
    part.CopyFrom(*before);
  }
}

// Returns the names of what is not acme's. With `remain` false, they are all gone again.
std::vector<std::string> Populate(Tenants& tenants, bool remain) {
  for (const std::string project : {"acme", "other"}) {
    for (const char* name : {"-v", "-w", "-trashed"}) {
      tenants.Must("VolumeCreate", absl::StrCat("size_bytes: 4096 name: '", project, name, "'"),
                   project);
    }
    tenants.Must("SnapshotCreate",
                 absl::StrCat("volumes { volume: '", project, "-v' name: '", project, "-s' }"),
                 project);
    tenants.Must("IscsiChange", "commands { create_initiator { initiator: '" + project + "-i' } }");
    tenants.Must("ProjectAssign",
                 absl::StrCat("project: '", project, "' initiator: '", project, "-i'"));
  }
  tenants.Must("VolumeCreate", "name: 'plain' size_bytes: 4096 template_name: 't'");
  std::vector<std::string> names = {"other-i", "other-host", "other-template", "other"};
  for (const char* name : {"other-v", "other-s", "other-trashed", "plain"}) {
    names.insert(names.end(), {name, tenants.IdOf(name)});
  }
  if (remain) {
    tenants.cluster.AddClient(2, "other-host");
    tenants.cluster.Run(Duration::Seconds(1));
    tenants.Must("ProjectAssign", "project: 'other' host: 'other-host'");
    tenants.Must("Attach", "volume: 'other-v' client: 2", "other");
    tenants.Must("PlacementGroupUpdate", "name: 'other' add_disks: 10");
    tenants.Must("TemplateCreate", "name: 'other-template' replication: 1 place_all: 'other'");
    tenants.Must("IscsiChange", "commands { create_target: 'other-w' }", "other");
    tenants.Must("VolumeDelete", "name: 'other-trashed'", "other");
    return names;
  }
  for (const std::string name : {"other-v", "other-w", "other-trashed", "plain"}) {
    tenants.Must("VolumeDelete", "skip_trash: true name: '" + name + "'");
  }
  tenants.Must("VolumeDelete", "name: 'other-s' snapshot: true");
  tenants.Must("IscsiChange", "commands { delete_initiator: 'other-i' }");
  tenants.cluster.Run(Duration::Seconds(30));
  tenants.Must("TokenDelete", "name: 'other'");
  tenants.Must("ProjectDelete", "name: 'other'");
  return names;
}

// Counters, times and free space are the cluster's.
std::string WithoutNumbers(const absl::StatusOr<std::string>& answer) {
  static const std::regex kNumbers(R"(\w+: -?[0-9]+ ?|@[0-9]+)");
  return answer.ok() ? std::regex_replace(*answer, kNumbers, "")
                     : metadata::ToApiError(answer.status()).ShortDebugString();
}

TEST(ProjectsTest, ObjectsOfOthersGiveTheSameAnswersAsMissingOnes) {
  Tenants shared, alone;
  const std::vector<std::string> names = Populate(shared, /*remain=*/true);
  ASSERT_EQ(Populate(alone, /*remain=*/false), names);
  const auto state_of_other = [&shared] {
    std::string all;
    for (const char* list :
         {"VolumeList", "SnapshotList", "TrashList", "AttachList", "IscsiList"}) {
      all += std::regex_replace(shared.Must(list, "", "other"),
                                std::regex("left_seconds: [0-9]+|generation: [0-9]+$"), "");
    }
    return all;
  };
  const std::string before = state_of_other();
  int asked = 0;
  for (const auto& [method, prototypes] : PrototypesByMethod()) {
    if (!MethodOf(*prototypes.request).is_open_to_projects()) continue;
    const auto [first, end] = kPlausibleRequests.equal_range(method);
    EXPECT_NE(first, end) << method << " is open to projects, and needs a row here";
    for (auto row = first; row != end; ++row) {
      const std::unique_ptr<Message> request = RequestOf(method, row->second);
      const auto compare = [&, &name = method] {
        ++asked;
        EXPECT_EQ(WithoutNumbers(shared.Ask(*request, "acme")),
                  WithoutNumbers(alone.Ask(*request, "acme")))
            << name << " " << request->ShortDebugString();
      };
      NameEachObject(*request, names, compare);
      compare();
    }
  }
  EXPECT_GT(asked, 1000);
  EXPECT_EQ(state_of_other(), before);
}

TEST(ProjectsTest, CallsAboutTheWholeClusterAreRefused) {
  Tenants tenants;
  for (const auto& [method, prototypes] : PrototypesByMethod()) {
    const AdminMethod row = MethodOf(*prototypes.request);
    const bool proves_itself =
        row.access == AdminMethod::Access::kTicket || row.access == AdminMethod::Access::kJoinToken;
    if (row.is_open_to_projects() || proves_itself) continue;
    EXPECT_THAT(tenants.Refusal(method, ""), HasSubstr("PERMISSION_DENIED: token acme belongs to"));
  }
}

void ExpectClassified(const Descriptor& message) {
  for (int i = 0; i < message.field_count(); ++i) {
    const FieldDescriptor& field = *message.field(i);
    const std::optional<metadata::FieldClass> of_class = metadata::ClassOfField(field);
    EXPECT_TRUE(of_class.has_value())
        << field.full_name() << " needs a class in lib/metadata/state/access/project_scope.cc";
    if (of_class == metadata::FieldClass::kNested) ExpectClassified(*field.message_type());
  }
}

TEST(ProjectsTest, EveryFieldThatAProjectCanSendHasAClass) {
  for (const auto& [method, prototypes] : PrototypesByMethod()) {
    if (MethodOf(*prototypes.request).is_open_to_projects()) {
      ExpectClassified(*prototypes.request->GetDescriptor());
    }
  }
  // Other kinds of command are refused as a whole.
  const Descriptor& command = *metadata::Command::descriptor();
  for (int i = 0; i < command.field_count(); ++i) {
    const FieldDescriptor& field = *command.field(i);
    const std::optional<metadata::FieldClass> of_class = metadata::ClassOfField(field);
    EXPECT_TRUE(of_class.has_value() || field.containing_oneof() != nullptr) << field.full_name();
    if (of_class == metadata::FieldClass::kNested) ExpectClassified(*field.message_type());
  }
}

// The volume leaves the project after the request was checked, and before its command is applied.
TEST(ProjectsTest, AChangeOfOwnerCannotComeBetween) {
  Tenants tenants;
  tenants.Must("VolumeCreate", "name: 'lent' size_bytes: 4096 template_name: 't'");
  tenants.Must("ProjectAssign", "project: 'acme' volume: 'lent'");
  Tenants::Result removed, deleted;
  tenants.Begin(*RequestOf("ProjectAssign", "project: 'acme' volume: 'lent' remove: true"), "",
                removed);
  tenants.Begin(*RequestOf("VolumeDelete", "name: 'lent'"), "acme", deleted);
  tenants.cluster.Run(Duration::Seconds(1));
  EXPECT_TRUE(absl::IsNotFound(deleted.value_or("").status()));
  EXPECT_TRUE(tenants.cluster.state().FindVolume("lent").ok());
}

TEST(ProjectsTest, RacingCreatesNeverExceedAQuota) {
  Tenants tenants;
  tenants.Must("VolumeCreate", "name: 'acme-v' size_bytes: 4096", "acme");
  tenants.Must("Attach", "volume: 'acme-v' client: 1", "acme");
  tenants.Must("SnapshotCreate", "volumes { volume: 'acme-v' name: 'acme-s' }", "acme");
  tenants.Must("ProjectUpdate", "name: 'acme' settings { volume_bytes: 24576 }");
  const std::string kinds[] = {"size_bytes: 4096", "base_on: 'acme-v'", "parent: 'acme-s'"};
  std::vector<Tenants::Result> results(30);
  for (size_t i = 0; i < results.size(); ++i) {
    tenants.Begin(
        *RequestOf("VolumeCreate", absl::StrCat("name: 'acme-", i, "' ", kinds[(i + 1) % 3])),
        "acme", results[i]);
  }
  tenants.cluster.Run(Duration::Seconds(30));
  EXPECT_EQ(std::ranges::count_if(results, [](const auto& one) { return one && one->ok(); }), 5);
  EXPECT_EQ(tenants.cluster.state().records().UseOf("acme").all.volume_bytes(), 24576u);
}

TEST(ProjectsTest, EveryWayToGrowMeetsTheQuotaAndTheTrashCounts) {
  Tenants tenants;
  tenants.Must("VolumeCreate", "name: 'acme-v' size_bytes: 8192", "acme");
  tenants.Must("SnapshotCreate", "volumes { volume: 'acme-v' name: 'acme-s' }", "acme");
  tenants.Must("VolumeUpdate", "name: 'acme-v' size_bytes: 4096 shrink_ok: true", "acme");
  tenants.Must("VolumeCreate", "name: 'acme-w' size_bytes: 4096", "acme");
  tenants.Must("VolumeDelete", "name: 'acme-w'", "acme");
  tenants.Must("VolumeCreate", "name: 'plain' size_bytes: 4096 template_name: 't'");
  tenants.Must("ProjectUpdate",
               "name: 'acme' settings { volume_bytes: 8192 snapshot_bytes: 8192 }");
  for (const auto& [method, text] : std::vector<std::pair<std::string, std::string>>{
           {"VolumeCreate", "name: 'acme-x' size_bytes: 4096"},
           {"VolumeCreate", "size_bytes: 4096"},
           {"VolumeCreate", "name: 'acme-x' parent: 'acme-s'"},
           {"VolumeCreate", "name: 'acme-x' base_on: 'acme-v'"},
           {"VolumeUpdate", "name: 'acme-v' size_add_bytes: 4096"},
           {"VolumeRevert", "name: 'acme-v' to_snapshot: 'acme-s' revert_size: true"},
           {"VolumeFreeze", "name: 'acme-v'"},
           {"SnapshotCreate", "volumes { volume: 'acme-v' }"}}) {
    EXPECT_THAT(tenants.Refusal(method, text),
                testing::AllOf(HasSubstr("RESOURCE_EXHAUSTED"), HasSubstr("8 KiB")))
        << method << " " << text;
  }
  EXPECT_THAT(tenants.Refusal("ProjectAssign", "project: 'acme' volume: 'plain'", ""),
              HasSubstr("quota"));
  EXPECT_THAT(
      tenants.Refusal("VolumeCreate", "name: 'acme-x' size_bytes: 4096 template_name: 't'", ""),
      HasSubstr("trash"));
  tenants.Must("VolumeUndelete", "name: 'acme-w'", "acme");
  tenants.Must("VolumeDelete", "name: 'acme-w' skip_trash: true", "acme");
  tenants.cluster.Run(Duration::Seconds(30));
  tenants.Must("ProjectUpdate", "name: 'acme' settings { objects: 2 }");
  EXPECT_THAT(tenants.Refusal("VolumeCreate", "size_bytes: 4096"), HasSubstr("objectQuota"));
  tenants.Must("ProjectUpdate", "name: 'acme' settings { objects: 0 }");
  tenants.Must("VolumeCreate", "size_bytes: 4096", "acme");
}

constexpr int64_t kSmallRoomBytes = 4 << 20;

class BudgetsTest : public testing::Test, protected Tenants {
 protected:
  explicit BudgetsTest(uint32_t level = model::kClusterLevelMax) : Tenants(level) {
    for (const uint32_t node : {1u, 2u}) SetDiskSize(node, 32 * kSmallRoomBytes);
  }
  void SetDiskSize(uint32_t node, uint64_t size_bytes) {
    cluster.node(node).Kill(true);
    cluster.node(node).disks[0].set_size_bytes(size_bytes);
    cluster.node(node).Start();
    cluster.Run(Duration::Seconds(10));
  }
  const metadata::Records& records() { return cluster.state().records(); }
  int64_t Used(const std::string& project = "acme") {
    return metadata::MetadataUseOf(records(), project).all;
  }
  int64_t StoredBytes() {
    int64_t bytes = 0;
    const auto add = [&bytes](std::string_view key, std::string_view value) {
      bytes += std::ssize(key) + std::ssize(value);
      return true;
    };
    EXPECT_TRUE(cluster.store.Scan("", add).ok());
    return bytes;
  }
  static std::string TagsText(int count, size_t value_bytes = 199) {
    std::string text;
    for (int i = 0; i < count; ++i) {
      absl::StrAppend(&text, " tags { name: 't", i, "' value: '", std::string(value_bytes, 'v'),
                      "' }");
    }
    return text;
  }
  // Repeats the request until it is refused, which must be for a budget. Returns the message.
  std::string Fill(const std::string& method, const std::string& text,
                   const std::string& token = "acme") {
    absl::Status status;
    for (int i = 0; i < 5000 && status.ok(); ++i) status = Ask(method, text, token).status();
    EXPECT_EQ(ErrorReason(status), reasons::kMetadataBudgetExceeded) << status;
    return std::string(status.message());
  }
};

TEST_F(BudgetsTest, TheDefaultsFollowTheRoomOfMostNodes) {
  EXPECT_THAT(
      Must("ProjectList", "name: 'acme'"),
      testing::AllOf(HasSubstr("budget_bytes: 524288"), HasSubstr("budget_bytes: 1572864")));
  EXPECT_THAT(Must("ProjectList", "", "acme"), testing::Not(HasSubstr("shared_metadata")));
  SetDiskSize(1, uint64_t{10} << 30);
  EXPECT_EQ(metadata::SharedMetadataBudget(records()), 120u << 20);
}

TEST_F(BudgetsTest, HundredsOfOrdinaryObjectsFitAndAreCountedInFull) {
  const int64_t stored = StoredBytes(), used = Used();
  for (int i = 0; i < 300; ++i) {
    const std::string name = absl::StrCat("'acme-", i, "'");
    Must("VolumeCreate", "size_bytes: 4096 name: " + name + TagsText(5, 20), "acme");
    Must("SnapshotCreate", "volumes { volume: " + name + " }" + TagsText(5, 20), "acme");
    Must("Attach", "client: 1 volume: " + name, "acme");
  }
  EXPECT_GE(Used() - used, StoredBytes() - stored);
  const int64_t counted = Used();
  cluster.StopLeader();
  cluster.StartLeader();
  EXPECT_EQ(Used(), counted);
}

TEST_F(BudgetsTest, NoWayToGrowPassesTheBudget) {
  std::string group;
  for (int i = 0; i < 20; ++i) {
    Must("VolumeCreate", absl::StrCat("size_bytes: 4096 name: 'acme-", i, "'"), "acme");
    absl::StrAppend(&group, " volumes { volume: 'acme-", i, "' }");
  }
  EXPECT_THAT(Refusal("SnapshotCreate", group + TagsText(256)), HasSubstr("metadata budget"));
  EXPECT_THAT(Fill("VolumeCreate", "size_bytes: 4096" + TagsText(256)),
              HasSubstr("storpoolctl project acme update metadataBudget SIZE"));
  Fill("VolumeCreate", "base_on: 'acme-0'" + TagsText(20));
  Fill("SnapshotCreate", "volumes { volume: 'acme-0' }");
  EXPECT_THAT(Refusal("VolumeUpdate", "name: 'acme-1'" + TagsText(20)), HasSubstr("budget"));
  EXPECT_LE(Used(), kSmallRoomBytes / 8);
  EXPECT_THAT(Refusal("VolumeCreate", "size_bytes: 4096 name: 'acme-1'"),
              HasSubstr("ALREADY_EXISTS"));
  Must("VolumeCreate", "size_bytes: 4096", "other");
  Must("ProjectUpdate", "name: 'acme' settings { metadata_budget_bytes: 600000 }");
  Must("VolumeUpdate", "name: 'acme-1'" + TagsText(20), "acme");
}

TEST_F(BudgetsTest, RacingRequestsNeverExceedTheBudget) {
  std::vector<Result> results(30);
  for (Result& result : results) {
    Begin(*RequestOf("VolumeCreate", "size_bytes: 4096" + TagsText(256)), "acme", result);
  }
  cluster.Run(Duration::Seconds(30));
  EXPECT_EQ(std::ranges::count_if(results, [](const auto& one) { return one && one->ok(); }), 9);
}

TEST_F(BudgetsTest, ProjectsTogetherMeetTheSharedBudgetAndASmallOneKeepsItsShare) {
  Must("ProjectUpdate", "name: 'acme' settings { metadata_budget_bytes: 100000000 }");
  const std::string large = "size_bytes: 4096" + TagsText(256);
  EXPECT_THAT(Fill("VolumeCreate", large), HasSubstr("mgmtConfig sharedMetadataBudget SIZE"));
  Fill("VolumeCreate", large, "other");
  EXPECT_GT(Used("other"), kSmallRoomBytes / 32);
  EXPECT_LE(Used() + Used("other"), kSmallRoomBytes / 2);
  Must("SettingsUpdate", "settings { shared_metadata_budget_bytes: 3000000 }");
  Must("VolumeCreate", large, "acme");
}

class BudgetsAtLevel5Test : public BudgetsTest {
 protected:
  BudgetsAtLevel5Test() : BudgetsTest(5) {}
};

TEST_F(BudgetsAtLevel5Test, AProjectThatTheUpgradeFindsOverItsBudgetKeepsWorking) {
  for (int i = 0; i < 40; ++i) {
    Must("VolumeCreate", absl::StrCat("size_bytes: 8192 name: 'acme-", i, "'", TagsText(256)),
         "acme");
  }
  Must("SnapshotCreate", "volumes { volume: 'acme-0' name: 'acme-s' }", "acme");
  EXPECT_THAT(Refusal("ProjectUpdate", "name: 'acme' settings { metadata_budget_bytes: 1 }", ""),
              HasSubstr("level 6"));
  Must("ClusterLevelRaise", "");
  EXPECT_THAT(Refusal("VolumeCreate", "size_bytes: 4096"), HasSubstr("metadata budget"));
  for (const auto& [method, text] : std::vector<std::pair<std::string, std::string>>{
           {"VolumeRevert", "name: 'acme-0' to_snapshot: 'acme-s'"},
           {"VolumeUpdate", "name: 'acme-0' size_bytes: 4096 shrink_ok: true"},
           {"VolumeUpdate", "name: 'acme-0' size_add_bytes: 1048576 limits { iops: 100 }"},
           {"VolumeUpdate", "name: 'acme-0' template_name: 't' tags { name: 't1' }"},
           {"VolumeUpdate", "name: 'acme-0' tags { name: 't2' value: 'short' }"},
           {"Attach", "volume: 'acme-0' client: 1"},
           {"Reassign", "entries { volume: 'acme-1' rw: 1 }"},
           {"Detach", "volume: 'acme-0' client: 1"},
           {"VolumeDelete", "name: 'acme-2'"},
           {"VolumeUndelete", "name: 'acme-2'"},
           {"VolumeDelete", "name: 'acme-2'"},
           {"TrashPurge", "all: true"}}) {
    Must(method, text, "acme");
  }
  Must("VolumeCreate", "name: 'acme-x' size_bytes: 4096 template_name: 't'" + TagsText(256));
  Must("VolumeCreate", "size_bytes: 4096", "other");
}

TEST_F(BudgetsTest, UseFollowsAVolumeToItsOwnerAndEndsWithIt) {
  const int64_t empty = Used();
  Must("VolumeCreate", "name: 'plain' size_bytes: 4096 template_name: 't'");
  Must("Attach", "volume: 'plain' client: 1");
  EXPECT_EQ(Used(), empty);
  Must("ProjectAssign", "project: 'acme' volume: 'plain'");
  EXPECT_GE(metadata::MetadataUseOf(records(), "acme").of_sessions,
            metadata::kAttachmentOverheadBytes);
  Must("Detach", "volume: 'plain' client: 1");
  Must("VolumeDelete", "name: 'plain'", "acme");
  EXPECT_GT(Used(), empty);
  Must("TrashPurge", "all: true", "acme");
  EXPECT_EQ(Used(), empty);
}

TEST_F(BudgetsTest, TheTargetsAndInitiatorsOfAProjectCount) {
  Must("VolumeCreate", "name: 'acme-v' size_bytes: 4096", "acme");
  Must("IscsiChange", "commands { create_initiator { initiator: 'iqn.a' } }");
  Must("ProjectAssign", "project: 'acme' initiator: 'iqn.a'");
  for (const std::string command :
       {"create_target: 'acme-v'", "add_initiator_network { of: 'iqn.a' net: '10.0.0.0/24' }"}) {
    const int64_t before = Used();
    Must("IscsiChange", "commands { " + command + " }", "acme");
    EXPECT_GT(Used(), before) << command;
  }
}

TEST_F(BudgetsTest, WhatAHostReportsIsBounded) {
  absl::Status status;
  metadata::Command keep, report;
  for (int i = 0; i < 256; ++i) {
    keep.mutable_keep_reservations()->mutable_reservations()->add_registrations()->set_initiator(
        std::string(200, 'i'));
  }
  for (int i = 0; i < 12; ++i) {
    Must("VolumeCreate", absl::StrCat("size_bytes: 4096 name: 'acme-", i, "'"), "acme");
    Must("Attach", absl::StrCat("client: 1 volume: 'acme-", i, "'"), "acme");
  }
  for (const auto& [key, record] : std::map(records().attachments.all())) {
    metadata::AttachmentChanged& change = *report.mutable_attachment_changed();
    change.set_volume(key.first);
    change.set_client(1);
    change.set_generation(record.attachment().generation());
    change.set_attached(true);
    change.set_device(std::string(8000, 'd'));
    EXPECT_EQ(cluster.Do(report).status(), absl::OkStatus());
    EXPECT_LT(records().attachments.Find(key)->ByteSizeLong(), 1000u);
    keep.mutable_keep_reservations()->set_volume(key.first);
    keep.mutable_keep_reservations()->set_client(1);
    keep.mutable_keep_reservations()->set_generation(change.generation());
    status = cluster.Do(keep).status();
  }
  EXPECT_EQ(ErrorReason(status), reasons::kMetadataBudgetExceeded) << status;
  EXPECT_LE(Used(), kSmallRoomBytes / 8);
}

TEST_F(BudgetsTest, AJoinTokenAdmitsNoMoreHostsThanFit) {
  Must("ProjectUpdate", "name: 'acme' settings { metadata_budget_bytes: 5000 }");
  const auto join = [this](const std::string& name) {
    metadata::Command command;
    RestrictedJoinRequest& request = *command.mutable_change_restriction()->mutable_join();
    request.set_name(name);
    request.set_token_digest(std::string(32, name[0]));
    request.mutable_claim()->mutable_restriction()->set_project("acme");
    return cluster.Do(command).status();
  };
  EXPECT_EQ(join("a"), absl::OkStatus());
  EXPECT_EQ(ErrorReason(join("b")), reasons::kMetadataBudgetExceeded);
}

TEST_F(BudgetsTest, ScheduledSnapshotsGoOnInAFullProjectButNotWithoutEnd) {
  const std::string scheduled =
      "volumes { volume: 'acme-v' } tags { name: 'backup-schedule' value: 'daily' }" + TagsText(50);
  for (int round = 0; round < 3; ++round) {
    Must("VolumeCreate", "name: 'acme-v' size_bytes: 4096", "acme");
    Must("ProjectUpdate", "name: 'acme' settings { metadata_budget_bytes: 1 }");
    Fill("SnapshotCreate", scheduled, "");
    EXPECT_NEAR(static_cast<double>(Used()), kSmallRoomBytes / 32.0, 15000);
    Must("VolumeDelete", "name: 'acme-v' skip_trash: true", "acme");
    Must("ProjectUpdate", "name: 'acme' settings { metadata_budget_bytes: 0 }");
  }
  EXPECT_THAT(Refusal("VolumeCreate", "size_bytes: 4096"), HasSubstr("of deleted volumes"));
}

TEST_F(BudgetsTest, DeletionsThatWaitForADiskAreBounded) {
  cluster.node(3).drops = false;
  absl::Status status;
  for (int i = 0; i < 2000 && status.ok(); ++i) {
    status = Ask("VolumeCreate", "name: 'acme-v' size_bytes: 4096").status();
    if (status.ok()) Must("VolumeDelete", "name: 'acme-v' skip_trash: true", "acme");
  }
  EXPECT_THAT(status.ToString(), HasSubstr("have not finished"));
  cluster.node(3).drops = true;
  SetDiskSize(3, 32 * kSmallRoomBytes);
  Must("VolumeCreate", "name: 'acme-v' size_bytes: 4096", "acme");
}

TEST_F(BudgetsTest, AProjectsManyRequestsDisplaceOnlyItsOwn) {
  const std::string once = "name: 'other-v' size_bytes: 4096 request_id: 'once'";
  Must("VolumeCreate", once, "other");
  Must("VolumeCreate", "name: 'acme-v' size_bytes: 4096", "acme");
  const int64_t stored = StoredBytes();
  for (int i = 0; i < 1000; ++i) {
    Must("VolumeUpdate",
         absl::StrCat("name: 'acme-v' request_id: '", std::string(120, 'r'), i, "'"), "acme");
  }
  EXPECT_LE(StoredBytes() - stored, kSmallRoomBytes / 32);
  EXPECT_TRUE(records().done.contains({"acme", std::string(120, 'r') + "999"}));
  Must("VolumeCreate", once, "other");
}

TEST(ProjectsTest, QosMaximaReachTheClient) {
  Tenants tenants;
  tenants.Must("VolumeCreate", "name: 'acme-v' size_bytes: 4096", "acme");
  tenants.Must("Attach", "volume: 'acme-v' client: 1", "acme");
  tenants.Must("ProjectUpdate", "name: 'acme' settings { max_iops: 500 }");
  tenants.cluster.Run(Duration::Seconds(1));
  const Section& told = tenants.cluster.client(1).sections.at("attachments/1");
  EXPECT_EQ(told.attachments().volumes(0).limits().iops(), 500u);
  EXPECT_THAT(tenants.Refusal("VolumeUpdate", "name: 'acme-v' limits { iops: 501 }"),
              HasSubstr("at most 500 IOPS"));
}

TEST(ProjectsTest, APublicSnapshotCanBeClonedButNotChanged) {
  Tenants tenants;
  tenants.Must("VolumeCreate", "name: 'other-v' size_bytes: 4096", "other");
  tenants.Must("SnapshotCreate", "volumes { volume: 'other-v' name: 'other-s' }", "other");
  const std::string publish = "name: 'other-s' snapshot: true is_public: true";
  EXPECT_THAT(tenants.Refusal("VolumeUpdate", publish, "other"), HasSubstr("may not use"));
  tenants.Must("VolumeUpdate", publish);
  tenants.Must("VolumeCreate", "name: 'acme-c' parent: 'other-s'", "acme");
  EXPECT_THAT(tenants.Must("SnapshotList", "", "acme"), testing::Not(HasSubstr("other-v")));
  EXPECT_THAT(tenants.Refusal("VolumeDelete", "name: 'other-s' snapshot: true"),
              HasSubstr("is public"));
}

TEST(ProjectsTest, ATemplateGivesNoWayToAnothersSnapshot) {
  Tenants tenants;
  tenants.Must("VolumeCreate", "name: 'other-v' size_bytes: 4096", "other");
  tenants.Must("SnapshotCreate", "volumes { volume: 'other-v' name: 'other-s' }", "other");
  tenants.Must("TemplateUpdate", "name: 't' parent: 'other-s'");
  EXPECT_THAT(tenants.Refusal("VolumeCreate", "name: 'acme-c'"),
              HasSubstr("make that snapshot public"));
  tenants.Must("VolumeCreate", "name: 'other-c'", "other");
  tenants.Must("VolumeUpdate", "name: 'other-s' snapshot: true is_public: true");
  tenants.Must("VolumeCreate", "name: 'acme-c'", "acme");
}

// As the restore of a backup does at its end.
TEST(ProjectsTest, AVolumeJoinsTheProjectOfItsNewName) {
  Tenants tenants;
  tenants.Must("ProjectUpdate", "name: 'acme' settings { volume_bytes: 4096 }");
  tenants.Must("VolumeCreate", "name: 'plain' size_bytes: 4096 template_name: 't'");
  const std::string rename = "name: 'plain' rename: 'acme-v'";
  EXPECT_THAT(tenants.Refusal("VolumeUpdate", rename + " size_add_bytes: 4096", ""),
              HasSubstr("quota"));
  tenants.Must("VolumeUpdate", rename);
  tenants.Must("VolumeInfo", "name: 'acme-v'", "acme");
  EXPECT_THAT(tenants.Refusal("VolumeUpdate", "name: 'acme-v' rename: 'other-v'", ""),
              HasSubstr("reserved"));
}

TEST(ProjectsTest, NothingMovesToAnotherProjectWithItsAttachments) {
  Tenants tenants;
  tenants.Must("VolumeCreate", "name: 'lent' size_bytes: 4096 template_name: 't'");
  tenants.Must("Attach", "volume: 'lent' client: 1");
  EXPECT_THAT(tenants.Refusal("ProjectAssign", "project: 'other' volume: 'lent'", ""),
              HasSubstr("detach"));
  tenants.Must("ProjectAssign", "project: 'acme' volume: 'lent'");
  tenants.Must("ProjectAssign", "project: 'acme' host: 'acme-host' remove: true");
  const std::string move = "project: 'other' host: 'acme-host'";
  EXPECT_THAT(tenants.Refusal("ProjectAssign", move, ""), HasSubstr("detach"));
  tenants.Must("Detach", "volume: 'lent' client: 1", "acme");
  tenants.Must("ProjectAssign", move);
}

TEST(ProjectsTest, RequestIdsAndWatchesAreOfOneProject) {
  Tenants tenants;
  const uint64_t generation = tenants.cluster.state().cluster().generation();
  const std::string create = "size_bytes: 4096 request_id: 'one' name: ";
  tenants.Must("VolumeCreate", create + "'other-v'", "other");
  tenants.Must("VolumeCreate", create + "'acme-v'", "acme");
  tenants.Must("VolumeDelete", "name: 'other-v' skip_trash: true", "other");
  const std::string changes =
      tenants.Must("Changes", absl::StrCat("after_generation: ", generation), "acme");
  EXPECT_THAT(changes, HasSubstr("acme-v"));
  EXPECT_EQ(changes.find("changes {"), changes.rfind("changes {")) << changes;
}

TEST(ProjectsTest, AProjectIsNoLimitInAnOpenCluster) {
  Tenants tenants;
  EXPECT_THAT(tenants.Refusal("AccessLock", "unlock: true", ""), HasSubstr("project"));
  EXPECT_THAT(tenants.Refusal("ProjectDelete", "name: 'acme'", ""),
              HasSubstr("still has token acme"));
  EXPECT_THAT(tenants.Refusal("VolumeList", "filter { project: 'typo' }", ""),
              HasSubstr("NOT_FOUND"));
}

}  // namespace
}  // namespace storpool::api
