#include "lib/metadata/leader/live/sections.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/chains/maintenance.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/volumes/moves.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

constexpr std::string_view kTable = "table/";
constexpr std::string_view kLine = "line/";
constexpr std::string_view kAttachments = "attachments/";

// The number behind `prefix`.
bool Parse(const std::string& name, std::string_view prefix, uint64_t& id) {
  if (name.compare(0, prefix.size(), prefix.data(), prefix.size()) != 0) return false;
  return absl::SimpleAtoi(name.substr(prefix.size()), &id);
}

Section Disks(const State& state) {
  Section section;
  DisksSection& content = *section.mutable_disks();
  // Restricted hosts read this too.
  for (const auto& [id, node] : state.nodes()) (*content.add_nodes() = node).clear_runner();
  for (const auto& [id, record] : state.disks()) *content.add_disks() = record.disk();
  if (state.cluster_level() >= model::kRecoveryLevel) {
    content.set_cluster_level(state.cluster_level());
  }
  for (const auto& [client, revocation] : state.records().revocations.all()) {
    *content.add_revocations() = revocation;
  }
  return section;
}

std::vector<Section> TablePages(const State& state, const std::string& name, uint32_t table,
                                uint64_t known) {
  const Table* t = state.FindTable(table);
  std::vector<const ChainRecord*> newer;
  for (uint32_t raw : state.ChainsOfTable(table)) {
    const ChainRecord* chain = state.FindChain(raw);
    if (chain->changed() > known) newer.push_back(chain);
  }
  std::vector<Section> pages(1);
  for (const ChainRecord* chain : newer) {
    if (pages.back().table().configs_size() == kConfigsPerPage) pages.emplace_back();
    NamedConfig& config = *pages.back().mutable_table()->add_configs();
    config = chain->config();
    config.clear_raises();  // members get them with the name
  }
  for (Section& page : pages) {
    page.set_version(known);  // until the last page
    page.mutable_table()->set_table(table);
    page.mutable_table()->set_chains(t == nullptr ? 0 : t->chains());
    page.mutable_table()->set_complete(pages.size() == 1 && known == 0);
  }
  pages.back().set_version(state.SectionVersion(name));
  return pages;
}

Section LineSection(const Line& line) {
  Section section;
  *section.mutable_line() = line;
  section.set_version(line.version());
  return section;
}

std::set<uint64_t> VolumesOf(const State& state, uint32_t client) {
  std::set<uint64_t> volumes;
  auto it = state.attachments_by_client().lower_bound({client, 0});
  for (; it != state.attachments_by_client().end() && it->first == client; ++it) {
    volumes.insert(volumes.end(), it->second);
  }
  return volumes;
}

Attachment ForItsClient(const State& state, const AttachmentRecord& record) {
  Attachment shown = state.Shown(record);
  if (state.cluster_level() < model::kIscsiLevel) return shown;
  shown.set_compares(true);
  if (const OperationRecord* move = MoveOf(state.records(), *state.FindVolume(shown.volume()))) {
    shown.set_move(move->id());
  }
  shown.set_seeks(state.cluster_level() >= model::kRecoveryLevel);
  shown.set_claims(state.cluster_level() >= model::kWriteClaimsLevel);
  shown.set_min_copies(MinCopiesOf(state, *state.FindVolume(shown.volume())));
  shown.set_scsi_name(ScsiNameOf(state, *state.FindVolume(shown.volume())));
  const ScsiReservations* kept = state.records().reservations.Find(shown.volume());
  if (kept != nullptr && shown.rights() == READ_WRITE) *shown.mutable_reservations() = *kept;
  if (state.cluster_level() < model::kRecoveryLevel || shown.rights() != READ_WRITE) return shown;
  for (uint32_t writer : WritingClients(state.records(), shown.volume())) {
    const Rights now = state.attachments().at({shown.volume(), writer}).attachment().rights();
    if (writer != shown.client() && now == READ_WRITE) shown.add_other_writers(writer);
  }
  return shown;
}

Section Attachments(const State& state, uint32_t client, const std::set<uint64_t>& volumes) {
  Section section;
  AttachmentsSection& content = *section.mutable_attachments();
  if (const ClientRecord* own = state.FindClient(client)) *content.mutable_floors() = own->floors();
  std::set<uint64_t> lines;
  for (uint64_t id : volumes) {
    const auto attached = state.attachments().find({id, client});
    if (attached == state.attachments().end()) {
      content.add_gone(id);
      continue;
    }
    *content.add_attachments() = ForItsClient(state, attached->second);
    Volume& volume = *content.add_volumes();
    volume = state.Shown(*state.FindVolume(id));
    volume.clear_next_generation();  // other clients' sessions count it on
    volume.clear_template_name();    // no client needs these two, or is told when they change
    volume.clear_template_id();
    *volume.mutable_limits() = LimitsInForce(state, volume);
    lines.insert(volume.lineage());
    for (uint64_t ancestor : state.Ancestors(volume.lineage())) lines.insert(ancestor);
  }
  for (uint64_t lineage : lines) {
    // Of a long one only the last change: who lacks the rest asks for its own section.
    *content.add_lines() = LineFor(state, lineage, state.FindLine(lineage)->version() - 1);
  }
  return section;
}

