#include "lib/metadata/leader/peers/grant_issuer.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "lib/base/host_keys.h"
#include "lib/base/limits.h"
#include "lib/control/convert.h"
#include "lib/model/seals.h"

namespace storpool::metadata {
namespace {

std::set<model::Grant> GrantsOfClient(const State& state, uint32_t client) {
  std::set<model::Grant> grants;
  for (const uint64_t id : AttachedVolumes(state, client)) {
    const Attachment& attachment = state.attachments().at({id, client}).attachment();
    if (!attachment.granted() || state.IsDetachFenced(id, client)) continue;
    const Volume& volume = *state.FindVolume(id);
    const Session session = {VolumeId(id), ClientId(static_cast<uint16_t>(client)),
                             Generation(attachment.generation())};
    uint32_t layer = volume.layer();
    bool writes = attachment.rights() == READ_WRITE;
    for (const Line* line = state.FindLine(volume.lineage()); line != nullptr;) {
      const Table& table = *state.FindTable(line->table());
      grants.insert({{session, LineageId(line->lineage()), LayerId(layer)},
                     std::exchange(writes, false),
                     TableId(static_cast<uint16_t>(table.id())),
                     table.first_chains() != 0 ? table.first_chains() : table.chains()});
      layer = line->parent_layer();
      line = line->has_foreign_parent() ? state.FindLine(line->parent_lineage()) : nullptr;
    }
  }
  return grants;
}

void AddGrant(const ClusterKey& key, uint64_t serial, const model::Grant& grant, Grants& news) {
  Grants::Grant& added = *news.add_grants();
  added.set_volume(grant.key.session.volume.value());
  added.set_generation(grant.key.session.generation.value());
  added.set_lineage(grant.key.lineage.value());
  added.set_layer(grant.key.layer.value());
  added.set_writes(grant.writes);
  added.set_table(grant.table.value());
  added.set_first_chains(grant.first_chains);
  added.set_seal(std::string(AsText(model::SealOfGrant(key, serial, grant))));
}

// Its last changes, as a full member would teach them. What does not fit a frame is left out.
void AddLine(const ClusterKey& key, const State& state, uint64_t lineage, Grants& news) {
  const absl::StatusOr<model::Line> line = control::ToModel(state.WholeLine(lineage));
  if (!line.ok()) return;
  std::string bytes = control::ToMessage(line->Newest(kHintLayersMax)).SerializeAsString();
  if (bytes.size() > kSealedLineBytesMax) return;
  Grants::Line& added = *news.add_lines();
  added.set_lineage(lineage);
  added.set_seal(std::string(AsText(model::SealOfLine(key, bytes))));
  added.set_line(std::move(bytes));
}

}  // namespace

ClusterKeys KeysOfLeader(const Context& context) {
  if (context.options.keys) return context.options.keys();
  ClusterKeys first;
  const std::string& secret = context.state.cluster().secret();
  std::copy_n(secret.begin(), std::min(secret.size(), sizeof(Digest)), first.used.key.begin());
  return first;
}

void GrantIssuer::SendKey(const ClusterKeys& keys) {
  FromMetadata message;
  HostKey& key = *message.mutable_host_key();
  key.set_serial(host_.serial);
  key.set_secret_number(keys.used.number);
  key.set_key(std::string(AsText(HostKeyOf(keys.used, host_))));
  std::vector<ClusterKey> accepted = {keys.used};
  if (keys.also_accepted) accepted.push_back(*keys.also_accepted);
  for (const ClusterKey& one : accepted) {
    key.add_fingerprints(one.fingerprint());
    if (context_.options.authority_key) key.add_authority_keys(context_.options.authority_key(one));
  }
  link_.Send(message);
  if (!keys_ || keys_->used != keys.used) grants_.clear();
  keys_ = keys;
}

void GrantIssuer::SendNews(const ClusterKeys& keys) {
  const State& state = context_.state;
  if (state.cluster().restoring()) return;
  if (!HasSent(keys)) SendKey(keys);
  std::set<model::Grant> grants = GrantsOfClient(state, host_.client);
  std::map<uint64_t, uint32_t> versions;
  std::set<uint64_t> lines;  // Also for a new grant: another reactor of the host may need it.
  FromMetadata message;
  Grants& news = *message.mutable_grants();
  for (const model::Grant& grant : grants) {
    const uint64_t lineage = grant.key.lineage.value();
    versions[lineage] = state.FindLine(lineage)->version();
    const bool is_new = !grants_.contains(grant);
    if (is_new) AddGrant(keys.used, host_.serial, grant, news);
    if (is_new || line_versions_[lineage] != versions[lineage]) lines.insert(lineage);
  }
  for (const uint64_t lineage : lines) AddLine(keys.used, state, lineage, news);
  grants_ = std::move(grants);
  line_versions_ = std::move(versions);
  if (!lines.empty()) link_.Send(message);
}

}  // namespace storpool::metadata
