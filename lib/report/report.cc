#include "lib/report/report.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "google/protobuf/util/json_util.h"
#include "lib/api/admin_methods.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/secret_text.h"
#include "lib/remedy/remedy.h"
#include "lib/report/archive.h"
#include "lib/report/this_host.h"
#include "storpool/v1/backups.pb.h"

namespace storpool::report {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

constexpr uint32_t kListedMax = 2000;  // volumes, snapshots or attachments
constexpr size_t kAnswerBytesMax = size_t{8} << 20;
constexpr size_t kNameBytesMax = 63;

// Control planes keep what they like in the values of tags.
void HidePrivateFields(Message& message) {
  if (auto* chap = dynamic_cast<IscsiChap*>(&message)) return api::HideSecrets(*chap);
  if (auto* tag = dynamic_cast<Tag*>(&message)) return tag->clear_value();
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  std::vector<const FieldDescriptor*> fields;
  reflection.ListFields(message, &fields);
  for (const FieldDescriptor* field : fields) {
    if (field->type() == FieldDescriptor::TYPE_BYTES) reflection.ClearField(&message, field);
    if (field->message_type() == nullptr) continue;
    if (!field->is_repeated()) {
      HidePrivateFields(*reflection.MutableMessage(&message, field));
      continue;
    }
    for (int i = 0; i < reflection.FieldSize(message, field); ++i) {
      HidePrivateFields(*reflection.MutableRepeatedMessage(&message, field, i));
    }
  }
}

std::string FormatFindings(const StatusAnswer& status) {
  std::string text = status.summary() + "\n";
  for (const Finding& finding : status.findings()) {
    absl::StrAppend(&text, "\n", Finding::Severity_Name(finding.severity()), " [", finding.kind(),
                    "] ", finding.text(), "\n  ", finding.cause(), "\n");
  }
  return text;
}

// A name from the wire as one part of a path.
std::string PathPart(const std::string& name) {
  std::string part = name.empty() ? "unknown" : name.substr(0, kNameBytesMax);
  std::ranges::replace_if(
      part, [](unsigned char c) { return !absl::ascii_isalnum(c) && c != '-' && c != '.'; }, '_');
  if (part.front() == '.') part.front() = '_';
  return part;
}

bool IsRefusal(const absl::Status& why) {
  return absl::IsPermissionDenied(why) || absl::IsUnauthenticated(why);
}

remedy::Remedy RemedyFor(const absl::Status& why, const std::string& host) {
  if (IsRefusal(why)) {
    return remedy::Make(
        "repeat it as root on a host with the cluster file, or with an admin token");
  }
  const std::string machine = host.empty() ? "its host" : "host " + host;
  if (absl::IsUnimplemented(why)) {
    return remedy::Make("install this release, and run {command} too, which adds the stored logs",
                        {{"storpoolctl cluster report FILE"}}, machine);
  }
  return remedy::Make("run {command} too, which adds the stored logs",
                      {{"storpoolctl cluster report FILE"}}, machine);
}

class Collector {
 public:
  Collector(Archive& archive, const Sources& sources)
      : archive_(archive), sources_(sources), end_(sources.now_seconds() + sources.seconds_max) {}

  Contents Run() {
    sources_.progress("Collecting this host's settings and stored logs");
    AddThisHost();
    sources_.progress("Collecting the cluster's findings, versions and configuration");
    const auto status = AddList<StatusRequest>("status");
    if (status.ok()) Add("FINDINGS", FormatFindings(*status));
    const auto metadata = AddList<MetadataStatusRequest>("metadata");
    const auto services = AddList<ServiceListRequest>("services");
    AddOtherLists();
    sources_.progress("Collecting the settings and recent log of each daemon");
    AddMetadataDaemons(metadata.value_or(MetadataStatusAnswer()));
    services.ok() ? AddPeers(*services) : MissPeers(services.status());
    Add("CONTENTS",
        absl::StrCat(absl::StrJoin(contents_.files, "\n"), "\n", FormatGaps(contents_.missing)));
    return std::move(contents_);
  }

