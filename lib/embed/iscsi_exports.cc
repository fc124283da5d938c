#include "lib/embed/iscsi_exports.h"

#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"

namespace storpool::embed {
namespace {

absl::StatusOr<std::vector<iscsi::Account>> ReadAccounts(const std::string& path) {
  namespace fs = std::filesystem;
  std::error_code ignored;
  const fs::file_status facts = fs::status(path, ignored);
  std::ifstream file;
  if (fs::is_regular_file(facts)) file.open(path, std::ios::binary);
  if (!file.is_open()) return absl::NotFoundError("it cannot be read");
  if ((facts.permissions() & (fs::perms::group_all | fs::perms::others_all)) != fs::perms::none) {
    return absl::PermissionDeniedError("it is readable by other users; chmod 600 " + path);
  }
  return iscsi::ParseAccounts(std::string(std::istreambuf_iterator<char>(file), {}));
}

}  // namespace

IscsiExports::IscsiExports(const ClientServerOptions& options, env::PosixReactor& reactor,
                           env::Network& network, controller::Send send,
                           controller::AttachedTargets::ReadAccounts accounts)
    : refusals_(*options.log, reactor.clock()),
      addresses_(reactor, *options.log),
      controller_({options.id,
                   std::string(options.cluster.uuid.begin(), options.cluster.uuid.end()), reactor,
                   reactor.pool(), network, addresses_, entropy_, *options.log, refusals_,
                   std::move(send), std::move(accounts)}) {}

absl::StatusOr<std::vector<iscsi::Account>> IscsiExports::LoadAccounts(const std::string& path) {
  auto read = ReadAccounts(path);
  if (read.ok()) return read;
  return absl::InvalidArgumentError(
      absl::StrCat("CHAP accounts ", path, ": ", read.status().message()));
}

absl::StatusOr<std::unique_ptr<IscsiExports>> IscsiExports::Start(
    const ClientServerOptions& options, env::PosixReactor& reactor, env::Network& network,
    controller::Send send) {
  controller::AttachedTargets::ReadAccounts accounts;
  if (!options.iscsi_chap.empty()) {
    accounts = [path = options.iscsi_chap] { return LoadAccounts(path); };
    SP_RETURN_IF_ERROR(accounts().status());
  }
  std::unique_ptr<IscsiExports> made(
      new IscsiExports(options, reactor, network, std::move(send), std::move(accounts)));
  for (const std::string& address : options.iscsi)
    SP_RETURN_IF_ERROR(made->controller_.Listen(address));
  return made;
}

}  // namespace storpool::embed
