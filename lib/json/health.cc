#include "lib/json/health.h"

#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "lib/base/limits.h"
#include "lib/json/fields.h"

namespace storpool::json {
namespace {

template <class Number>
Json NumberOrNull(bool is_known, Number number) {
  return is_known ? Json(number) : Json(nullptr);
}

uint32_t ReadNodeId(Fields& fields) {
  if (!fields.has("nodeId")) fields.Wrong("nodeId", "is missing");
  return static_cast<uint32_t>(fields.Number("nodeId", 0, kNodeIdMax).value_or(0));
}

}  // namespace

std::string WordOf(Finding::Severity severity) {
  return absl::AsciiStrToLower(Finding::Severity_Name(severity));
}

Json JsonOf(const Finding::Remedy& remedy) {
  Json steps = Json::array();
  for (const RemedyStep& step : remedy.steps()) {
    steps.push_back({{"action", absl::AsciiStrToLower(RemedyStep::Action_Name(step.action()))},
                     {"words", ArrayOf(step.words())},
                     {"placeholders", ArrayOf(step.placeholders())},
                     {"machine", step.machine()},
                     {"host", step.host()}});
  }
  return {{"text", remedy.text()},
          {"commands", ArrayOf(remedy.commands())},
          {"machine", remedy.machine()},
          {"host", remedy.host()},
          {"steps", std::move(steps)}};
}

Json JsonOf(const Finding& finding) {
  Json remedies = Json::array();
  for (const Finding::Remedy& remedy : finding.remedies()) remedies.push_back(JsonOf(remedy));
  Json json = {{"kind", finding.kind()},         {"subject", finding.subject()},
               {"host", finding.host()},         {"severity", WordOf(finding.severity())},
               {"text", finding.text()},         {"since", finding.since_seconds()},
               {"cause", finding.cause()},       {"endsWhen", finding.ends()},
               {"remedies", std::move(remedies)}};
  if (!finding.detail_of().empty()) json["detailOf"] = finding.detail_of();
  return json;
}

Json JsonOf(const RaisedAlarm& alarm) {
  Json json = {{"number", alarm.number()},
               {"time", alarm.at_seconds()},
               {"from", alarm.from()},
               {"text", alarm.text()},
               {"acknowledged", alarm.acknowledged()}};
  AddRepeats(alarm, json);
  return json;
}

void AddRepeats(const RaisedAlarm& alarm, Json& json) {
  if (alarm.repeats() == 0) return;
  json["count"] = alarm.repeats() + 1;
  json["lastTime"] = alarm.last_at_seconds();
}

Json JsonOf(const SiteInfo& site) {
  const std::string& status = SiteInfo::Status_Name(site.status());
  return {{"name", site.name()},
          {"status", absl::StrReplaceAll(absl::AsciiStrToLower(status), {{"_", " "}})},
          {"hosts", ArrayOf(site.hosts())},
          {"metadataDaemons", site.metadata_daemons()},
          {"usable", site.usable_bytes()},
          {"stored", site.stored_bytes()}};
}

Json JsonOf(const Capacity& capacity) {
  Json sites = Json::array();
  for (const SiteInfo& site : capacity.sites()) sites.push_back(JsonOf(site));
  return {
      {"usable", capacity.usable_bytes()},
      {"stored", capacity.stored_bytes()},
      {"free", capacity.free_bytes()},
      {"provisioned", capacity.provisioned_bytes()},
      {"growthPerDay",
       NumberOrNull(capacity.growth_over_seconds() != 0, capacity.growth_bytes_per_day())},
      {"growthOverSeconds", capacity.growth_over_seconds()},
      {"fullInSeconds", NumberOrNull(capacity.has_full_in_seconds(), capacity.full_in_seconds())},
      {"sites", sites}};
}

Json JsonOf(const Rates& rates) {
  return {{"reads", rates.reads_per_second()},
          {"writes", rates.writes_per_second()},
          {"readBytes", rates.read_bytes_per_second()},
          {"writtenBytes", rates.written_bytes_per_second()},
          {"readUs", rates.read_us()},
          {"writeUs", rates.write_us()},
          {"readP99Us", rates.read_p99_us()},
          {"writeP99Us", rates.write_p99_us()}};
}

Json JsonOf(const TrafficListAnswer& traffic) {
  Json samples = Json::array(), volumes = Json::array();
  for (const TrafficListAnswer::Sample& sample : traffic.samples()) {
    samples.push_back(JsonOf(sample.rates()));
    samples.back()["time"] = sample.at_seconds();
  }
  for (const TrafficListAnswer::OfVolume& volume : traffic.volumes()) {
    volumes.push_back({{"name", volume.name()},
                       {"size", volume.size_bytes()},
                       {"templateName", volume.template_name()},
                       {"status", volume.status()},
                       {"clients", ArrayOf(volume.clients())},
                       {"perSecond", JsonOf(volume.rates())}});
  }
  return {{"samples", std::move(samples)}, {"volumes", std::move(volumes)}};
}

Json JsonOf(const GovernorStatusAnswer& governor) {
  Json all = Json::array();
  for (const GovernorStatusAnswer::Work& work : governor.work()) {
    all.push_back(
        {{"kind", work.kind()},
         {"disks", work.disks()},
         {"doneBytes", work.done_bytes()},
         {"remainingBytes", work.left_bytes()},
         {"bytesPerSecond", work.bytes_per_second()},
         {"remainingSeconds", NumberOrNull(work.has_left_seconds(), work.left_seconds())}});
  }
  Json json = {{"work", std::move(all)},
               {"besideClients", governor.beside_clients()},
               {"pace", governor.pace_bytes_per_second()},
               {"limit", NumberOrNull(governor.limit_bytes_per_second() != 0,
                                      governor.limit_bytes_per_second())},
               {"latencyPercent",
                NumberOrNull(governor.latency_percent() != 0, governor.latency_percent())}};
  if (governor.has_rebuild_deadline()) {
    const GovernorStatusAnswer::Deadline& deadline = governor.rebuild_deadline();
    json["rebuildDeadline"] = {{"remainingSeconds", deadline.left_seconds()},
                               {"minBytesPerSecond", deadline.min_bytes_per_second()},
                               {"lightLoad", deadline.light_load()}};
  }
  if (governor.has_defragmentation_budget_percent()) {
    Json disks = Json::array();
    for (const DiskDefragmentation& disk : governor.defragmentation()) {
      const std::string& state = DiskDefragmentation::State_Name(disk.state());
      disks.push_back({{"id", disk.disk()},
                       {"state", absl::StrReplaceAll(absl::AsciiStrToLower(state), {{"_", " "}})},
                       {"remainingBytes", disk.left_bytes()},
                       {"budgetBytes", disk.budget_bytes()},
                       {"budgetMaxBytes", disk.budget_max_bytes()}});
    }
    json["defragmentation"] = {{"budgetPercent", governor.defragmentation_budget_percent()},
                               {"disks", std::move(disks)}};
  }
  return json;
}

Json JsonOf(const MaintenanceStatusAnswer& outlook) {
  return {{"mayStop", outlook.may_stop()},
          {"obstacles", ArrayOf(outlook.obstacles())},
          {"passesByItself", !outlook.may_stop() && outlook.passes_by_itself()},
          {"notes", ArrayOf(outlook.notes())}};
}

Json JsonOf(const MaintenanceListAnswer& list) {
  Json nodes = Json::array();
  for (const MaintenanceListAnswer::One& one : list.nodes()) {
    const Maintenance& maintenance = one.maintenance();
    nodes.push_back({{"nodeId", maintenance.node()},
                     {"started", maintenance.started_seconds()},
                     {"duration", maintenance.duration_seconds()},
                     {"description", maintenance.description()},
                     {"overrun", one.remaining_seconds() == 0},
                     {"remaining", one.remaining_seconds()}});
  }
  return {{"nodes", std::move(nodes)}};
}

absl::StatusOr<MaintenanceSetRequest> ReadMaintenanceSet(const Json& body) {
  Fields fields(body, "MaintenanceSet");
  const auto count = [&fields](std::string_view name) {
    return fields.Number(name, 0, kNodeIdMax + 1);
  };
  MaintenanceSetRequest request;
  request.set_node(ReadNodeId(fields));
  if (!fields.has("duration")) fields.Wrong("duration", "is missing");
  request.set_duration_seconds(fields.Number("duration", 1, UINT32_MAX).value_or(0));
  request.set_description(fields.Text("description").value_or(""));
  MaintenanceMargins& margins = *request.mutable_margins();
  if (const auto n = count("minOkReplicas")) margins.set_copies_min(static_cast<uint32_t>(*n));
  if (const auto n = count("maxReplicationDecrease"))
    margins.set_copies_lacking_max(static_cast<uint32_t>(*n));
  if (const auto n = count("maxNodesInMaintenance"))
    margins.set_nodes_max(static_cast<uint32_t>(*n));
  if (const auto n = count("votingSafetyMargin"))
    margins.set_metadata_spare_min(static_cast<uint32_t>(*n));
  return Finished(fields, std::move(request));
}

absl::StatusOr<MaintenanceCompleteRequest> ReadMaintenanceComplete(const Json& body) {
  Fields fields(body, "MaintenanceComplete");
  MaintenanceCompleteRequest request;
  request.set_node(ReadNodeId(fields));
  return Finished(fields, std::move(request));
}

}  // namespace storpool::json
