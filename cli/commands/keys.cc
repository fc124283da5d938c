#include "cli/commands/keys.h"

#include <algorithm>
#include <filesystem>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/control/leader_search.h"
#include "lib/embed/metadata_folder.h"
#include "lib/env/tls/certificate_check.h"
#include "lib/remedy/remedy.h"
#include "lib/server/config/address_book.h"
#include "lib/server/listeners/encryption.h"

namespace storpool::cli {
namespace {

std::string NamedClusterFile(const Options& options, const World& world) {
  return options.cluster.empty() ? world.Setting("STORPOOL_CLUSTER") : options.cluster;
}

// Of this machine's daemons; and at `hinted`, which anybody may have said: only a plain file of the
// usual name is opened there.
std::vector<embed::ClusterFile> ReadableClusterFiles(const World& world,
                                                     const std::string& hinted) {
  std::vector<std::string> paths = {world.Setting("STORPOOL_NODE_CLUSTER"),
                                    world.Setting("STORPOOL_CLIENT_CLUSTER")};
  const std::string folder = world.Setting("STORPOOL_METADATA_FOLDER");
  if (!folder.empty()) paths.push_back(embed::ClusterFilePath(folder));
  std::error_code ignored;
  if (hinted.ends_with("/cluster") && hinted.find('\0') == std::string::npos &&
      std::filesystem::is_regular_file(hinted, ignored)) {
    paths.push_back(hinted);
  }
  std::vector<embed::ClusterFile> files;
  for (const std::string& path : paths) {
    if (auto file = embed::LoadClusterFile(path); file.ok()) files.push_back(*std::move(file));
  }
  return files;
}

absl::StatusOr<rpc::Key> KeyOfFile(const absl::StatusOr<embed::ClusterFile>& file,
                                   const World& world) {
  // A file that is missing is no object of the cluster that is: exit codes tell these apart.
  if (!file.ok()) return absl::InvalidArgumentError(file.status().message());
  const auto encryption = server::ParseEncryption(world.Setting("STORPOOL_ENCRYPTION"));
  if (!encryption.ok()) return encryption.status();
  return server::MemberKey(*file, server::StateFolder(world.Setting("STORPOOL_STATE_FOLDER")),
                           *encryption, world.Setting("STORPOOL_AUTHORITY"));
}

absl::StatusOr<rpc::Key> KeyOfToken(const std::string& token, const World& world) {
  rpc::Key key;
  key.word = std::string(absl::StripAsciiWhitespace(token));
  if (key.word.empty() || !std::ranges::all_of(key.word, absl::ascii_isgraph)) {
    return absl::InvalidArgumentError(
        "STORPOOL_TOKEN is not a valid token: copy it again, without extra characters");
  }
  const std::string path = world.Setting("STORPOOL_AUTHORITY");
  if (path.empty()) {
    return absl::InvalidArgumentError(
        "a token is sent only to a verified server: set STORPOOL_AUTHORITY to a file with the CA "
        "certificate, which 'storpoolctl access authority' prints on a machine of the cluster");
  }
  const absl::StatusOr<std::string> authority = env::LoadAuthorities(path);
  if (!authority.ok()) return authority.status();
  key.authority = *authority;
  return key;
}

absl::StatusOr<rpc::Key> FirstKey(const Options& options, const World& world) {
  const std::string token = world.Setting("STORPOOL_TOKEN");
  if (!token.empty() && options.cluster.empty()) return KeyOfToken(token, world);
  const std::string named = NamedClusterFile(options, world);
  if (!named.empty()) return KeyOfFile(embed::LoadClusterFile(named), world);
  if (options.names_metadata) return rpc::Key();  // It may be that of another cluster.
  for (const embed::ClusterFile& file : ReadableClusterFiles(world, "")) {
    absl::StatusOr<rpc::Key> key = KeyOfFile(file, world);
    if (!key.ok() || !key->takes_clear) return key;
  }
  return rpc::Key();
}

std::optional<embed::ClusterFile> FileThatFits(const AdminClient::Lock& lock, const World& world) {
  for (const embed::ClusterFile& file : ReadableClusterFiles(world, lock.cluster_file)) {
    if (std::string(file.uuid.begin(), file.uuid.end()) == lock.cluster) return file;
  }
  return std::nullopt;
}

absl::StatusOr<rpc::Key> KeyThatFits(const AdminClient::Lock& lock, const World& world) {
  const std::optional<embed::ClusterFile> file = FileThatFits(lock, world);
  return file ? KeyOfFile(*file, world) : rpc::Key();
}

// Without a credential the cluster is not known, so nothing is kept for it.
std::shared_ptr<server::AddressBook> AddressBookOf(const Options& options, const World& world) {
  std::string credential = options.cluster.empty() ? world.Setting("STORPOOL_TOKEN") : "";
  if (credential.empty()) {
    const auto file = ClusterFileOf(options, world);
    if (file.ok()) credential = embed::FormatUuid(file->uuid);
  }
  const std::string folder =
      credential.empty() ? "" : server::StateFolder(world.Setting("STORPOOL_STATE_FOLDER"));
  return std::make_shared<server::AddressBook>(folder, credential, options.metadata);
}

// Empty unless `cluster create` or `cluster join` has set this host up with disks, and metadata may
// run on another.
std::string AdviceToContinue(const std::vector<std::string>& addresses, const World& world) {
  if (world.Setting("STORPOOL_METADATA_STANDBY").empty() ||
      world.Setting("STORPOOL_NODE_DISKS").empty() ||
      addresses == std::vector{world.Setting("STORPOOL_METADATA_LISTEN")}) {
    return "";
  }
  const std::string folder = world.Setting("STORPOOL_STATE_FOLDER");
  const bool has_directory = world.Setting("STORPOOL_METADATA_STANDBY") == folder + "/cluster";
  return absl::StrCat(
      "; only if its hosts are lost for good and stay off, run 'storpoolctl cluster continue",
      has_directory ? " directory " + remedy::ShellWord(folder) : "", "' here");
}

}  // namespace

AdminClient AdminOf(const Options& options, World& world) {
  auto find = [&options, &world](const AdminClient::Lock* lock) -> absl::StatusOr<rpc::Key> {
    rpc::Key& known =
        world.keys[absl::StrCat(absl::StrJoin(options.metadata, ","), " ", options.cluster)];
    if (!known.word.empty()) return known;
    if (lock != nullptr) world.locks[options.metadata] = *lock;
    absl::StatusOr<rpc::Key> key =
        lock == nullptr ? FirstKey(options, world) : KeyThatFits(*lock, world);
    if (!key.ok()) return key;
    key->says = "storpoolctl " + world.user;
    return known = *std::move(key);
  };
  rpc::AdminClient::Options hooks;
  hooks.on_resend = [&world](const rpc::CallOutcome& lost) {
    world.err << "Warning: no reply from " << lost.address
              << "; the change may have been made. Asking again..." << std::endl;
  };
  if (options.names_metadata) return {options.metadata, world.connect, find, hooks};  // only these
  const std::shared_ptr<server::AddressBook> book = AddressBookOf(options, world);
  hooks.learn = [book, &options](const std::string& answered, const std::string& all) {
    book->Keep(server::ParseAddressList(absl::StrCat(answered, " ", all)));
    return control::MergeAddresses(book->learned(), options.metadata);
  };
  AdminClient admin(control::MergeAddresses(book->learned(), options.metadata), world.connect, find,
                    hooks);
  admin.set_last_resort(AdviceToContinue(admin.addresses(), world));
  return admin;
}

std::vector<std::string> ClusterFilePaths(const World& world) {
  std::set<std::string> paths;
  const auto add = [&paths](const std::string& path) {
    std::error_code missing;
    const std::string real = std::filesystem::canonical(path, missing);
    if (!missing) paths.insert(real);
  };
  for (const char* key : {"STORPOOL_CLUSTER", "STORPOOL_NODE_CLUSTER", "STORPOOL_CLIENT_CLUSTER",
                          "STORPOOL_BRIDGE_CLUSTER", "STORPOOL_METADATA_STANDBY"}) {
    if (!world.Setting(key).empty()) add(world.Setting(key));
  }
  const std::string folder = world.Setting("STORPOOL_METADATA_FOLDER");
  if (!folder.empty()) add(embed::ClusterFilePath(folder));
  return {paths.begin(), paths.end()};
}

control::SecurityNote SecurityNoteOf(const embed::ClusterFile& cluster, const World& world) {
  return server::ReadSecurityNote(server::StateFolder(world.Setting("STORPOOL_STATE_FOLDER")),
                                  cluster.uuid);
}

absl::StatusOr<embed::ClusterFile> ClusterFileOf(const Options& options, const World& world) {
  const std::string named = NamedClusterFile(options, world);
  if (!named.empty()) return embed::LoadClusterFile(named);
  if (const auto lock = world.locks.find(options.metadata); lock != world.locks.end()) {
    if (const auto file = FileThatFits(lock->second, world)) return *file;
  }
  const std::vector<embed::ClusterFile> files = ReadableClusterFiles(world, "");
  if (!files.empty()) return files.front();
  return absl::InvalidArgumentError(
      "this command needs the cluster file: pass --cluster=FILE as a user who can read it");
}

}  // namespace storpool::cli
