#include "bindings/c/machine_settings.h"

#include <unistd.h>

#include <filesystem>

#include "absl/strings/str_join.h"
#include "lib/control/leader_search.h"
#include "lib/server/config/address_book.h"
#include "lib/server/config/cluster_file.h"
#include "lib/server/config/settings.h"
#include "lib/server/process/program.h"

namespace storpool::capi {
namespace {

bool IsReadableFile(const std::string& path) {
  std::error_code ignored;
  return std::filesystem::is_regular_file(path, ignored) && eaccess(path.c_str(), R_OK) == 0;
}

// Falls back on the files of the machine's daemons. An unreadable one is the last resort, so that
// the error names it.
std::string FindClusterFile(server::Settings& settings) {
  if (!settings["STORPOOL_CLUSTER"].empty()) return settings["STORPOOL_CLUSTER"];
  const std::string directory = settings["STORPOOL_METADATA_FOLDER"];
  std::string found;
  for (const std::string& path :
       {settings["STORPOOL_NODE_CLUSTER"], settings["STORPOOL_CLIENT_CLUSTER"],
        directory.empty() ? "" : directory + "/cluster"}) {
    if (IsReadableFile(path)) return path;
    if (found.empty()) found = path;
  }
  return found;
}

}  // namespace

absl::StatusOr<std::map<std::string, std::string>> MachineSettings(const std::string& config_file) {
  if (!config_file.empty() && !IsReadableFile(config_file)) {
    return absl::InvalidArgumentError("cannot read the configuration file " + config_file);
  }
  auto files = server::LoadSettings(config_file.empty() ? server::SettingsPath() : config_file,
                                    server::HostName());
  if (!files.ok()) return files.status();
  server::Settings& settings = files->values;
  if (config_file.empty() && environ != nullptr) server::AddEnvironment(environ, settings);
  std::map<std::string, std::string> keys = {
      {"metadata", settings["STORPOOL_METADATA"]},
      {"cluster", FindClusterFile(settings)},
      {"encryption", settings["STORPOOL_ENCRYPTION"]},
      {"authority", settings["STORPOOL_AUTHORITY"]},
      {"host", settings["STORPOOL_HOST"]},
      {"never_paused", settings["STORPOOL_CLIENT_NEVER_PAUSED"]},
      {"client", "auto"}};
  if (const auto cluster = embed::LoadClusterFile(keys["cluster"]); cluster.ok()) {
    const std::vector<std::string> configured = server::SplitAddresses(keys["metadata"]);
    const server::AddressBook book(server::StateFolder(settings["STORPOOL_STATE_FOLDER"]),
                                   embed::FormatUuid(cluster->uuid), configured);
    keys["metadata"] = absl::StrJoin(control::MergeAddresses(book.learned(), configured), ",");
  }
  std::erase_if(keys, [](const auto& entry) { return entry.second.empty(); });
  keys.emplace("metadata", server::kMetadataAddress);
  return keys;
}

}  // namespace storpool::capi
