// secret ...: the rotation of the cluster secret.
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cli/commands/commands.h"
#include "cli/commands/keys.h"
#include "cli/commands/watch.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/env/posix/durable_file.h"
#include "lib/host/start_check.h"

namespace storpool::cli {
namespace {

using Phase = SecretRotation::Phase;

constexpr int64_t kAskSeconds = 3;

// By phase.
constexpr const char* kPhaseNames[] = {"none", "add", "switch", "retire"};
constexpr const char* kPhaseTasks[] = {"", "get the new cluster file", "use the new secret",
                                       "refuse the old secret"};

std::string RotationSummary(const SecurityStatusAnswer& status) {
  const Phase phase = status.rotation().phase();
  const std::string rotating =
      absl::StrCat("rotating to secret ", status.rotation().number(), ": ");
  if (!status.pending().empty()) {
    return absl::StrCat(rotating, status.pending_size(), " daemons have yet to ",
                        kPhaseTasks[phase]);
  }
  if (phase == SecretRotation::ADD) {
    return rotating + "all daemons accept it; next: storpoolctl secret rotate switch";
  }
  if (phase == SecretRotation::SWITCH) {
    return rotating + "all daemons use it; next: storpoolctl secret rotate retire";
  }
  return absl::StrCat("secret ", status.secret_number(), " is in use, and no other is accepted");
}

// `awaits_down`: whether daemons that are down count as work that goes on.
absl::StatusOr<Output> RotationOutput(Session& session, bool awaits_down) {
  SP_ASSIGN_OR_RETURN(const SecurityStatusAnswer status,
                      session.admin.Call(SecurityStatusRequest()));
  if (!SecretRotation::Phase_IsValid(status.rotation().phase())) {
    return absl::UnimplementedError("the rotation is in a phase of a newer release");
  }
  const std::string summary = RotationSummary(status);
  Output output{.data = {{"phase", kPhaseNames[status.rotation().phase()]},
                         {"secret", status.secret_number()},
                         {"pending", json::Json::array()}},
                .generation = status.generation(),
                .text = summary + "\n",
                .progress = summary};
  Table table({{"host"}, {"daemon"}, {"status"}});
  for (const SecurityStatusAnswer::Pending& one : status.pending()) {
    if (std::ranges::count(status.left_behind(), one.member(),
                           &SecurityStatusAnswer::Pending::member) == 0) {
      table.AddRow({one.host(), one.member(), one.up() ? "up" : "down"});
    }
    output.data["pending"].push_back(
        {{"host", one.host()}, {"daemon", one.member()}, {"up", one.up()}});
    output.work_goes_on = output.work_goes_on || one.up() || awaits_down;
  }
  for (const SecurityStatusAnswer::Pending& one : status.left_behind()) {
    HostListRequest host;
    host.set_name(one.host());
    const HostListAnswer list = session.admin.Call(host).value_or(HostListAnswer());
    const bool is_restricted = list.hosts_size() == 1 && list.hosts(0).host().has_restriction();
    table.AddRow({one.host(), one.member(),
                  is_restricted ? "left behind: needs 'host " + one.host() + " rekey'"
                                : "left behind: needs 'secret apply'"});
    output.data["leftBehind"].push_back({{"host", one.host()}, {"daemon", one.member()}});
  }
  if (!status.pending().empty() || !status.left_behind().empty()) output.table = table;
  return output;
}

absl::StatusOr<Output> ShowRotation(Session& session, const Arguments&) {
  return RotationOutput(session, /*awaits_down=*/true);
}

// An existing file is used again, so that an interrupted start can be repeated.
absl::StatusOr<embed::ClusterFile> WriteRotatingFile(Session& session, const std::string& path,
                                                     const SecurityStatusAnswer& status) {
  SP_ASSIGN_OR_RETURN(const embed::ClusterFile own, ClusterFileOf(session.options, session.world));
  std::optional<embed::ClusterFile> file = embed::WithOnlySecret(own, status.secret_fingerprint());
  if (!file) return absl::InvalidArgumentError(own.path + " does not have the secret in use");
  if (access(path.c_str(), F_OK) != 0) {
    file->next_secret = embed::DrawSecret(session.world.entropy);
    SP_RETURN_IF_ERROR(env::WriteFileDurably(path, embed::FormatClusterFile(*file)));
    return *file;
  }
  const absl::StatusOr<embed::ClusterFile> there = embed::LoadClusterFile(path);
  if (there.ok() && there->secret == file->secret && !there->next_secret.empty()) return *there;
  return absl::AlreadyExistsError(path + " exists; name a new file");
}

absl::StatusOr<Output> StartRotation(Session& session, const Arguments& arguments) {
  SP_ASSIGN_OR_RETURN(const SecurityStatusAnswer status,
                      session.admin.Call(SecurityStatusRequest()));
  const std::string path = arguments.Text("FILE");
  SP_ASSIGN_OR_RETURN(const embed::ClusterFile file, WriteRotatingFile(session, path, status));
  const ClusterKey key = KeysOf(file).back();
  SecretRotateRequest request;
  request.mutable_rotation()->set_phase(SecretRotation::ADD);
  request.mutable_rotation()->set_number(key.number);
  request.mutable_rotation()->set_fingerprint(key.fingerprint());
  SP_ASSIGN_OR_RETURN(const ChangeAnswer answer, session.admin.Call(request));
  return Output{
      .data = {{"ok", true}, {"path", path}, {"secret", key.number}},
      .generation = answer.generation(),
      .text = absl::StrCat(
          path, " has the old and the new secret. Next:\n",
          "1. Copy it to every host that is not restricted, and run there:\n",
          "   storpoolctl secret apply FILE\n",
          "2. Give token users both CAs, from 'storpoolctl access authority', and NBD clients\n",
          "   new certificates, from 'storpoolctl access certificate'.\n",
          "3. storpoolctl secret rotate switch\n")};
}

// Keeps the owner: the daemons must still read it.
absl::Status ReplaceClusterFile(const std::string& path, const embed::ClusterFile& file) {
  struct stat facts = {};
  if (stat(path.c_str(), &facts) != 0) return absl::ErrnoToStatus(errno, path);
  return env::WriteFileDurably(path, embed::FormatClusterFile(file),
                               {.owner = std::pair(facts.st_uid, facts.st_gid)});
}

absl::StatusOr<embed::ClusterFile> ReadGivenClusterFile(World& world, const std::string& path) {
  if (path != "-") return embed::LoadClusterFile(path);
  std::string text(4096, '\0');
  world.in.read(text.data(), std::ssize(text));
  text.resize(static_cast<size_t>(world.in.gcount()));
  return embed::ParseClusterFile(text, "on standard input");
}

// Two rotations that began from the same secret give their new ones the same number.
absl::Status CheckNotAbandoned(Session& session, const embed::ClusterFile& file,
                               const embed::ClusterFile& present) {
  const ClusterKey used =
      control::ChooseKeys(KeysOf(present), SecurityNoteOf(file, session.world)).used;
  const ClusterKey added = KeysOf(file).back();
  bool is_abandoned = std::ranges::any_of(KeysOf(file), [&used](const ClusterKey& key) {
    return key.number == used.number && key != used;
  });
  if (!is_abandoned && added != KeysOf(present).back()) {
    const auto status = session.admin.Call(SecurityStatusRequest(), kAskSeconds);
    is_abandoned = status.ok() && status->rotation().number() == added.number &&
                   status->secret_fingerprint() == used.fingerprint() &&
                   status->rotation().fingerprint() != added.fingerprint();
  }
  if (!is_abandoned) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("the given file is of an abandoned rotation, and would cut this host off; use "
                   "the file of the "
                   "latest 'secret rotate start', or another host's. If ",
                   present.path, " is the wrong one, add \"force yes\" and restart the daemons"));
}

absl::Status MustNotHaveSecret(const std::string& path) {
  return absl::InvalidArgumentError(absl::StrCat(
      path, " is the file of a restricted host, which has nothing to apply and must not get the ",
      "secret; delete any copy of the given file here, and if you distrust this host, rotate "
      "again"));
}

absl::StatusOr<Output> ApplySecret(Session& session, const Arguments& arguments) {
  SP_ASSIGN_OR_RETURN(embed::ClusterFile file,
                      ReadGivenClusterFile(session.world, arguments.Text("FILE")));
  if (file.secret_number < SecurityNoteOf(file, session.world).oldest_accepted) {
    file = embed::WithOnlySecret(file, KeysOf(file).back().fingerprint()).value_or(file);
  }
  std::vector<std::string> paths = ClusterFilePaths(session.world), replaced;
  if (!session.options.cluster.empty()) {
    std::error_code ignored;
    paths = {std::filesystem::weakly_canonical(session.options.cluster, ignored)};
  }
  for (const std::string& path : paths) {
    SP_ASSIGN_OR_RETURN(const embed::ClusterFile present, embed::LoadClientFile(path));
    if (present.uuid != file.uuid) continue;
    if (present.is_restricted()) return MustNotHaveSecret(path);
    if (KeysOf(present).back().number > KeysOf(file).back().number) {
      return absl::InvalidArgumentError(path + " has a newer secret than the given file");
    }
    file.path = path;
    if (!arguments.Has("force")) {
      SP_RETURN_IF_ERROR(CheckNotAbandoned(session, file, present));
      SP_RETURN_IF_ERROR(host::CheckUsersOfFileWouldStart(file, /*starts_daemons=*/false));
    }
    replaced.push_back(path);
  }
  if (replaced.empty()) {
    return absl::InvalidArgumentError(absl::StrCat("this host's settings name no file of cluster ",
                                                   file.name, "; name one with --cluster=FILE"));
  }
  if (session.options.dry_run) {
    return LocalOutput({{"ok", true}, {"dryRun", true}, {"replaced", replaced}},
                       absl::StrCat("All checks passed, and nothing was changed. It would replace ",
                                    absl::StrJoin(replaced, ", "), "\n"));
  }
  for (const std::string& path : replaced) SP_RETURN_IF_ERROR(ReplaceClusterFile(path, file));
  return LocalOutput({{"ok", true}, {"replaced", replaced}},
                     absl::StrCat("OK\nreplaced ", absl::StrJoin(replaced, ", "), "\n"));
}

absl::StatusOr<Output> BeginPhase(Session& session, Phase phase, bool force) {
  if (force &&
      !Confirmed(session, "Daemons without the new secret will be cut off until they get it.")) {
    return Declined();
  }
  SecretRotateRequest request;
  request.mutable_rotation()->set_phase(phase);
  request.set_force(force);
  SP_RETURN_IF_ERROR(
      Await(session, [&] { return ChangeOutput(session.admin.Call(request)); }).status());
  // Also with force: metadata makes its connections anew, and may refuse one meanwhile.
  return Await(session, [&] {
    absl::StatusOr<Output> output = RotationOutput(session, /*awaits_down=*/false);
    if (output.ok() && force) output->work_goes_on = false;
    return output;
  });
}

absl::StatusOr<Output> SwitchSecret(Session& session, const Arguments& arguments) {
  return BeginPhase(session, SecretRotation::SWITCH, arguments.Has("force"));
}

// Whoever had the old secret may have made tokens.
absl::StatusOr<Output> WithTokens(Session& session, Output output) {
  SP_ASSIGN_OR_RETURN(const TokenListAnswer tokens, session.admin.Call(TokenListRequest()));
  std::vector<std::string> names;
  for (const AccessToken& token : tokens.tokens()) names.push_back(token.name());
  output.data["tokens"] = names;
  output.work_goes_on = false;
  if (names.empty()) return output;
  absl::StrAppend(&output.text, "These tokens stay valid; after a leak, delete those that you ",
                  "cannot vouch for:\n  ", absl::StrJoin(names, " "), "\n");
  return output;
}

absl::StatusOr<Output> RetireSecret(Session& session, const Arguments& arguments) {
  SP_ASSIGN_OR_RETURN(const Output output,
                      BeginPhase(session, SecretRotation::RETIRE, arguments.Has("force")));
  return Await(session, [&] { return WithTokens(session, output); });
}

}  // namespace

