#include "lib/metadata/leader/restore/copy_fetcher.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/env/memory/memory_key_value.h"
#include "lib/metadata/leader/restore/metadata_copies.h"
#include "lib/metadata/state/restore/restoring.h"
#include "lib/model/cluster_level.h"
#include "lib/model/metadata_copy.h"

namespace storpool::metadata {
namespace {

constexpr uint64_t kCopyReadBytes = 1u << 20;
constexpr size_t kCopyPartBytes = 256u << 10;  // Either kind of log accepts such a command.
constexpr Duration kCopyReadTime = Duration::Seconds(30);
constexpr Duration kProposeCopyAgain = Duration::Seconds(5);
constexpr int kCopyFailuresMax = 3;
constexpr size_t kMissingNamesMax = 100;

bool IsSound(const MetadataCopyExtent& extent) {
  return extent.begin_bytes() < extent.end_bytes() &&
         extent.end_bytes() <= model::kMetadataCopyStreamBytesMax;
}

}  // namespace

void CopyFetcher::Start() {
  offers_.clear();
  if (!is_replacing()) fetch_.reset();
  merged_version_ = merged_access_version_ = 0;
}

void CopyFetcher::OnNodeHere(const PeerState& peer) {
  if (!state_.cluster().restoring()) return;
  for (const StoredMetadataCopy& stored : peer.hello.copies()) {
    if (OwnsDisk(state_, peer, stored.disk())) offers_[stored.disk()] = {peer.id, stored};
    if (fetch_ && fetch_->choice.disk == stored.disk()) fetch_->awaited = 0;  // It was lost.
  }
}

uint64_t CopyFetcher::NewestTaken() const {
  return std::max({RestoredVersion(state_), merged_version_, merged_access_version_});
}

// Wider copies first, so that the narrower ones lack as little as possible.
std::optional<CopyFetcher::Choice> CopyFetcher::Choose() const {
  if (!state_.cluster().restoring()) return std::nullopt;
  const auto is_present = [this](const Offer& offer) {
    return context_.peers.Find(PeerKind::kNode, offer.node) != nullptr;
  };
  std::optional<Choice> best;
  std::tuple<int, uint64_t, bool> best_rank;
  for (const auto& [disk, offer] : offers_) {
    const bool is_awaited =
        std::ranges::count(state_.cluster().restore_waits_for(), offer.node) > 0;
    if (offer.failures >= kCopyFailuresMax || !(is_awaited || is_present(offer))) continue;
    for (const auto& extent : {offer.stored.head().newest(), offer.stored.head().earlier()}) {
      const uint64_t taken = extent.scope() == MetadataCopyExtent::ACCESS
                                 ? NewestTaken()
                                 : std::max(RestoredVersion(state_), merged_version_);
      const std::tuple rank(-static_cast<int>(extent.scope()), extent.version(), is_present(offer));
      if (extent.version() <= taken || !IsSound(extent) || (best && rank <= best_rank)) continue;
      best = Choice{disk, extent};
      best_rank = rank;
    }
  }
  return best;
}

std::set<uint32_t> CopyFetcher::NodesWithCopy() const {
  std::set<uint32_t> nodes;
  for (const auto& [disk, offer] : offers_) {
    if (offer.stored.head().newest().version() <= NewestTaken()) nodes.insert(offer.node);
  }
  return nodes;
}

void CopyFetcher::Continue(bool may_replace) {
  if (is_proposing_ || context_.Now() < propose_at_) return;
  if (!state_.cluster().restoring()) return fetch_.reset();
  if (!offers_.empty() && state_.cluster_level() < model::kWholeCopyLevel) return RaiseLevel();
  if (!fetch_) {
    const std::optional<Choice> choice = Choose();
    if (!choice) return;
    fetch_ = Fetch{.choice = *choice};
  }
  if (!fetch_->state) return Read(*fetch_);
  if (may_replace) ProposePart(*fetch_);
}

// Only a cluster at that level writes such copies. Restore mode begins anew with the raise.
void CopyFetcher::RaiseLevel() {
  Command command;
  command.mutable_raise_cluster_level()->set_to(model::kWholeCopyLevel);
  command.mutable_raise_cluster_level()->set_was_raised(true);
  is_proposing_ = true;
  context_.propose(std::move(command), [this](const absl::StatusOr<CommandResult>& result) {
    is_proposing_ = false;
    if (result.ok()) return;
    propose_at_ = context_.Now() + kProposeCopyAgain;
    context_.AddAlarm("metadata",
                      absl::StrCat("cannot raise the feature level to that of the disks: ",
                                   std::string(result.status().message())));
  });
}

void CopyFetcher::Read(Fetch& fetch) {
  const Offer& offer = offers_.at(fetch.choice.disk);
  const PeerState* peer = context_.peers.Find(PeerKind::kNode, offer.node);
  if (peer == nullptr) return fetch_.reset();
  if (fetch.awaited != 0) {
    if (context_.Now() >= fetch.awaited_until) Fail("the disk does not answer");
    return;
  }
  const uint64_t offset = fetch.choice.extent.begin_bytes() + fetch.read_bytes;
  FromMetadata message;
  MetadataCopyOrder& order = *message.mutable_copy();
  order.set_id(fetch.awaited = ++orders_);
  order.set_disk(fetch.choice.disk);
  order.set_stream(offer.stored.stream());
  order.set_offset_bytes(offset);
  order.set_read_bytes(
      static_cast<uint32_t>(std::min(kCopyReadBytes, fetch.choice.extent.end_bytes() - offset)));
  fetch.awaited_until = context_.Now() + kCopyReadTime;
  peer->link->Send(message);
}

void CopyFetcher::OnAnswer(const PeerState& peer, const MetadataCopyAnswer& answer) {
  if (!fetch_ || fetch_->awaited == 0 || answer.id() != fetch_->awaited ||
      answer.stored().disk() != fetch_->choice.disk ||
      !OwnsDisk(state_, peer, fetch_->choice.disk)) {
    return;
  }
  Fetch& fetch = *fetch_;
  fetch.awaited = 0;
  fetch.read_bytes += answer.data().size();
  context_.changed();
  const uint64_t size = fetch.choice.extent.end_bytes() - fetch.choice.extent.begin_bytes();
  if (answer.data().empty() || fetch.read_bytes > size) return Fail(answer.error());
  absl::Status status = fetch.decoder.Add(answer.data());
  if (status.ok() && fetch.read_bytes == size) status = Decode(peer, fetch);
  if (!status.ok()) Fail(std::string(status.message()));
}

absl::Status CopyFetcher::Decode(const PeerState& from, Fetch& fetch) {
  SP_ASSIGN_OR_RETURN(CopiedState copied,
                      fetch.decoder.Finish(SecretsOf(context_), state_.cluster().secret()));
  SP_RETURN_IF_ERROR(CheckCopiedState(copied, state_.cluster().uuid()));
  const MetadataCopyExtent extent = fetch.choice.extent;
  const bool is_access = extent.scope() == MetadataCopyExtent::ACCESS;
  if (!is_access && !state_.cluster().restores_backup_only()) {
    fetch.state = std::move(copied);
    return absl::OkStatus();
  }
  env::MemoryKeyValueStore store;
  Records copy;
  SP_RETURN_IF_ERROR(LoadCopiedState(copied, store, copy));
  (is_access ? merged_access_version_ : merged_version_) = extent.version();
  fetch_.reset();
  merge_(from, copy, extent.version(), extent.scope());
  return absl::OkStatus();
}

void CopyFetcher::ProposePart(Fetch& fetch) {
  if (!fetch.state) return;
  auto& values = fetch.state->values;
  for (; !values.empty() && fetch.unsent.size() < kCopyPartBytes; values.erase(values.begin())) {
    AppendPlainRecord(values.begin()->first, values.begin()->second, fetch.unsent);
  }
  Command command;
  TakeCopy& part = *command.mutable_take_copy();
  part.set_number(fetch.parts++);
  part.set_data(fetch.unsent.substr(0, kCopyPartBytes));
  fetch.unsent.erase(0, kCopyPartBytes);
  const bool is_last = values.empty() && fetch.unsent.empty();
  if (is_last) {
    *part.mutable_completes() = fetch.choice.extent;
    std::vector<std::string>& missing = fetch.state->missing;
    missing.resize(std::min(missing.size(), kMissingNamesMax));
    if (fetch.choice.extent.scope() != MetadataCopyExtent::WHOLE) {
      missing.emplace_back("newest content of the users' key-value buckets");
    }
    part.mutable_missing()->Add(missing.begin(), missing.end());
  }
  is_proposing_ = true;
  context_.propose(std::move(command), [this](const absl::StatusOr<CommandResult>& result) {
    is_proposing_ = false;
    context_.changed();
    if (result.ok()) return;
    fetch_.reset();  // The copy is readable, so it is taken again.
    propose_at_ = context_.Now() + kProposeCopyAgain;
  });
  fetch.is_replacing = is_last;
}

void CopyFetcher::Fail(const std::string& why) {
  if (!fetch_) return;
  const uint32_t disk = fetch_->choice.disk;
  fetch_.reset();
  if (++offers_.at(disk).failures < kCopyFailuresMax) return;
  context_.AddAlarm(absl::StrCat("disk ", disk), "has a metadata copy that cannot be used: " + why);
}

}  // namespace storpool::metadata
