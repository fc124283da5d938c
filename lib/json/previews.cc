#include "lib/json/previews.h"

#include <utility>

#include "absl/strings/ascii.h"

namespace storpool::json {

std::string ActionOf(const Effect& effect) {
  return absl::AsciiStrToLower(Effect::Action_Name(effect.action()));
}

Json JsonOf(const DryRunAnswer& answer) {
  Json effects = Json::array();
  for (const Effect& effect : answer.effects()) {
    Json fields = Json::object();
    for (const Effect::Field& field : effect.fields()) {
      fields[field.name()] = {{"before", field.before()}, {"after", field.after()}};
    }
    effects.push_back({{"action", ActionOf(effect)},
                       {"kind", effect.kind()},
                       {"id", effect.id()},
                       {"name", effect.name()},
                       {"fields", std::move(fields)}});
  }
  Json data = {{"dryRun", true},
               {"effects", std::move(effects)},
               {"effectsLeftOut", answer.effects_left_out()},
               {"digest", answer.digest()}};
  if (answer.has_survival()) data["survives"] = answer.survival().text();
  return data;
}

}  // namespace storpool::json