std::vector<Command> SecretCommands() {
  const Parameter file = {.word = "FILE", .value = "FILE", .kind = Kind::kPath};
  const Parameter force = {.word = "force",
                           .value = "yes",
                           .kind = Kind::kChoice,
                           .help =
                               "Waits only for the metadata daemons that run. Others are "
                               "refused until they have the new cluster file.",
                           .choices = {"yes"}};
  return {
      {.pattern = "secret rotate start FILE",
       .summary = "Begin to replace the cluster secret: write a cluster file that adds a new one",
       .values = {file},
       .details = "Needs feature level 4 and a locked cluster. I/O continues through all phases, "
                  "and each command can be repeated. No host can join until the rotation ends.",
       .example = "secret rotate start cluster.new",
       .run = StartRotation},
      {.pattern = "secret apply FILE",
       .summary = "Replace this host's cluster files with the one of a rotation",
       .values = {file},
       .parameters = {{.word = "force",
                       .value = "yes",
                       .kind = Kind::kChoice,
                       .help = "Also if the file looks like that of an abandoned rotation, or a "
                               "daemon that uses it would not start.",
                       .choices = {"yes"}}},
       .may_dry_run = true,
       .details = "Works offline; - reads FILE from standard input. It replaces the file of "
                  "--cluster, or else all that the settings name. Daemons follow within seconds.",
       .run = ApplySecret},
      {.pattern = "secret rotate status",
       .summary = "Show the phase of a rotation, and the hosts that have not completed it",
       .may_watch = true,
       .run = ShowRotation},
      {.pattern = "secret rotate switch",
       .summary = "Use the new secret and its CAs, once all daemons accept it",
       .parameters = {force},
       .details = "Token users need the new CA from then on. Waits up to two minutes.",
       .run = SwitchSecret},
      {.pattern = "secret rotate retire",
       .summary = "Refuse the old secret, once all daemons use the new one",
       .parameters = {force},
       .details = "All connections between daemons are made anew. Tokens stay valid, and are "
                  "listed for review. Waits up to two minutes.",
       .run = RetireSecret},
  };
}

}  // namespace storpool::cli
