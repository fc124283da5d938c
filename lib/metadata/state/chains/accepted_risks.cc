#include "lib/metadata/state/chains/accepted_risks.h"

#include <algorithm>
#include <map>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/metadata/state/chains/maintenance.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/find_by_name.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/metadata/state/volumes/volumes.h"

namespace storpool::metadata {

absl::StatusOr<std::vector<uint32_t>> TablesAtRisk(const Records& r, const RiskAcceptRequest& c) {
  if (c.template_name().empty() == c.volume().empty()) {
    return InvalidParam("name either a template or a volume");
  }
  if (!c.volume().empty()) {
    const absl::StatusOr<Volume> volume = FindVolume(r, c.volume());
    if (!volume.ok()) return volume.status();
    std::vector<uint32_t> tables = TablesRead(r, *volume);
    std::string shared;
    std::erase_if(tables, [&](uint32_t id) {
      const Template* own = r.templates.Find(r.tables.Find(id)->template_id());
      if (own != nullptr) shared = own->name();
      return own != nullptr;
    });
    if (!tables.empty()) return tables;
    return InvalidParam(absl::StrCat(c.volume(), " is placed like all of template ", shared,
                                     ", so its risk can only be accepted for that template"));
  }
  const Template* known = FindTemplate(r, c.template_name());
  if (known == nullptr) return NoTemplate(c.template_name());
  std::vector<uint32_t> tables;
  for (const auto& [id, table] : r.tables.all()) {
    if (table.template_id() == known->id()) tables.push_back(table.id());
  }
  return tables;
}

AcceptedRisk AcceptedRiskOf(const Table& table, uint32_t min_copies) {
  const AcceptedRisk& risk = table.accepted_risk();
  const bool holds =
      table.replication() >= risk.replication() && min_copies <= std::max(risk.min_copies(), 1u);
  return holds ? risk : AcceptedRisk();
}

absl::Status Apply(Records& r, const RiskAcceptRequest& c, Outcome& out) {
  const absl::StatusOr<std::vector<uint32_t>> tables = TablesAtRisk(r, c);
  if (!tables.ok()) return tables.status();
  std::map<uint32_t, uint32_t> min_copies = MinCopiesOfTables(r);
  bool changed = false;
  for (const uint32_t id : *tables) {
    Table table = *r.tables.Find(id);
    const Template* own = r.templates.Find(table.template_id());
    const AcceptedRisk before = table.accepted_risk();
    table.clear_accepted_risk();
    if (c.host() || c.site()) {
      AcceptedRisk& risk = *table.mutable_accepted_risk();
      risk.set_host(c.host());
      risk.set_site(c.site());
      risk.set_keeps_data(c.keeps_data());
      risk.set_replication(table.replication());
      risk.set_min_copies(std::max(min_copies[id], own == nullptr ? 0 : own->min_copies()));
    }
    if (table.accepted_risk().SerializeAsString() == before.SerializeAsString()) continue;
    r.tables.Put(id, table);
    changed = true;
  }
  if (changed) BumpGeneration(r, out);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
