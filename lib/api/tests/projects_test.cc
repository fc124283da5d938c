// Projects: what their tokens can learn and change, and their quotas.
#include "lib/metadata/state/access/projects.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <regex>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/api/testing/tenants.h"
#include "lib/api/wrapped_changes.h"
#include "lib/metadata/state/access/project_scope.h"
#include "lib/metadata/state/errors.h"

namespace storpool::api {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using testing::HasSubstr;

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
    {"SpaceList", "explain: true names: 'acme-v'"},
    {"SpaceList", "explain: true project: 'acme'"},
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
    {"DryRun", ""},
    {"BoundChange", ""},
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

// Without the IDs, which depend on what others have created.
std::string DryRunOfAcme(Tenants& tenants, const Message& request) {
  static const std::regex kIds(R"(\b(id|digest): "[^"]*"|~[\w.]+)");
  if (!CheckHasDryRun(MethodOf(request)).ok()) return "";
  return std::regex_replace(WithoutNumbers(tenants.Ask(DryRunOf(request), "acme")), kIds, "");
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
        EXPECT_EQ(DryRunOfAcme(shared, *request), DryRunOfAcme(alone, *request)) << name;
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
  EXPECT_THAT(tenants.Refusal("ProjectDelete", "name: 'acme'", ""), HasSubstr("token acme: run"));
  EXPECT_THAT(tenants.Refusal("VolumeList", "filter { project: 'typo' }", ""),
              HasSubstr("NOT_FOUND"));
}

}  // namespace
}  // namespace storpool::api
