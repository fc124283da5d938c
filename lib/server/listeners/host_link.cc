#include "lib/server/listeners/host_link.h"

#include <memory>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/env/posix/host.h"
#include "lib/model/host_name.h"
#include "lib/server/config/address_book.h"

namespace storpool::server {

absl::StatusOr<std::string> NameOfHost(const std::string& configured) {
  if (configured.empty()) return model::ToHostName(env::NameHere());
  SP_RETURN_IF_ERROR(model::ValidateHostName(configured));
  return configured;
}

void KeepAddresses(const std::string& folder, const embed::ClusterUuid& cluster,
                   const std::vector<std::string>& configured, env::LogSink& log,
                   rpc::LinkOptions& link) {
  const auto book = std::make_shared<AddressBook>(
      folder, embed::FormatUuid(cluster), configured, [&log](const absl::Status& error) {
        log.Log(env::LogLevel::kWarning, "metadata link",
                absl::StrCat("the next start may not find metadata: ", error.message(),
                             "; set STORPOOL_STATE_FOLDER to a writable directory"));
      });
  link.learned = book->learned();
  link.on_learned = [book](const std::vector<std::string>& addresses) { book->Keep(addresses); };
}

void KeepHistory(const std::string& folder, const embed::ClusterUuid& cluster,
                 const std::string& whose, env::LogSink& log, rpc::LinkOptions& link) {
  const auto file = std::make_shared<HistoryFile>(
      folder, embed::FormatUuid(cluster), whose, [&log](const absl::Status& error) {
        log.Log(
            env::LogLevel::kWarning, "metadata link",
            absl::StrCat("the next start may follow metadata that was given up: ", error.message(),
                         "; set STORPOOL_STATE_FOLDER to a writable directory"));
      });
  link.history = file->Read();
  link.on_history = [file](const model::HistoryNote& note) { file->Write(note); };
}

}  // namespace storpool::server
