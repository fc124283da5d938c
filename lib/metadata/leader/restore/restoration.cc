#include "lib/metadata/leader/restore/restoration.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/control/convert.h"
#include "lib/env/memory/memory_key_value.h"
#include "lib/metadata/leader/restore/copy_reader.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/restore/found_lines.h"
#include "lib/metadata/state/restore/metadata_copy.h"
#include "lib/metadata/state/restore/restoring.h"
#include "lib/model/cluster_level.h"
#include "lib/model/metadata_copy.h"

namespace storpool::metadata {
namespace {

constexpr size_t kReportBytesPerCommand = 256 << 10;

}  // namespace

void Restoration::Start(Instant now) {
  hear_clients_until_ = now + context_.options.hear_clients;
  have_spoken_.clear();
  copy_version_ = access_version_ = 0;
  security_.OnRestoreBegins();
  fetcher_.Start();
  if (state_.cluster().missing_from_copy().empty()) return;
  context_.AddAlarm(
      "metadata",
      absl::StrCat("was restored without the ",
                   absl::StrJoin(state_.cluster().missing_from_copy(), ", "), ": set them again"));
}

void Restoration::OnLinesHere(const PeerState& peer, const LinesHere& message) {
  if (peer.kind != PeerKind::kNode || !state_.cluster().restoring()) return;
  for (const Line& line : message.lines()) {
    // Earlier releases also gave this version to lineages that they merely did not know.
    if (line.version() != UINT32_MAX) AddLine(peer, line);
  }
  for (const NamedConfig& config : message.configs()) {
    Command part;
    *part.mutable_records_found()->add_configs() = config;
    if (control::ToModel(config).ok()) Add(part);
  }
  if (message.has_copy()) OnCopyPiece(peer.id, message.copy());
  if (!message.more()) TakeCopy(peer);
  Flush();
  if (message.more()) return;
  have_spoken_.insert(peer.id);
  Tick(context_.Now());
}

void Restoration::OnCopyPiece(uint32_t node, const ArkPiece& piece) {
  std::string& note = piece.of_changes() ? copies_[node].changes : copies_[node].base;
  if (piece.offset_bytes() == 0) note.clear();
  if (note.size() + piece.data().size() <= model::kMetadataCopyBytesMax) note += piece.data();
}

void Restoration::TakeCopy(const PeerState& peer) {
  const auto notes = copies_.extract(peer.id);
  if (notes.empty()) return;
  const std::optional<Ark> copy = ParseMetadataCopy(notes.mapped().base, notes.mapped().changes);
  if (!copy) return;
  if (copy->version() <= std::max(copy_version_, RestoredVersion(state_))) {
    return security_.OnCopy(peer.id);
  }
  env::MemoryKeyValueStore store;
  Records records;
  if (const absl::Status loaded = LoadMetadataCopy(*copy, store, records); !loaded.ok()) {
    return context_.AddAlarm(NameOf(peer), absl::StrCat("has a metadata copy that cannot be used: ",
                                                        std::string(loaded.message())));
  }
  security_.OnCopy(peer.id);
  Merge(peer, records, copy->version(), MetadataCopyExtent::WHOLE);
}

void Restoration::Merge(const PeerState& peer, const Records& copy, uint64_t version,
                        CopyScope scope) {
  if (version > access_version_) security_.Reach(AccessOfCopy(copy, state_));
  access_version_ = std::max(access_version_, version);
  if (scope == MetadataCopyExtent::ACCESS) {
    return context_.AddAlarm("metadata",
                             "was restored to an outdated state, because only access records "
                             "fitted into the copy on the disks: repeat later changes, and see "
                             "'metadata forgotten'");
  }
  copy_version_ = std::max(copy_version_, version);
  const CopyContents contents = ContentsOfCopy(copy, state_);
  for (const Line& line : contents.lines) AddLine(peer, line);
  for (const RecordsFound& record : contents.records) {
    Command part;
    *part.mutable_records_found() = record;
    Add(part);
  }
  Flush();
}

void Restoration::AddLine(const PeerState& peer, const Line& line) {
  if (const absl::Status valid = control::ToModel(line).status(); !valid.ok()) {
    return context_.AddAlarm(NameOf(peer), absl::StrCat("has a line that cannot be used: ",
                                                        std::string(valid.message())));
  }
  if (!IsNewerLine(state_, line)) return;
  Command part;
  LinesFound& found = *part.mutable_lines_found();
  found.set_node(peer.id);
  found.set_more(true);
  *found.add_lines() = line;
  Add(part);
}

void Restoration::Add(const Command& part) {
  const size_t bytes = part.ByteSizeLong();
  if (part.what_case() != batch_.what_case() || batch_bytes_ + bytes > kReportBytesPerCommand) {
    Flush();
  }
  batch_.MergeFrom(part);
  batch_bytes_ += bytes;
}

void Restoration::Flush() {
  if (std::exchange(batch_bytes_, 0) == 0) return;
  context_.propose(std::exchange(batch_, {}), [](absl::StatusOr<CommandResult>) {});
}

// Clients come back as soon as nodes do, but nobody knows of all of them: they get some time.
void Restoration::Tick(Instant now) {
  Continue();
  if (state_.cluster().restoring()) {
    for (const uint32_t node : fetcher_.NodesWithCopy()) security_.OnCopy(node);
  }
  if (now < hear_clients_until_ || security_.is_busy() || fetcher_.is_busy()) return;
  for (const uint32_t node : std::exchange(have_spoken_, {})) {
    Command command;
    command.mutable_lines_found()->set_node(node);
    command.mutable_lines_found()->set_copies_checked(
        state_.cluster_level() >= model::kWholeCopyLevel && security_.have_most_copies());
    context_.propose(std::move(command), [](absl::StatusOr<CommandResult>) {});
  }
}

absl::Status Restoration::Check(const Command& command) const {
  // To forget the last awaited node ends restore mode.
  if (!fetcher_.is_replacing() && !(command.has_forget_service() && fetcher_.is_reading())) {
    return absl::OkStatus();
  }
  return BusyForNow("metadata is taking its newest state from the disks; try again");
}

bool Restoration::TakeEnd() {
  const bool restoring = state_.cluster().restoring();
  if (!std::exchange(restoring_, restoring) || restoring) return false;
  security_.OnRestoreEnds();
  return true;
}

}  // namespace storpool::metadata
