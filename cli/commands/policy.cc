#include "cli/commands/policy.h"

#include "absl/strings/str_cat.h"
#include "cli/commands/session.h"
#include "cli/output/text.h"
#include "lib/base/limits.h"
#include "lib/base/size.h"
#include "lib/json/units.h"

namespace storpool::cli {
namespace {

constexpr std::string_view kNever = "-";  // as FormatMoment writes it

}  // namespace

const PlacementHelp kOfNewTemplate = {
    .replication = "Mirrors (replicas) of each block, 1 to 3, as far apart as possible.",
    .all = "The placement group of the mirrors; default: \"default\".",
    .head = "The placement group of the first mirror; default: placeAll.",
    .tail = "The placement group of the last mirror, which serves reads; default: placeAll."};
const PlacementHelp kOfTemplate = {
    .replication = "Mirrors of each block, 1 to 3, as far apart as possible; default: unchanged.",
    .all =
        "The placement group of the middle mirrors; default: unchanged. placeHead and placeTail do "
        "not follow it.",
    .head = "The placement group of the first mirror; default: unchanged.",
    .tail = "The placement group of the last mirror, which serves reads; default: unchanged."};
const PlacementHelp kOfNewVolume = {
    .replication =
        "Mirrors of each block, 1 to 3, as far apart as possible; default: from the template or "
        "parent.",
    .all =
        "The placement group of the mirrors; default: from the template or parent, otherwise "
        "\"default\".",
    .head =
        "The placement group of the first mirror; default: from the template or parent, otherwise "
        "placeAll.",
    .tail =
        "The placement group of the last mirror, which serves reads; default: from the template or "
        "parent, otherwise placeAll."};
const PlacementHelp kOfVolume = {
    .replication =
        "Mirrors of each block, 1 to 3, as far apart as possible; default: from the given "
        "template, otherwise unchanged.",
    .all =
        "The placement group of the middle mirrors; default: from the given template, otherwise "
        "unchanged. placeHead and placeTail do not follow it.",
    .head =
        "The placement group of the first mirror; default: from the given template, otherwise "
        "unchanged.",
    .tail =
        "The placement group of the last mirror, which serves reads; default: from the given "
        "template, otherwise unchanged."};
const PlacementHelp kOfEither = {
    .replication = "Mirrors of each block, 1 to 3, as far apart as possible.",
    .all = "The placement group of the mirrors.",
    .head = "The placement group of the first mirror.",
    .tail = "The placement group of the last mirror, which serves reads."};

std::vector<Parameter> PlacementParameters(const PlacementHelp& help) {
  return {{.word = "replication",
           .value = "N",
           .kind = Kind::kNumber,
           .help = help.replication,
           .min = 1,
           .max = kReplicationMax},
          {.word = "placeAll", .value = "GROUP", .help = help.all},
          {.word = "placeHead", .value = "GROUP", .help = help.head},
          {.word = "placeTail", .value = "GROUP", .help = help.tail}};
}

std::vector<Parameter> LimitParameters() {
  return {
      {.word = "iops",
       .value = "N",
       .kind = Kind::kNumber,
       .help = "QoS limit in operations per second; - for no limit.",
       .max = kIopsMax,
       .choices = {kNoLimit}},
      {.word = "bw",
       .value = "MB",
       .kind = Kind::kBandwidth,
       .help = "QoS throughput limit in MB per second, or with a unit: 50M, 1G; - for no limit.",
       .choices = {kNoLimit}},
      {.word = "limitType",
       .value = "total|perGiB",
       .kind = Kind::kChoice,
       .help = "Whether the limits apply to the whole volume or to each GiB of its size.",
       .choices = {"total", "perGiB"}}};
}

Parameter TagParameter() {
  return {.word = "tag",
          .value = "NAME=VALUE",
          .kind = Kind::kTag,
          .help = "Set a tag; NAME= removes it.",
          .repeated = true};
}

std::vector<Parameter> ExpiryParameters() {
  return {{.word = "deleteAfter",
           .value = "TIME",
           .kind = Kind::kDuration,
           .help = "Delete it automatically after this time, such as 2w, 7d, 12h, 30m; 0: never."},
          {.word = "targetDeleteDate",
           .value = "MOMENT",
           .kind = Kind::kMoment,
           .help = "Delete it automatically at this time: seconds since 1970, or 2026-12-31T18:30 "
                   "(UTC); 0: never.",
           .choices = {kNever}}};
}

std::vector<Parameter> Joined(std::initializer_list<std::vector<Parameter>> some) {
  std::vector<Parameter> all;
  for (const std::vector<Parameter>& parameters : some) {
    all.insert(all.end(), parameters.begin(), parameters.end());
  }
  return all;
}

std::optional<LimitsUpdate> GivenLimits(const Arguments& arguments) {
  if (!arguments.Has("iops") && !arguments.Has("bw") && !arguments.Has("limitType")) {
    return std::nullopt;
  }
  LimitsUpdate limits;
  if (arguments.Has("iops")) limits.set_iops(arguments.Number("iops"));
  if (arguments.Has("bw")) limits.set_bandwidth_bytes(arguments.Number("bw"));
  if (arguments.Has("limitType")) limits.set_per_gib(arguments.Text("limitType") == "perGiB");
  return limits;
}

void TakeTags(const Arguments& arguments, google::protobuf::RepeatedPtrField<Tag>& tags) {
  for (const Arguments::Value& value : arguments.All("tag")) {
    const size_t equals = value.text.find('=', 1);
    Tag& tag = *tags.Add();
    tag.set_name(value.text.substr(0, equals));
    tag.set_value(value.text.substr(equals + 1));
  }
}

Cell IopsCell(const Limits& limits) {
  if (limits.iops() == 0) return std::string(kNoLimit);
  return absl::StrCat(limits.iops(), limits.per_gib() ? "/GiB" : "");
}

Cell BandwidthCell(const Limits& limits) {
  if (limits.bandwidth_bytes() == 0) return std::string(kNoLimit);
  const char* per = limits.per_gib() ? "/GiB" : "";
  return {absl::StrCat(FormatSize(limits.bandwidth_bytes()), per),
          absl::StrCat(limits.bandwidth_bytes(), per)};
}

std::string TagsText(const google::protobuf::RepeatedPtrField<Tag>& tags) {
  std::string text;
  for (const Tag& tag : tags) {
    absl::StrAppend(&text, text.empty() ? "" : " ", tag.name(), "=", QuotedIfNeeded(tag.value()));
  }
  return text;
}

absl::Status BothExpiriesError() {
  return UsageError("\"deleteAfter\" and \"targetDeleteDate\" are mutually exclusive");
}

}  // namespace storpool::cli
