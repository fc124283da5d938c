#include "lib/control/followed_history.h"

#include <algorithm>
#include <utility>

#include "lib/control/history.h"
#include "lib/control/leader_search.h"
#include "lib/model/cluster_level.h"

namespace storpool::control {
namespace {

constexpr size_t kEarlierAddressesMax = 16;
constexpr size_t kMetMax = 4;

std::vector<std::string> Without(std::vector<std::string> all,
                                 const std::vector<std::string>& unwanted) {
  std::erase_if(all, [&](const std::string& one) { return std::ranges::count(unwanted, one) > 0; });
  return all;
}

}  // namespace

FollowedHistory::FollowedHistory(model::HistoryNote note, OnNote on_note)
    : note_(std::move(note)), on_note_(std::move(on_note)) {
  history_.set_id(note_.id);
  history_.mutable_replaced()->Add(note_.replaced.begin(), note_.replaced.end());
}

void FollowedHistory::Complete(Register& hello) {
  MetadataHistory history = hello.history();
  TakeLater(history, history_);
  history_ = history;
  if (history.id() != 0) *hello.mutable_history() = std::move(history);
  for (const MetadataSide& side : met_) *hello.add_met() = side;
  version_ = std::max(version_, hello.seen_version());
  visit_.set_cluster(hello.cluster());
  visit_.set_nonce(hello.nonce());
  visit_.set_proof(hello.proof());
}

bool FollowedHistory::OnMessage(const std::string& address, const FromMetadata& message) {
  if (message.refused().has_side()) {
    MetadataSide side = message.refused().side();
    side.set_address(address);
    NoteMet(side);
  }
  if (message.has_side()) return Follow(message.side());
  if (!message.has_registered()) return true;
  const Registered& registered = message.registered();
  // A released leader does not compare histories, and says none: it is in the first.
  if (!registered.history_pending() && !Follow(registered.side())) return false;
  has_histories_ = registered.cluster_level() >= model::kHistoriesLevel;
  met_.clear();
  return true;
}

// A leader admits the follower of a rival only if it is about to replace that one.
bool FollowedHistory::Follow(const MetadataSide& side) {
  const Kinship kinship = KinshipOf(history_, side.history());
  if (kinship == Kinship::kFormer) return false;
  if (kinship == Kinship::kRival) history_.Clear();
  TakeLater(history_, side.history());
  version_ = side.version();
  has_leader_ = true;
  model::HistoryNote note = note_;
  note.id = history_.id();
  note.replaced.assign(history_.replaced().begin(), history_.replaced().end());
  Save(std::move(note));
  return true;
}

void FollowedHistory::OnAddresses(const std::vector<std::string>& addresses) {
  if (!has_histories_ && history_.id() == 0) return;
  if (std::ranges::is_permutation(addresses, note_.current)) return;
  model::HistoryNote note = note_;
  note.current = addresses;
  note.earlier = Without(MergeAddresses(note_.current, note_.earlier), addresses);
  note.earlier.resize(std::min(note.earlier.size(), kEarlierAddressesMax));
  Save(std::move(note));
}

void FollowedHistory::Save(model::HistoryNote note) {
  if (note == note_) return;
  note_ = std::move(note);
  if (on_note_) on_note_(note_);
}

std::vector<std::string> FollowedHistory::AddressesToVisit(
    const std::vector<std::string>& configured) const {
  if (history_.id() == 0 || visit_.cluster().empty()) return {};
  return Without(MergeAddresses(note_.earlier, configured), note_.current);
}

ToMetadata FollowedHistory::Visit() const {
  ToMetadata message;
  MetadataSide& side = *(*message.mutable_visit() = visit_).mutable_side();
  *side.mutable_history() = history_;
  side.set_version(version_);
  if (!note_.current.empty()) side.set_address(note_.current.front());
  return message;
}

std::optional<ToMetadata> FollowedHistory::OnVisited(const std::string& address,
                                                     MetadataSide side) const {
  if (side.history().id() == history_.id()) return std::nullopt;
  side.set_address(address);
  ToMetadata message;
  *message.mutable_met() = std::move(side);
  return message;
}

void FollowedHistory::NoteMet(const MetadataSide& side) {
  std::erase_if(met_, [&side](const MetadataSide& known) {
    return known.history().id() == side.history().id();
  });
  if (met_.size() == kMetMax) met_.erase(met_.begin());
  met_.push_back(side);
}

}  // namespace storpool::control
