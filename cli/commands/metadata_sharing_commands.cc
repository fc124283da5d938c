// metadata share, add, join, unshare: from one daemon to several, and back.
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cli/commands/commands.h"
#include "lib/base/check.h"
#include "lib/embed/metadata_folder.h"
#include "lib/env/etcd/etcd_supervisor.h"
#include "lib/env/etcd/host_checks.h"
#include "lib/env/posix/durable_file.h"
#include "lib/env/posix/file_log.h"
#include "lib/server/config/token_file.h"
#include "lib/server/membership/etcd_place.h"
#include "lib/server/membership/metadata_sharing.h"
#include "lib/server/membership/own_member.h"
#include "lib/server/membership/ticket.h"

namespace storpool::cli {
namespace {

// The address by which other machines find this one, for the member of etcd that it is to have.
absl::StatusOr<server::EtcdPlace> OwnEtcd(Session& session, const Arguments& arguments) {
  SP_RETURN_IF_ERROR(env::FindEtcd().status());
  const std::string listen = session.world.Setting("STORPOOL_METADATA_LISTEN");
  std::string host = listen.substr(0, listen.rfind(':'));
  if (arguments.Has("address")) host = arguments.Text("address");
  const bool only_here = host.empty() || host == "localhost" || host.starts_with("127.");
  if (only_here && !arguments.Has("address")) {
    return absl::InvalidArgumentError(
        "other machines must be able to reach this one: set STORPOOL_METADATA_LISTEN=HOST:7480 in "
        "/etc/storpool.conf to its address in their network, or add 'address HOST'");
  }
  absl::StatusOr<server::OwnMember> own =
      server::OwnMemberAt(host, arguments.Has("port") ? static_cast<int>(arguments.Number("port"))
                                                      : server::kOwnMemberPort);
  if (!own.ok()) return own.status();
  for (const std::string& address : {own->client_address, own->peer_address}) {
    const absl::Status listens = env::CheckCanListen(address);
    if (listens.ok()) continue;
    return absl::InvalidArgumentError(absl::StrCat(
        listens.message(), absl::IsNotFound(listens)
                               ? "; correct STORPOOL_METADATA_LISTEN, or add 'address HOST'"
                               : "; stop what uses it, or add 'port PORT'"));
  }
  server::EtcdPlace place;
  place.own = *std::move(own);
  return place;
}

// How this machine proves itself to an etcd that somebody else runs.
absl::StatusOr<server::EtcdPlace> ForeignEtcd(std::vector<std::string> members,
                                              const Arguments& arguments) {
  server::EtcdPlace place{std::move(members), arguments.Text("ca"), arguments.Text("certificate"),
                          arguments.Text("key")};
  if (arguments.Has("certificate") != arguments.Has("key") ||
      (arguments.Has("certificate") && !arguments.Has("ca"))) {
    return absl::InvalidArgumentError("ca, certificate and key must be given together");
  }
  SP_RETURN_IF_ERROR(server::CheckEtcd(place));
  return place;
}

absl::StatusOr<server::EtcdPlace> PlaceToShare(Session& session, const Arguments& arguments) {
  if (!arguments.Has("etcd")) return OwnEtcd(session, arguments);
  absl::StatusOr<std::vector<std::string>> members =
      server::ParseEtcdMembers(arguments.Text("etcd"));
  if (!members.ok()) return members.status();
  return ForeignEtcd(*std::move(members), arguments);
}

absl::StatusOr<Output> Share(Session& session, const Arguments& arguments) {
  const absl::StatusOr<server::EtcdPlace> place = PlaceToShare(session, arguments);
  if (!place.ok()) return place.status();
  const std::string folder = arguments.Text("FOLDER");
  SP_RETURN_IF_ERROR(server::ShareMetadata(folder, *place, session.world.entropy));
  return LocalOutput(
      {{"ok", true}, {"folder", folder}},
      "OK\n"
      "start storpool_metadata again; 'metadata add' creates a ticket for the next daemon\n");
}

absl::StatusOr<Output> Unshare(Session& session, const Arguments& arguments) {
  const std::string folder = arguments.Text("FOLDER");
  const auto log = env::FileLog::ToStderr(env::LogLevel::kWarning);
  SP_RETURN_IF_ERROR(server::UnshareMetadata(folder, session.world.entropy, *log));
  return LocalOutput({{"ok", true}, {"folder", folder}}, "OK\nstart storpool_metadata again\n");
}

absl::StatusOr<Output> Add(Session& session, const Arguments&) {
  const absl::StatusOr<MetadataAddAnswer> answer = session.admin.Call(MetadataAddRequest());
  if (!answer.ok()) return answer.status();
  return LocalOutput(
      {{"ok", true}, {"ticket", answer->ticket()}},
      absl::StrCat("On the new machine, within an hour:\n  runuser -u storpool -- storpoolctl "
                   "metadata join ",
                   answer->ticket(),
                   "\n"
                   "Anyone who has this ticket can join the cluster. It can be used once.\n"));
}

absl::StatusOr<metadata::MetadataWelcome> Enter(AdminClient& there,
                                                const metadata::MetadataTicket& ticket) {
  MetadataJoinRequest request;
  request.set_ticket_id(ticket.id());
  const absl::StatusOr<MetadataJoinAnswer> answer = there.Call(request);
  if (!answer.ok()) return answer.status();
  return server::OpenWelcome(ticket, answer->sealed());
}

absl::StatusOr<std::string> BackupFrom(AdminClient& there) {
  std::string backup;
  const absl::Status read = there.Backup([&backup](const std::string& piece) {
    backup += piece;
    return absl::OkStatus();
  });
  if (!read.ok()) return read;
  return backup;
}

absl::StatusOr<std::string> FolderToJoin(Session& session, const Arguments& arguments) {
  std::string folder = session.world.Setting("STORPOOL_METADATA_FOLDER");
  if (arguments.Has("folder")) folder = arguments.Text("folder");
  if (folder.empty()) return absl::InvalidArgumentError("specify the directory: 'folder FOLDER'");
  SP_RETURN_IF_ERROR(embed::CheckNoStore(folder));
  SP_RETURN_IF_ERROR(embed::MakeFolder(folder));
  return folder;
}

absl::StatusOr<Output> Join(Session& session, const Arguments& arguments) {
  const absl::StatusOr<metadata::MetadataTicket> ticket =
      server::ParseTicket(arguments.Text("TICKET"));
  if (!ticket.ok()) return ticket.status();
  // What can be wrong on this machine is found before the ticket is used.
  const absl::StatusOr<std::string> folder = FolderToJoin(session, arguments);
  if (!folder.ok()) return folder.status();
  absl::StatusOr<server::EtcdPlace> place = server::EtcdPlace();
  if (ticket->etcd_is_own()) place = OwnEtcd(session, arguments);
  if (!place.ok()) return place.status();
  if (ticket->etcd_is_own()) SP_RETURN_IF_ERROR(env::CheckEtcdCanJoin(ticket->etcd_version()));
  const std::vector<std::string> addresses(ticket->addresses().begin(), ticket->addresses().end());
  AdminClient there(addresses, session.world.connect);
  const absl::StatusOr<metadata::MetadataWelcome> welcome = Enter(there, *ticket);
  if (!welcome.ok()) return welcome.status();
  place->members = {welcome->etcd().begin(), welcome->etcd().end()};
  if (!ticket->etcd_is_own()) place = ForeignEtcd(place->members, arguments);
  if (!place.ok()) return place.status();
  const absl::StatusOr<embed::ClusterFile> cluster =
      embed::ParseClusterFile(welcome->cluster_file(), "the cluster file of this ticket");
  if (!cluster.ok()) return cluster.status();
  AdminClient as_member(addresses, session.world.connect,
                        rpc::Key::OfMember(SecretKey(cluster->secret)));
  const absl::StatusOr<std::string> backup = BackupFrom(as_member);
  if (!backup.ok()) return backup.status();
  SP_RETURN_IF_ERROR(
      env::WriteFileDurably(server::TokenFilePath(*folder), welcome->token() + "\n"));
  SP_RETURN_IF_ERROR(
      server::JoinMetadata(*folder, *cluster, *backup, *place, session.world.entropy));
  return LocalOutput({{"ok", true}, {"folder", *folder}},
                     absl::StrCat("OK\nnow start storpool_metadata here, on ", *folder,
                                  ", and add its address to STORPOOL_METADATA everywhere\n"));
}

// How one reaches an etcd that somebody else runs, and where the own member is found otherwise.
std::vector<Parameter> EtcdParameters() {
  const auto file = [](std::string_view word, std::string_view help) {
    return Parameter{.word = word, .value = "FILE", .kind = Kind::kPath, .help = help};
  };
  return {
      {.word = "address",
       .value = "HOST",
       .help = "The address at which other machines reach this one; default: from "
               "STORPOOL_METADATA_LISTEN."},
      {.word = "port",
       .value = "PORT",
       .kind = Kind::kNumber,
       .help = "First of the two consecutive ports of its etcd member; default: 7488.",
       .min = 1,
       .max = 65534},
      file("ca", "For an external etcd with TLS: its CA certificate (PEM)."),
      file("certificate", "This machine's certificate, signed by that CA."),
      file("key", "The certificate's private key."),
  };
}

}  // namespace

std::vector<Command> MetadataSharingCommands() {
  const auto folder = [](std::string_view help) {
    return Parameter{.word = "FOLDER", .value = "FOLDER", .kind = Kind::kPath, .help = help};
  };
  std::vector<Parameter> sharing = EtcdParameters(), joining = EtcdParameters();
  sharing.insert(sharing.begin(), {.word = "etcd",
                                   .value = "HOST:PORT,...",
                                   .help = "Comma-separated members of an external etcd."});
  joining.insert(joining.begin(),
                 {.word = "folder",
                  .value = "FOLDER",
                  .kind = Kind::kPath,
                  .help = "The new daemon's directory; default: STORPOOL_METADATA_FOLDER."});
  return {
      {.pattern = "metadata share FOLDER",
       .summary = "Prepare metadata for high availability: move its log to etcd",
       .values = {folder("The directory of a stopped storpool_metadata.")},
       .parameters = sharing,
       .details = "From its next start, storpool_metadata also runs an etcd member and stores its "
                  "log there. I/O is not affected, but nothing can be changed until it runs again. "
                  "Older releases can no longer open the directory.",
       .example = "metadata share /var/lib/storpool/metadata",
       .run = Share},
      {.pattern = "metadata add",
       .summary = "Create a ticket with which another metadata daemon joins, for high availability",
       .run = Add},
      {.pattern = "metadata join TICKET",
       .summary = "Set up a metadata daemon on this machine, for high availability",
       .values = {{.word = "TICKET",
                   .value = "TICKET",
                   .help = "The ticket that metadata add printed."}},
       .parameters = joining,
       .details = "The cluster file and the metadata are fetched automatically.",
       .run = Join},
      {.pattern = "metadata unshare FOLDER",
       .summary = "Move the log of the last metadata daemon from etcd back into its directory",
       .values = {folder("The directory of a stopped storpool_metadata.")},
       .details = "Remove the other daemons first. Nothing can be changed until storpool_metadata "
                  "runs again.",
       .example = "metadata unshare /var/lib/storpool/metadata",
       .run = Unshare},
  };
}

}  // namespace storpool::cli
