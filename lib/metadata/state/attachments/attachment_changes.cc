#include "lib/metadata/state/attachments/attachment_changes.h"

namespace storpool::metadata {

void AttachmentChanges::OneChanged(uint64_t client, uint64_t volume, uint64_t before,
                                   uint64_t now) {
  Remembered& remembered = clients_.try_emplace(client, Remembered{before, {}}).first->second;
  remembered.changes.push_back({now, volume});
  if (remembered.changes.size() <= kRemembered) return;
  remembered.since = remembered.changes.front().version;
  remembered.changes.pop_front();
}

std::optional<std::set<uint64_t>> AttachmentChanges::Since(uint64_t client, uint64_t known) const {
  const auto remembered = clients_.find(client);
  if (remembered == clients_.end() || known < remembered->second.since) return std::nullopt;
  std::set<uint64_t> volumes;
  const std::deque<Change>& changes = remembered->second.changes;
  for (auto it = changes.rbegin(); it != changes.rend() && it->version > known; ++it) {
    volumes.insert(it->volume);
  }
  return volumes;
}

}  // namespace storpool::metadata
