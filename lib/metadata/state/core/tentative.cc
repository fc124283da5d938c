#include "lib/metadata/state/core/tentative.h"

#include <algorithm>
#include <iterator>
#include <ranges>
#include <utility>

#include "lib/metadata/state/core/versions.h"

namespace storpool::metadata {

Tentative::Tentative(Records& r)
    : r_(r),
      outer_(r.tentative),
      batch_size_(r.batch.changes().size()),
      withdrawn_version_(r.withdrawn_version) {
  r.tentative = this;
  r.collections.former = &changes_;
}

Tentative::~Tentative() {
  if (r_.tentative != this) return;
  End();
  for (auto& note : notes_) OnceFinal(r_, std::move(note));
  if (outer_ == nullptr) return;
  std::ranges::move(changes_, std::back_inserter(outer_->changes_));
  if (!outer_->cluster_) outer_->cluster_ = std::move(cluster_);
  outer_->sections_.merge(sections_);
}

void Tentative::End() {
  r_.tentative = outer_;
  r_.collections.former = outer_ == nullptr ? nullptr : &outer_->changes_;
}

// In reverse order, so that each index sees only states that it has seen before.
void Tentative::Undo() {
  r_.collections.former = nullptr;
  for (const FormerState& former : changes_ | std::views::reverse) {
    former.collection->Reset(former.key, former.record.get());
  }
  if (cluster_) r_.cluster = *std::move(cluster_);
  for (const auto& [name, version] : sections_) {
    r_.sections[name] = version;
    if (version == 0) r_.sections.erase(name);
  }
  r_.withdrawn_version = withdrawn_version_;
  r_.batch.Truncate(batch_size_);
  End();
}

void Tentative::SaveCluster() {
  if (!cluster_) cluster_ = r_.cluster;
}

void Tentative::SaveSection(const std::string& name) {
  sections_.try_emplace(name, VersionOf(r_, name));
}

}  // namespace storpool::metadata
