#include "cli/commands/dry_run.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/size.h"
#include "lib/json/previews.h"

namespace storpool::cli {
namespace {

std::string ValueText(const std::string& field, const std::string& value) {
  uint64_t bytes = 0;
  if (value.empty()) return "-";
  const bool is_size = field.ends_with("Bytes") && !field.starts_with("tags.");
  return is_size && absl::SimpleAtoi(value, &bytes) ? FormatSize(bytes) : value;
}

std::string DetailsOf(const Effect& effect) {
  std::vector<std::string> parts;
  for (const Effect::Field& field : effect.fields()) {
    const std::string before = ValueText(field.name(), field.before());
    const std::string after = ValueText(field.name(), field.after());
    parts.push_back(absl::StrCat(field.name(), " ",
                                 effect.action() == Effect::CREATED ? after
                                 : effect.action() == Effect::DESTROYED
                                     ? before
                                     : absl::StrCat(before, " -> ", after)));
  }
  return absl::StrJoin(parts, ", ");
}

}  // namespace

absl::Status SetUpPreview(const Options& options, const Command& command, AdminClient& admin) {
  const bool is_bound = !options.if_effects.empty();
  if (is_bound && options.dry_run) {
    return absl::InvalidArgumentError("use either --dry-run or --if-effects");
  }
  if (command.may_preview) {
    options.dry_run ? admin.PreviewChanges() : admin.BindChange(options.if_effects);
  } else if (is_bound || (options.dry_run && !command.may_dry_run)) {
    return absl::InvalidArgumentError(
        absl::StrCat("this command does not support ", is_bound ? "--if-effects" : "--dry-run"));
  }
  return absl::OkStatus();
}

Output DryRunOutput(const DryRunAnswer& answer) {
  Table table({{"would be"}, {"kind"}, {"name"}, {.title = "details", .may_break = true}});
  for (const Effect& effect : answer.effects()) {
    table.AddRow({json::ActionOf(effect), effect.kind(),
                  effect.name().empty() ? "-" : effect.name(), DetailsOf(effect)});
  }
  Output output{.data = json::JsonOf(answer), .generation = answer.generation()};
  if (answer.effects().empty()) {
    output.text = "No object would change.\n";
  } else {
    output.table = std::move(table);
  }
  if (answer.effects_left_out() != 0) {
    absl::StrAppend(&output.text, answer.effects_left_out(), " more effects are not listed.\n");
  }
  if (answer.has_survival()) {
    absl::StrAppend(&output.text,
                    "Just afterwards the cluster survives the loss of: ", answer.survival().text(),
                    "\n");
  }
  absl::StrAppend(&output.text, "Nothing was changed. To do exactly this, replace --dry-run with ",
                  "--if-effects=", answer.digest(), "\n");
  return output;
}

}  // namespace storpool::cli
