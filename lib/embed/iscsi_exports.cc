#include "lib/embed/iscsi_exports.h"

#include <filesystem>
#include <fstream>
#include <iterator>
#include <string_view>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"

namespace storpool::embed {
namespace {

constexpr std::string_view kTargetPrefix = "iqn.2026-12.local.storpool:";

absl::StatusOr<std::vector<iscsi::Account>> ReadAccounts(const std::string& path) {
  namespace fs = std::filesystem;
  std::error_code ignored;
  const fs::file_status facts = fs::status(path, ignored);
  std::ifstream file;
  if (fs::is_regular_file(facts)) file.open(path, std::ios::binary);
  if (!file.is_open()) return absl::NotFoundError("it cannot be read");
  if ((facts.permissions() & (fs::perms::group_all | fs::perms::others_all)) != fs::perms::none) {
    return absl::PermissionDeniedError("it may be read by others; chmod 600 " + path);
  }
  return iscsi::ParseAccounts(std::string(std::istreambuf_iterator<char>(file), {}));
}

}  // namespace

IscsiExports::IscsiExports(const ClientServerOptions& options, env::Reactor& reactor,
                           BufferPool& pool, std::vector<iscsi::Account> accounts)
    : options_(options),
      refusals_(*options.log, reactor.clock()),
      server_({reactor, pool, entropy_, *options.log, refusals_, *this, std::move(accounts)}) {}

absl::StatusOr<std::unique_ptr<IscsiExports>> IscsiExports::Start(
    const ClientServerOptions& options, env::Reactor& reactor, BufferPool& pool,
    env::Network& network) {
  absl::StatusOr<std::vector<iscsi::Account>> accounts = std::vector<iscsi::Account>();
  if (!options.iscsi_chap.empty()) accounts = ReadAccounts(options.iscsi_chap);
  if (!accounts.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("CHAP accounts ", options.iscsi_chap, ": ", accounts.status().message()));
  }
  std::unique_ptr<IscsiExports> made(
      new IscsiExports(options, reactor, pool, *std::move(accounts)));
  for (const std::string& address : options.iscsi) {
    SP_RETURN_IF_ERROR(made->server_.Listen(network, address));
    options.log->Log(env::LogLevel::kInfo, "iscsi",
                     absl::StrCat("listens at ", made->server_.addresses().back(),
                                  options.iscsi_chap.empty() ? ", for anybody" : ", with CHAP"));
  }
  return made;
}

void IscsiExports::Offer(const std::string& global_id, VolumeId volume,
                         block::BlockDevice& device) {
  offered_[global_id] = {&device, scsi::NameOfVolume(options_.cluster.uuid, volume.value())};
}

absl::StatusOr<iscsi::Target> IscsiExports::FindTarget(const std::string& name) {
  if (name.starts_with(kTargetPrefix)) {
    const std::string global_id = name.substr(kTargetPrefix.size());
    if (const auto it = offered_.find(global_id); it != offered_.end()) return it->second;
    if (!expected_.has_value() || expected_->contains(global_id)) {
      return absl::UnavailableError(absl::CHexEscape(name) +
                                    " is not ready yet; it may come again");
    }
  }
  return absl::NotFoundError(absl::StrCat("there is no target ", absl::CHexEscape(name),
                                          ": attach its volume to client ", options_.id.value()));
}

std::vector<std::string> IscsiExports::ListTargets() {
  std::vector<std::string> names;
  if (!expected_.has_value()) return names;
  for (const std::string& global_id : *expected_)
    names.push_back(std::string(kTargetPrefix) + global_id);
  return names;
}

}  // namespace storpool::embed