 private:
  void Add(const std::string& name, const std::string& text) {
    archive_.Add(name, WithoutSecrets(text));
    contents_.files.push_back(name);
  }

  // Parts with the same cause and remedy share an entry.
  void Miss(const std::string& what, const absl::Status& why, remedy::Remedy remedy) {
    const std::string cause = WithoutSecrets(std::string(why.message()));
    for (Gap& gap : contents_.missing) {
      if (gap.cause != cause || remedy::Format(gap.remedy, "") != remedy::Format(remedy, "")) {
        continue;
      }
      return absl::StrAppend(&gap.what, ", ", what);
    }
    contents_.missing.push_back({what, cause, std::move(remedy)});
  }

  void AddThisHost() {
    for (const HostFile& file : FilesOfThisHost(sources_.settings)) {
      const std::string name = "this-host/" + file.name;
      if (file.text.ok()) {
        Add(name, *file.text);
      } else {
        Miss(name, file.text.status(), remedy::Make("repeat it as root"));
      }
    }
  }

  // After two lists in a row without an answer, the others are not waited for.
  absl::Status AskLeader(const Message& request, Message& answer) {
    if (unanswered_ == 2) return last_failure_;
    last_failure_ = sources_.ask("", request, answer);
    const bool is_unanswered = absl::IsUnavailable(last_failure_) ||
                               absl::IsDeadlineExceeded(last_failure_) ||
                               absl::IsUnauthenticated(last_failure_);
    unanswered_ = is_unanswered ? unanswered_ + 1 : 0;
    return last_failure_;
  }

  absl::Status AddAnswer(const std::string& name, const Message& request, Message& answer) {
    absl::Status asked = AskLeader(request, answer);
    if (asked.ok() && answer.ByteSizeLong() > kAnswerBytesMax) {
      Miss(name, absl::OutOfRangeError("it is larger than 8 MiB"),
           remedy::Make("send the output of the list command if it is asked for"));
    } else if (asked.ok()) {
      HidePrivateFields(answer);
      google::protobuf::util::JsonPrintOptions options;
      options.add_whitespace = true;
      std::string text;
      if (!google::protobuf::util::MessageToJsonString(answer, &text, options).ok()) text = "null";
      Add("cluster/" + name + ".json", text);
    } else if (!absl::IsUnimplemented(asked)) {  // An older release has no such objects.
      Miss(name, asked,
           IsRefusal(asked) ? RemedyFor(asked, "")
                            : remedy::Make("repeat it when {command} shows a leader",
                                           {{"storpoolctl metadata status"}}));
    }
    return asked;
  }

  template <class Request>
  absl::StatusOr<api::AnswerOf<Request>> AddList(const std::string& name) {
    Request request;
    if constexpr (requires { request.set_page_size(kListedMax); })
      request.set_page_size(kListedMax);
    api::AnswerOf<Request> answer;
    SP_RETURN_IF_ERROR(AddAnswer(name, request, answer));
    return answer;
  }

  void AddOtherLists() {
    AddList<ClusterLevelRequest>("level").IgnoreError();
    AddList<SettingsListRequest>("settings").IgnoreError();
    AddList<HostListRequest>("hosts").IgnoreError();
    AddList<DiskListRequest>("disks").IgnoreError();
    AddList<PlacementGroupListRequest>("placement-groups").IgnoreError();
    AddList<TemplateListRequest>("templates").IgnoreError();
    AddList<VolumeListRequest>("volumes").IgnoreError();
    AddList<SnapshotListRequest>("snapshots").IgnoreError();
    AddList<AttachListRequest>("attachments").IgnoreError();
    AddList<TaskListRequest>("tasks").IgnoreError();
    AddList<RelocatorStatusRequest>("relocator").IgnoreError();
    AddList<GovernorStatusRequest>("governor").IgnoreError();
    AddList<MaintenanceListRequest>("maintenance").IgnoreError();
    AddList<SecurityStatusRequest>("security").IgnoreError();
    AddList<IscsiListRequest>("iscsi").IgnoreError();
    AddList<BackupStatusRequest>("backups").IgnoreError();
  }

