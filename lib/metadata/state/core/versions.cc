#include "lib/metadata/state/core/versions.h"

#include "absl/strings/str_cat.h"
#include "lib/metadata/state/core/keys.h"
#include "lib/metadata/state/core/tentative.h"

namespace storpool::metadata {

uint64_t VersionNow(const Records& r) { return r.cluster.version_base() + r.log_index; }

void Touch(Records& r, const std::string& section, Outcome& out) {
  out.events.sections.insert(section);
  if (r.tentative != nullptr) r.tentative->SaveSection(section);
  r.sections[section] = VersionNow(r);
  r.batch.Put(kSectionPrefix + section, EncodeKey(VersionNow(r)));
}

void TouchTable(Records& r, uint32_t table, Outcome& out) {
  Touch(r, absl::StrCat("table/", table), out);
}

void TouchAttachment(Records& r, uint64_t volume, uint64_t client, Outcome& out) {
  const std::string section = absl::StrCat("attachments/", client);
  OnceFinal(r, [&r, client, volume, before = VersionOf(r, section)] {
    r.attachment_changes.OneChanged(client, volume, before, VersionNow(r));
  });
  Touch(r, section, out);
}

void TouchAttachments(Records& r, uint64_t client, Outcome& out) {
  OnceFinal(r, [&r, client] { r.attachment_changes.AllChanged(client); });
  Touch(r, absl::StrCat("attachments/", client), out);
}

void TouchVolume(Records& r, uint64_t id, Outcome& out) {
  auto it = r.attachments.all().lower_bound({id, 0});
  for (; it != r.attachments.all().end() && it->first.first == id; ++it) {
    TouchAttachment(r, id, it->first.second, out);
  }
}

void BumpGeneration(Records& r, Outcome& out) {
  ClusterRecord cluster = r.cluster;
  cluster.set_generation(cluster.generation() + 1);
  PutCluster(r, cluster);
  out.result.set_changed(true);
}

uint64_t VersionOf(const Records& r, const std::string& name) {
  const auto it = r.sections.find(name);
  return it == r.sections.end() ? 0 : it->second;
}

}  // namespace storpool::metadata