// Only what changed, if the reader takes that and has a version that is remembered.
Section AttachmentsAbove(const State& state, uint32_t client, uint64_t known, TakesChanges takes) {
  if (takes == TakesChanges::kYes && known != 0) {
    const auto changed = state.attachment_changes().Since(client, known);
    if (changed.has_value()) {
      Section section = Attachments(state, client, *changed);
      section.mutable_attachments()->set_since(known);
      return section;
    }
  }
  return Attachments(state, client, VolumesOf(state, client));
}

std::set<std::string> SectionsOfClient(const State& state, uint32_t client) {
  std::set<std::string> names = {"disks", AttachmentsSectionName(client)};
  for (const uint64_t volume : VolumesOf(state, client)) {
    std::vector<uint64_t> lineages = state.Ancestors(state.FindVolume(volume)->lineage());
    lineages.push_back(state.FindVolume(volume)->lineage());
    for (const uint64_t lineage : lineages) {
      names.insert(LineSectionName(lineage));
      names.insert(absl::StrCat("table/", state.FindLine(lineage)->table()));
    }
  }
  return names;
}

// Not worth the reader's state: up to so many layers it gets the whole line.
constexpr uint32_t kWholeLineLayers = 64;

}  // namespace

Line LineFor(const State& state, uint64_t lineage, uint32_t known) {
  const uint32_t layers = state.NewestLayer(lineage) - state.OldestLayer(lineage) + 1;
  return state.WholeLine(lineage, layers <= kWholeLineLayers ? 0 : known);
}

std::string LineSectionName(uint64_t lineage) { return absl::StrCat("line/", lineage); }
std::string AttachmentsSectionName(uint32_t client) { return absl::StrCat("attachments/", client); }

bool IsSection(const std::string& name) {
  uint64_t id = 0;
  return name == "disks" || Parse(name, kTable, id) || Parse(name, kLine, id) ||
         Parse(name, kAttachments, id);
}

uint64_t LineageOfSection(const std::string& section) {
  uint64_t id = 0;
  return Parse(section, kLine, id) ? id : 0;
}

std::vector<Section> SectionsAbove(const State& state, const std::string& name, uint64_t known,
                                   TakesChanges takes) {
  uint64_t id = 0;
  std::vector<Section> result;
  const uint64_t version = state.SectionVersion(name);
  // Peers may know newer ones, and work on with those.
  if (state.cluster().restoring() && name != "disks") return result;
  if (Parse(name, kLine, id)) {
    if (const Line* line = state.FindLine(id)) {
      if (line->version() <= known) return result;
      result.push_back(LineSection(LineFor(state, id, static_cast<uint32_t>(known))));
    } else if (const Line* lost = state.FindLostLine(id)) {
      if (lost->version() > known) result.push_back(LineSection(*lost));
    } else if (IsDeleted(state, id) && known < UINT32_MAX) {  // Disks erase the data on this.
      result.push_back(LineSection(DeletedLine(id)));
    }
  } else if (version <= known) {
    return result;
  } else if (name == "disks") {
    result.push_back(Disks(state));
    result.back().set_version(version);
  } else if (Parse(name, kTable, id)) {
    result = TablePages(state, name, static_cast<uint32_t>(id), known);
  } else if (Parse(name, kAttachments, id)) {
    result.push_back(AttachmentsAbove(state, static_cast<uint32_t>(id), known, takes));
    result.back().set_version(version);
  }
  for (Section& section : result) section.set_name(name);
  return result;
}

bool Subscriptions::Add(const SectionVersion& wanted, size_t max) {
  const std::string& name = wanted.section();
  if (!IsSection(name) || (sent_.size() >= max && !sent_.contains(name))) return false;
  // The reactors of a node subscribe one by one, and the one that knows least decides.
  uint64_t& sent = sent_.try_emplace(name, wanted.version()).first->second;
  sent = std::min(sent, wanted.version());
  added_.insert(name);
  return true;
}

void Subscriptions::AskAgain() {
  for (const auto& [name, version] : sent_) added_.insert(name);
}

std::vector<Section> Subscriptions::TakeNews(const State& state,
                                             const std::set<std::string>& changed) {
  std::set<std::string> asked = std::exchange(added_, {});
  for (const std::string& name : changed) {
    if (sent_.contains(name)) asked.insert(name);
  }
  if (only_for_client != 0 && !asked.empty()) {
    const std::set<std::string> allowed = SectionsOfClient(state, only_for_client);
    std::erase_if(asked, [&allowed](const std::string& name) { return !allowed.contains(name); });
    for (const std::string& name : allowed) {  // One may have been withheld so far.
      if (sent_.contains(name) && !allowed_.contains(name)) asked.insert(name);
    }
    allowed_ = allowed;
  }
  std::vector<Section> news;
  for (const std::string& name : asked) {
    uint64_t& sent = sent_[name];
    std::vector<Section> sections = SectionsAbove(state, name, sent, takes_changes);
    if (sections.empty()) continue;
    sent = sections.back().version();
    if (sections.back().line().dropped()) sent_.erase(name);
    std::move(sections.begin(), sections.end(), std::back_inserter(news));
  }
  return news;
}

}  // namespace storpool::metadata