  absl::Status AskDaemon(const std::string& address, const DaemonReportRequest& request,
                         DaemonReportAnswer& answer) const {
    if (archive_.content_bytes() >= sources_.content_bytes_max || sources_.now_seconds() >= end_) {
      return absl::ResourceExhaustedError("the report has reached its limit of size or time");
    }
    return sources_.ask(address, request, answer);
  }

  // `name`: "node 3".
  void AddDaemon(const std::string& name, const std::string& host, const std::string& address,
                 const DaemonReportRequest& request) {
    const std::string what = host.empty() ? name : name + " on " + host;
    DaemonReportAnswer answer;
    const absl::Status asked = AskDaemon(address, request, answer);
    sources_.progress(absl::StrCat("  ", what, asked.ok() ? "" : ": missing"));
    if (!asked.ok()) return Miss(what, asked, RemedyFor(asked, host));
    const std::string directory = absl::StrCat("hosts/", PathPart(host), "/", PathPart(name), "/");
    Add(directory + "process.txt", answer.report().process());
    Add(directory + "settings.txt", answer.report().settings());
    Add(directory + "log.txt", answer.report().log());
  }

  // Also those that seem down: they may only be cut off from the leader.
  void AddMetadataDaemons(const MetadataStatusAnswer& status) {
    for (const MetadataStatusAnswer::Daemon& daemon : status.daemons()) {
      // A single daemon may listen on a wildcard address.
      AddDaemon("metadata " + daemon.address(), daemon.host(),
                status.daemons_size() == 1 ? "" : daemon.address(), {});
    }
    if (!status.daemons().empty()) return;
    for (const std::string& address : sources_.metadata) {
      AddDaemon("metadata " + address, "", address, {});
    }
  }

  // Nodes first, because the limits may leave no room for all clients.
  void AddPeers(const ServiceListAnswer& list) {
    for (const bool is_node : {true, false}) {
      for (const Service& service : list.services()) {
        if (service.kind() != (is_node ? "server" : "client")) continue;
        DaemonReportRequest request;
        is_node ? request.set_node(service.id()) : request.set_client(service.id());
        AddDaemon(absl::StrCat(is_node ? "node " : "client ", service.id()), service.host(), "",
                  request);
      }
    }
  }

  void MissPeers(const absl::Status& why) {
    Miss("all nodes and clients", why,
         IsRefusal(why) ? RemedyFor(why, "")
                        : remedy::Make("run {command} on each host, which adds its stored logs",
                                       {{"storpoolctl cluster report FILE"}}));
  }

  Archive& archive_;
  const Sources& sources_;
  const int64_t end_;
  Contents contents_;
  int unanswered_ = 0;
  absl::Status last_failure_;
};

}  // namespace

absl::StatusOr<Contents> Collect(const std::string& path, const Sources& sources) {
  SP_ASSIGN_OR_RETURN(const auto archive, Archive::Begin(path, sources.now_seconds()));
  Contents contents = Collector(*archive, sources).Run();
  SP_RETURN_IF_ERROR(archive->Finish());
  contents.file_bytes = archive->file_bytes();
  return contents;
}

std::string FormatGaps(const std::vector<Gap>& missing) {
  std::string text;
  for (const Gap& gap : missing) {
    absl::StrAppend(&text, "Missing: ", gap.what, "\n  cause: ", gap.cause,
                    "\n  remedy: ", remedy::Format(gap.remedy, "    "), "\n");
  }
  return text;
}

}  // namespace storpool::report
