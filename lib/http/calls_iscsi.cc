// Calls about iSCSI.
#include <utility>

#include "lib/http/calls.h"
#include "lib/json/iscsi.h"

namespace storpool::http {
namespace {

absl::StatusOr<Run> ShowIscsi(const Input&) {
  return Ask<IscsiListAnswer>(IscsiListRequest(), [](const IscsiListAnswer& answer) {
    return json::IscsiConfig(answer.settings());
  });
}

absl::StatusOr<Run> ChangeIscsi(const Input& input) {
  return Change(json::ReadIscsiChange(input.body));
}

template <auto to_json>
absl::StatusOr<Run> AskControllers(const Input& input) {
  auto ids = json::ReadControllersQuery(input.body);
  if (!ids.ok()) return ids.status();
  return Ask<IscsiListAnswer>(
      IscsiListRequest(),
      [ids = *std::move(ids)](const IscsiListAnswer& answer) { return to_json(answer, ids); });
}

}  // namespace

std::vector<Call> IscsiCalls() {
  return {
      {Method::kGet, "iSCSIConfig", 0, ShowIscsi},
      {Method::kPost, "iSCSIConfig", 0, ChangeIscsi},
      {Method::kGet, "iSCSISessionsInfo", 0, AskControllers<json::IscsiSessions>},
      {Method::kGet, "iSCSInterfacesInfo", 0, AskControllers<json::IscsiInterfaces>},  // spelt so
  };
}

}  // namespace storpool::http
