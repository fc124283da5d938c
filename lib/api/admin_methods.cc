#include "lib/api/admin_methods.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "absl/strings/ascii.h"

namespace storpool::api {

bool OnlyAsks(const google::protobuf::Message& request) {
  static constexpr std::string_view kQuestions[] = {
      "BackupRequest", "BucketsRequest", "ChangesRequest", "DescribeRequest", "DisksRequest",
      "InfoRequest",   "LevelRequest",   "ListRequest",    "ReadRequest",     "StatusRequest"};
  const std::string& name = request.GetDescriptor()->name();
  return std::ranges::any_of(kQuestions,
                             [&name](std::string_view end) { return name.ends_with(end); });
}

std::string NameOfRole(AccessRole role) {
  const std::string& name = AccessRole_Name(role);
  return absl::AsciiStrToLower(name.substr(name.rfind('_') + 1));
}

void HideSecrets(IscsiChap& chap) {
  if (!chap.secret().empty()) chap.set_secret("*");
  if (!chap.target_secret().empty()) chap.set_target_secret("*");
}

}  // namespace storpool::api
