#include "lib/client/volume/held_grants.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>

namespace storpool::client {
namespace {

Digest AsSeal(const std::string& bytes) {
  Digest seal = {};
  std::copy_n(bytes.begin(), std::min(bytes.size(), seal.size()), seal.begin());
  return seal;
}

}  // namespace

void HeldGrants::Take(ClientId client, const Grants& grants) {
  for (const Grants::Grant& one : grants.grants()) {
    const model::GrantKey key = {{VolumeId(one.volume()), client, Generation(one.generation())},
                                 LineageId(one.lineage()),
                                 LayerId(one.layer())};
    grants_[key] = {
        {key, one.writes(), TableId(static_cast<uint16_t>(one.table())), one.first_chains()},
        AsSeal(one.seal())};
  }
  for (const Grants::Line& one : grants.lines()) {
    if (one.line().size() > kSealedLineBytesMax) continue;
    lines_[LineageId(one.lineage())] = {{one.line().begin(), one.line().end()}, AsSeal(one.seal())};
  }
}

void HeldGrants::KeepFor(const AttachmentsSection& attachments,
                         absl::FunctionRef<bool(const Session&)> is_open) {
  std::map<VolumeId, Generation> current;
  for (const Attachment& one : attachments.attachments()) {
    current[VolumeId(one.volume())] = Generation(one.generation());
  }
  absl::erase_if(grants_, [&](const auto& held) {
    const Session& session = held.first.session;
    const auto attached = current.find(session.volume);
    return (attached == current.end() || session.generation < attached->second) &&
           !is_open(session);
  });
  std::set<LineageId> needed;
  for (const auto& [key, grant] : grants_) needed.insert(key.lineage);
  absl::erase_if(lines_, [&needed](const auto& held) { return !needed.contains(held.first); });
}

bool HeldGrants::ShowFirst(const model::GrantKey& key, NodeConnection& to) const {
  const auto held = grants_.find(key);
  if (held == grants_.end()) return false;
  to.Send(held->second);
  to.shown_grants().insert(key);
  return true;
}

void HeldGrants::Teach(LineageId lineage, NodeConnection& to) const {
  if (const auto held = lines_.find(lineage); held != lines_.end()) to.Send(held->second);
}

}  // namespace storpool::client
