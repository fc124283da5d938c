#include "lib/metadata/leader/restore/metadata_copy_sender.h"

#include <algorithm>
#include <utility>

#include "lib/metadata/leader/restore/changed_keys.h"
#include "lib/metadata/state/core/keys.h"
#include "lib/metadata/state/restore/metadata_copy.h"
#include "lib/model/cluster_level.h"
#include "lib/model/metadata_copy.h"

namespace storpool::metadata {
namespace {

constexpr Duration kMetadataCopyEvery = Duration::Seconds(1);
constexpr Duration kMetadataCopyAgain = Duration::Seconds(3600);  // after it was too large
constexpr size_t kMetadataCopyPieceBytes = 1u << 20;
// Changes are written again and again; a base takes a walk over all records.
constexpr size_t kMetadataCopyChangesBytesMin = 64u << 10;
constexpr size_t kMetadataCopyChangesParts = 16;  // of the base
constexpr uint32_t kMetadataCopyLevel = 3;

bool StoresMetadataCopy(const PeerState& peer) {
  return peer.registered && peer.kind == PeerKind::kNode &&
         peer.hello.node().cluster_level_max() >= kMetadataCopyLevel;
}

}  // namespace

// A section's version alone is no news: each name of a chain changes one.
void MetadataCopySender::OnApplied() {
  if (base_.empty()) return;
  for (const env::KeyValueBatch::Change& change :
       ChangesOfLastCommand(context_.state.records().batch)) {
    if (!IsInMetadataCopy(change.key)) continue;
    changes_[change.key] = change.value;
    has_news_ = has_news_ || !change.key.starts_with(kSectionPrefix);
    if (change.key.starts_with("token/")) send_at_ = {};  // A revocation must not be lost.
  }
}

void MetadataCopySender::OnNodeHere(const PeerState& peer) {
  if (StoresMetadataCopy(peer)) lacking_.insert(peer.id);
}

void MetadataCopySender::Tick(Instant now) {
  const State& state = context_.state;
  if (state.cluster_level() >= model::kWholeCopyLevel) {
    base_ = {};
    return changes_.clear();
  }
  if (now < send_at_ || state.cluster().restoring() || !state.records().batch.empty()) return;
  if (!has_news_ && lacking_.empty()) return;
  Ark changes;
  for (const auto& [key, value] : changes_) AddToMetadataCopy(key, value, changes);
  const bool is_anew =
      base_.empty() || changes.ByteSizeLong() > std::max(kMetadataCopyChangesBytesMin,
                                                         base_.size() / kMetadataCopyChangesParts);
  if (is_anew && !MakeBase()) {
    send_at_ = now + kMetadataCopyAgain;
    return;
  }
  if (is_anew) changes.Clear();
  changes.set_version(state.version());
  changes.set_base_version(base_version_);
  const std::string bytes = changes.SerializeAsString();
  for (const auto& [arrival, peer] : context_.peers.all()) {
    if (!StoresMetadataCopy(*peer)) continue;
    const bool lacks_base = is_anew || lacking_.contains(peer->id);
    if (lacks_base) Send(*peer, /*of_changes=*/false, base_);
    if (lacks_base || has_news_) Send(*peer, /*of_changes=*/true, bytes);
  }
  lacking_.clear();
  has_news_ = false;
  send_at_ = now + kMetadataCopyEvery;
}

bool MetadataCopySender::MakeBase() {
  Ark base;
  base.set_version(base_version_ = context_.state.version());
  const absl::Status read =
      context_.state.store().Scan("", [&base](std::string_view key, std::string_view value) {
        AddToMetadataCopy(key, value, base);
        return true;
      });
  changes_.clear();
  base_.clear();
  has_news_ = true;
  if (!read.ok()) {
    context_.AddAlarm("metadata",
                      "cannot read its records for the metadata copy on the data disks, so "
                      "rebuild-metadata would restore an old state: " +
                          std::string(read.message()));
    return false;
  }
  const bool was_too_large =
      std::exchange(is_too_large_, base.ByteSizeLong() > model::kMetadataCopyBytesMax);
  if (!is_too_large_) {
    base_ = base.SerializeAsString();
  } else if (!was_too_large) {
    context_.AddAlarm("metadata",
                      "the state is too large for the metadata copy on the data disks, so "
                      "rebuild-metadata would restore an old state: keep backups");
  }
  return !is_too_large_;
}

void MetadataCopySender::Send(const PeerState& peer, bool of_changes,
                              const std::string& bytes) const {
  for (size_t at = 0; at < bytes.size(); at += kMetadataCopyPieceBytes) {
    FromMetadata message;
    ArkPiece& piece = *message.mutable_ark();
    piece.set_of_changes(of_changes);
    piece.set_offset_bytes(at);
    piece.set_data(bytes.substr(at, kMetadataCopyPieceBytes));
    piece.set_more(at + kMetadataCopyPieceBytes < bytes.size());
    peer.link->Send(message);
  }
}

}  // namespace storpool::metadata
