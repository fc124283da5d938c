#include "lib/appliance/backup_runner.h"

#include <chrono>
#include <cstdio>
#include <fstream>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/backup/posix/location_file.h"
#include "lib/backup/posix/stores.h"
#include "lib/backup/repository/repository.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/embed/bridge/bridge_server.h"
#include "lib/env/posix/durable_file.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/env/posix/steady_wait.h"
#include "lib/host/layout.h"
#include "lib/model/names.h"
#include "lib/server/metadata_store/metadata_folder.h"

namespace storpool::appliance {
namespace {

constexpr std::chrono::seconds kBridgeRestartPause{2};

absl::Status CheckReadable(const std::string& path) {
  SP_ASSIGN_OR_RETURN(const backup::LocationSettings settings, backup::LoadLocationFile(path));
  SP_ASSIGN_OR_RETURN(auto store, backup::OpenStore(settings));
  env::PosixEntropy entropy;
  backup::AllSeries all;
  return backup::Repository(std::move(store), settings.key, entropy).Scan(/*thorough=*/false, all);
}

}  // namespace

BackupRunner::BackupRunner(embed::ClientServerOptions client, std::string locations)
    : thread_(&BackupRunner::Run, this, std::move(client), std::move(locations)) {}

BackupRunner::~BackupRunner() {
  {
    const std::lock_guard lock(mutex_);
    is_closing_ = true;
  }
  changed_.notify_all();
  thread_.join();
}

void BackupRunner::Run(embed::ClientServerOptions client, const std::string& locations) {
  client.on_refused = [this](std::string_view) {
    const std::lock_guard lock(mutex_);
    is_refused_ = true;
    changed_.notify_all();
  };
  for (;;) {
    if (const auto bridge = backup::BridgeServer::Start(client, locations); bridge.ok()) {
      std::unique_lock lock(mutex_);
      changed_.wait(lock, [this] { return is_closing_ || is_refused_; });
    } else {
      client.log->Log(env::LogLevel::kError, "appliance",
                      absl::StrCat("cannot run backups: ", bridge.status().message()));
    }
    std::unique_lock lock(mutex_);
    is_refused_ = false;
    if (env::WaitFor(changed_, lock, kBridgeRestartPause, [this] { return is_closing_; })) return;
  }
}

absl::StatusOr<bool> SaveLocationFile(const std::string& directory, const std::string& name,
                                      const std::map<std::string, std::string>& settings) {
  if (!model::ValidateGroupName(name).ok()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "\"", name, "\" is not a valid name for a location; use letters, digits, _ and -"));
  }
  std::string text;
  for (const auto& [key, value] : settings) {
    if (value.empty()) continue;
    const absl::StatusOr<std::string> line = host::SettingLine(key, value);
    // The value may be a secret.
    if (!line.ok()) return absl::InvalidArgumentError(key + " has quotes or control characters");
    text += *line;
  }
  const std::string path = absl::StrCat(directory, "/", name, ".conf"), draft = path + ".new";
  if (std::ifstream file(path); text == std::string(std::istreambuf_iterator<char>(file), {})) {
    return false;
  }
  const auto key = settings.find("KEY_FILE");
  if (key != settings.end() && !key->second.empty()) {
    SP_RETURN_IF_ERROR(backup::LoadKeyFile(key->second).status());
  }
  SP_RETURN_IF_ERROR(embed::MakeFolder(directory));
  SP_RETURN_IF_ERROR(env::WriteFileDurably(draft, text));
  absl::Status status = CheckReadable(draft);
  if (status.ok()) status = env::RenameDurably(draft, path);
  std::remove(draft.c_str());
  if (status.ok()) return true;
  return absl::Status(status.code(),
                      absl::StrCat("location ", name, " cannot be used: ", status.message()));
}

}  // namespace storpool::appliance
