// attach ..., detach ...
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "cli/commands/commands.h"
#include "cli/commands/policy.h"
#include "cli/output/table.h"
#include "lib/base/limits.h"
#include "lib/json/attachments.h"
#include "lib/json/changes.h"
#include "lib/model/client_ids.h"
#include "lib/model/cluster_level.h"

namespace storpool::cli {
namespace {

constexpr int64_t kAnswerSeconds = 10;  // for the answer to travel, after metadata's own wait

struct What {
  std::string name;
  bool snapshot = false;
};

// "volume NAME" or "snapshot NAME", one of them.
absl::StatusOr<What> Named(const Arguments& arguments) {
  if (arguments.Has("volume") == arguments.Has("snapshot")) {
    return UsageError("specify either \"volume NAME\" or \"snapshot NAME\"");
  }
  const bool snapshot = arguments.Has("snapshot");
  return What{arguments.Text(snapshot ? "snapshot" : "volume"), snapshot};
}

absl::StatusOr<uint32_t> Here(const Session& session) {
  uint32_t id = 0;
  const std::string text = session.world.Setting("SP_OURID");
  if (absl::SimpleAtoi(text, &id) && id >= 1 && id <= kClientIdMax) return id;
  return UsageError(
      absl::StrCat("\"here\" is not known: set SP_OURID in /etc/storpool.conf or the environment "
                   "to this machine's client id, 1 to ",
                   kClientIdMax, "; it is \"", text, "\""));
}

// Those of "client ID" and "here".
absl::StatusOr<std::vector<uint32_t>> Clients(const Session& session, const Arguments& arguments) {
  std::vector<uint32_t> clients;
  for (const Arguments::Value& value : arguments.All("client")) {
    if (value.text != "all") clients.push_back(static_cast<uint32_t>(value.number));
  }
  if (arguments.Has("here")) {
    const absl::StatusOr<uint32_t> here = Here(session);
    if (!here.ok()) return here.status();
    clients.push_back(*here);
  }
  return clients;
}

// How long to wait for the answer to a call that waits itself.
int64_t Timeout(const Arguments& arguments) {
  if (arguments.Has("noWait")) return AdminClient::kTimeoutSeconds;
  if (!arguments.Has("timeout")) return AdminClient::kForEver;
  return static_cast<int64_t>(arguments.Number("timeout")) + kAnswerSeconds;
}

absl::StatusOr<Output> AttachOne(Session& session, const Arguments& arguments, const What& what,
                                 uint32_t client, bool read_only) {
  AttachRequest request;
  request.set_volume(what.name);
  request.set_snapshot(what.snapshot);
  request.set_client(client);
  request.set_rights(read_only ? READ_ONLY : READ_WRITE);
  request.set_no_wait(arguments.Has("noWait"));
  request.set_timeout_seconds(arguments.Id("timeout"));
  request.set_exclusive(arguments.Has("exclusive"));
  request.set_write_lock(arguments.Has("lock"));
  if (request.exclusive() || request.write_lock()) {
    // Metadata that does not know this question would pass over the word, and attach.
    const auto level = session.admin.Call(ClusterLevelRequest());
    if (!level.ok()) return level.status();
    if (request.write_lock() && level->level() < model::kRecoveryLevel) {
      return absl::UnimplementedError(
          absl::StrCat("a write lock needs feature level ", model::kRecoveryLevel,
                       " of the cluster, which is at level ", level->level(),
                       "; 'metadata level' shows how to raise it"));
    }
  }
  const absl::StatusOr<AttachAnswer> answer = session.admin.Call(request, Timeout(arguments));
  if (!answer.ok()) return answer.status();
  json::Json data = json::JsonOfChange(answer->generation(), "");
  std::string text = "OK\n";
  if (!answer->device().empty()) {
    data["device"] = answer->device();
    absl::StrAppend(&text, answer->device(), "\n");
  }
  if (!answer->block_device().empty()) {
    data["blockDevice"] = answer->block_device();
    absl::StrAppend(&text, answer->block_device(), "\n");
  }
  if (!answer->vhost_socket().empty()) {
    data["vhostSocket"] = answer->vhost_socket();
    absl::StrAppend(&text, answer->vhost_socket(), "\n");
  }
  return Output{.data = data, .generation = answer->generation(), .text = text};
}

absl::StatusOr<Output> Attach(Session& session, const Arguments& arguments) {
  const absl::StatusOr<What> what = Named(arguments);
  if (!what.ok()) return what.status();
  const absl::StatusOr<std::vector<uint32_t>> clients = Clients(session, arguments);
  if (!clients.ok()) return clients.status();
  if (clients->empty()) return UsageError("specify \"client ID\" or \"here\"");
  if (arguments.Has("noWait") && arguments.Has("timeout")) {
    return UsageError("\"timeout\" and \"noWait\" are mutually exclusive");
  }
  if (what->snapshot && arguments.Text("mode") == "rw") {
    return UsageError("a snapshot can only be attached with mode ro");
  }
  if (arguments.Has("force") && !arguments.Has("detach")) {
    return UsageError("\"force yes\" requires \"detach all\"");
  }
  for (const char* word : {"exclusive", "lock"}) {
    if (arguments.Has(word) && (clients->size() > 1 || arguments.Has("detach"))) {
      return UsageError(absl::StrCat(
          "\"", word, "\" takes one client and cannot be combined with \"detach all\""));
    }
  }
  const bool read_only = what->snapshot || arguments.Text("mode") == "ro";
  if (clients->size() == 1 && !arguments.Has("detach")) {
    return AttachOne(session, arguments, *what, (*clients)[0], read_only);
  }
  ReassignRequest request;
  ReassignRequest::One& one = *request.add_entries();
  one.set_volume(what->name);
  one.set_snapshot(what->snapshot);
  one.set_detach_all(arguments.Has("detach"));
  one.set_force(arguments.Has("force"));
  for (const uint32_t client : *clients) read_only ? one.add_ro(client) : one.add_rw(client);
  request.set_wait(!arguments.Has("noWait"));
  if (arguments.Has("timeout")) request.set_timeout_seconds(arguments.Id("timeout"));
  const absl::StatusOr<ChangeAnswer> moved = session.admin.Call(request, Timeout(arguments));
  if (!moved.ok() || clients->size() > 1) return ChangeOutput(moved);
  // It is there: asked again only for where.
  return AttachOne(session, arguments, *what, (*clients)[0], read_only);
}

absl::StatusOr<Output> Detach(Session& session, const Arguments& arguments) {
  const absl::StatusOr<What> what = Named(arguments);
  if (!what.ok()) return what.status();
  const absl::StatusOr<std::vector<uint32_t>> clients = Clients(session, arguments);
  if (!clients.ok()) return clients.status();
  bool all = arguments.Has("all");
  for (const Arguments::Value& value : arguments.All("client")) all = all || value.text == "all";
  if (all != clients->empty()) {
    return UsageError("specify either \"client ID\", \"here\" or \"all\"");
  }
  if (clients->size() > 1) {
    ReassignRequest request;
    ReassignRequest::One& one = *request.add_entries();
    one.set_volume(what->name);
    one.set_snapshot(what->snapshot);
    for (const uint32_t client : *clients) one.add_detach(client);
    one.set_force(arguments.Has("force"));
    request.set_wait(true);
    if (arguments.Has("timeout")) request.set_timeout_seconds(arguments.Id("timeout"));
    return ChangeOutput(session.admin.Call(request, AdminClient::kForEver));
  }
  DetachRequest request;
  request.set_volume(what->name);
  request.set_snapshot(what->snapshot);
  if (!all) request.set_client((*clients)[0]);
  request.set_all(all);
  request.set_timeout_seconds(arguments.Id("timeout"));
  request.set_force(arguments.Has("force"));
  return ChangeOutput(session.admin.Call(request, AdminClient::kForEver));
}

absl::StatusOr<Output> Reconnect(Session& session, const Arguments& arguments) {
  const absl::StatusOr<What> what = Named(arguments);
  if (!what.ok()) return what.status();
  const absl::StatusOr<std::vector<uint32_t>> clients = Clients(session, arguments);
  if (!clients.ok()) return clients.status();
  AttachReconnectRequest request;
  request.set_volume(what->name);
  request.set_snapshot(what->snapshot);
  if (clients->empty()) return ChangeOutput(session.admin.Call(request));
  absl::StatusOr<ChangeAnswer> answer;
  for (const uint32_t client : *clients) {
    request.set_client(client);
    answer = session.admin.Call(request);
    if (!answer.ok()) break;
  }
  return ChangeOutput(answer);
}

absl::StatusOr<Output> ListAttachments(Session& session, const Arguments&) {
  const absl::StatusOr<AttachListAnswer> answer = session.admin.Call(AttachListRequest());
  if (!answer.ok()) return answer.status();
  Table table({{"client", Table::Align::kRight},
               {"volume"},
               {.title = "globalId", .spare = 1},
               {"mode"},
               {"status"},
               {"device"},
               {.title = "host", .spare = 2}});
  json::Json data = json::Json::array();
  for (const Attachment& attachment : answer->attachments()) {
    data.push_back(json::JsonOf(attachment));
    const bool ready = attachment.granted() && !attachment.device().empty();
    table.AddRow({absl::StrCat(attachment.client()), attachment.volume_name(),
                  attachment.global_id(),
                  attachment.rights() == READ_ONLY ? "RO"
                  : attachment.write_lock()        ? "RW,lock"
                                                   : "RW",
                  attachment.detaching() ? "detaching"
                  : ready                ? "attached"
                                         : "attaching",
                  attachment.device(), attachment.host()});
  }
  return Output{.data = data, .generation = answer->generation(), .table = table};
}

std::vector<Parameter> Objects() {
  return {{.word = "volume", .value = "NAME", .help = "Volume name, or ~ and its global id."},
          {.word = "snapshot", .value = "NAME", .help = "Snapshot name, or ~ and its global id."}};
}

// What StorPool's clients say where there are several clusters. With one nothing is remote.
Parameter OnRemoteAttached() {
  return {.word = "onRemoteAttached",
          .value = "WAY",
          .kind = Kind::kChoice,
          .help = "Accepted for StorPool compatibility; no effect in a single cluster.",
          .choices = {"fail", "detach", "detachForce", "export"}};
}

Parameter HereParameter() {
  return {.word = "here",
          .kind = Kind::kFlag,
          .help = "This machine's client: SP_OURID of storpool.conf."};
}

std::vector<Parameter> AttachParameters() {
  return Joined(
      {Objects(),
       {{.word = "client",
         .value = "ID",
         .kind = Kind::kNumber,
         .help = "1 to 4095; see service list. May be repeated.",
         .repeated = true,
         .min = 1,
         .max = kClientIdMax},
        HereParameter(),
        {.word = "mode",
         .value = "ro|rw",
         .kind = Kind::kChoice,
         .help = "Read-only or read-write; default: rw for a volume, ro for a snapshot.",
         .choices = {"ro", "rw"}},
        {.word = "timeout",
         .value = "SECONDS",
         .kind = Kind::kDuration,
         .help = "How long to wait for the client, such as 30 or 5m; default: no limit.",
         .min = 1,
         .max = 86400},
        {.word = "noWait", .kind = Kind::kFlag, .help = "Do not wait for the client."},
        {.word = "exclusive",
         .kind = Kind::kFlag,
         .help = "Fail if another client has it attached read-write."},
        {.word = "lock",
         .kind = Kind::kFlag,
         .help = "Like exclusive, and refuse other writers until it is detached from this client."},
        {.word = "detach",
         .value = "all",
         .kind = Kind::kChoice,
         .help = "Atomically detach it from all other clients, so that two never have it at once.",
         .choices = {"all"}},
        {.word = "force",
         .value = "yes",
         .kind = Kind::kChoice,
         .help = "With detach all: even if it is open there.",
         .choices = {"yes"}},
        OnRemoteAttached()}});
}

std::vector<Parameter> DetachParameters() {
  return Joined(
      {Objects(),
       {{.word = "client",
         .value = "ID|all",
         .kind = Kind::kNumber,
         .help = "As in attach list, or all. May be repeated.",
         .repeated = true,
         .min = 1,
         .max = model::kLeasedClientIdMax,
         .choices = {"all"}},
        HereParameter(),
        {.word = "all", .kind = Kind::kFlag, .help = "From every client."},
        {.word = "timeout",
         .value = "SECONDS",
         .kind = Kind::kDuration,
         .help = "How long to wait before reporting busy; default: 10. The detach continues in the "
                 "background.",
         .min = 1,
         .max = 86400},
        {.word = "force",
         .value = "yes",
         .kind = Kind::kChoice,
         .help = "Detach even if it is open or the client is down; the client's I/O then fails.",
         .choices = {"yes"}},
        OnRemoteAttached()}});
}

}  // namespace

std::vector<Command> AttachCommands() {
  return {
      {.pattern = "attach list",
       .summary = "List attached volumes, their clients and addresses",
       .run = ListAttachments},
      {.pattern = "attach reconnect",
       .summary = "Make a volume's NBD users reconnect, so that they see its new size",
       .parameters = Joined(
           {Objects(),
            {{.word = "client",
              .value = "ID",
              .kind = Kind::kNumber,
              .help = "Only on this client; default: all that have it attached. May be repeated.",
              .repeated = true,
              .min = 1,
              .max = kClientIdMax},
             HereParameter()}}),
       .details = "Requests in flight complete first. Use it only for guests that reconnect "
                  "automatically, such as QEMU with reconnect-delay; others get I/O errors.",
       .example = "attach reconnect volume db1",
       .run = Reconnect},
      {.pattern = "attach",
       .summary = "Attach a volume or snapshot to clients, and wait until it is ready",
       .parameters = AttachParameters(),
       .details = "Prints the NBD address, and any block device and vhost socket. After a timeout "
                  "the attachment remains and takes effect when the client starts.",
       .example = "attach volume db1 client 1",
       .run = Attach},
      {.pattern = "detach",
       .summary = "Detach a volume or snapshot from one, several or all clients",
       .parameters = DetachParameters(),
       .details = "Requests in flight complete first. An open volume is detached only with force.",
       .example = "detach volume db1 client 1",
       .run = Detach},
  };
}

}  // namespace storpool::cli
