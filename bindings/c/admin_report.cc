// sp_cluster_report().
#include <ctime>
#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "bindings/c/arguments.h"
#include "bindings/c/storpool_health.h"
#include "lib/report/report.h"
#include "lib/server/config/settings.h"

namespace storpool::capi {
namespace {

absl::StatusOr<report::Contents> CollectReport(sp_cluster& cluster, const std::string& path) {
  const GrpcUse grpc;
  const absl::StatusOr<rpc::Key> key = cluster.AdminKey();
  if (!key.ok()) return key.status();
  AdminClient any(cluster.metadata_addresses(), *key);
  const auto ask = [&](const std::string& address, const google::protobuf::Message& request,
                       google::protobuf::Message& answer) {
    const Deadline deadline = DeadlineIn(report::Sources::kAskSeconds * 1000);
    return address.empty() ? any.Call(request, answer, deadline)
                           : AdminClient({address}, *key).Call(request, answer, deadline);
  };
  const auto files = server::LoadSettings(server::SettingsPath(), server::HostName());
  return report::Collect(path,
                         {ask, any.addresses(), files.ok() ? files->values : server::Settings(),
                          [] { return int64_t{std::time(nullptr)}; },
                          [&cluster](const std::string& line) { cluster.Say(line); }});
}

}  // namespace

extern "C" int sp_cluster_report(sp_cluster* cluster, const char* path, sp_gap_visitor visit,
                                 void* context) {
  if (cluster == nullptr) return Missing("cluster");
  if (path == nullptr) return Missing("path");
  if (IsForked()) return Report(ForkedError());
  if (const int why = cluster->WhyNotWait(); why != SP_OK) return why;
  absl::StatusOr<report::Contents> contents;
  const absl::Status collected =
      Shielded([&] { return (contents = CollectReport(*cluster, path)).status(); });
  if (!collected.ok()) return cluster->Failed(collected);
  for (const report::Gap& gap : contents->missing) {
    const std::string commands = absl::StrJoin(gap.remedy.commands(), "\n");
    const sp_gap shown = {
        gap.what.c_str(),
        gap.cause.c_str(),
        {gap.remedy.text().c_str(), commands.c_str(), gap.remedy.machine().c_str()}};
    if (const int stop = visit == nullptr ? 0 : visit(context, &shown)) return stop;
  }
  return SP_OK;
}

}  // namespace storpool::capi
