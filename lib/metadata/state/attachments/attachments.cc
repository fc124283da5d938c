#include "lib/metadata/state/attachments/attachments.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::metadata {
namespace {

bool IsWriter(const AttachmentRecord& record) {
  return record.attachment().rights() == READ_WRITE && !record.waits();
}

}  // namespace

std::vector<uint64_t> AttachedVolumes(const Records& r, uint32_t client) {
  std::vector<uint64_t> volumes;
  auto it = r.attachments_by_client.lower_bound({client, 0});
  for (; it != r.attachments_by_client.end() && it->first == client; ++it) {
    volumes.push_back(it->second);
  }
  return volumes;
}

std::vector<const AttachmentRecord*> WritersBelow(const Records& r, uint64_t volume,
                                                  uint32_t layer) {
  std::vector<const AttachmentRecord*> writers;
  auto it = r.attachments.all().lower_bound({volume, 0});
  for (; it != r.attachments.all().end() && it->first.first == volume; ++it) {
    if (IsWriter(it->second) && it->second.attachment().layer() < layer) {
      writers.push_back(&it->second);
    }
  }
  return writers;
}

std::vector<uint32_t> WritingClients(const Records& r, uint64_t volume) {
  std::vector<uint32_t> clients;
  auto it = r.attachments.all().lower_bound({volume, 0});
  for (; it != r.attachments.all().end() && it->first.first == volume; ++it) {
    if (it->second.attachment().rights() == READ_WRITE || it->second.next_rights() == READ_WRITE) {
      clients.push_back(it->second.attachment().client());
    }
  }
  return clients;
}

absl::Status CheckOneWriter(const Records& r, const Volume& volume) {
  const size_t writers = WritingClients(r, volume.id()).size();
  if (writers <= 1) return absl::OkStatus();
  return Busy(absl::StrCat("volume ", NameOf(volume), " is attached read-write to ", writers,
                           " clients; I/O can be paused for only one writer"));
}

absl::Status CheckDetached(const Records& r, const Volume& volume) {
  const auto it = r.attachments.all().lower_bound({volume.id(), 0});
  if (it == r.attachments.all().end() || it->first.first != volume.id()) return absl::OkStatus();
  SP_RETURN_IF_ERROR(CheckNotServed(r, volume, it->second.attachment().client()));
  return Busy(absl::StrCat(Called(volume), " is attached to client ", it->first.second,
                           "; detach it first"));
}

bool IsBeingDetached(const Records& r, uint64_t volume) {
  auto it = r.attachments.all().lower_bound({volume, 0});
  for (; it != r.attachments.all().end() && it->first.first == volume; ++it) {
    if (it->second.attachment().detaching()) return true;
  }
  return false;
}

absl::Status CheckUnlocked(const Records& r, const Volume& volume,
                           const std::vector<uint32_t>& except) {
  auto it = r.attachments.all().lower_bound({volume.id(), 0});
  for (; it != r.attachments.all().end() && it->first.first == volume.id(); ++it) {
    const Attachment& a = it->second.attachment();
    if (!a.write_lock() || std::ranges::count(except, a.client()) > 0) continue;
    return Because(
        reasons::kWriteLocked,
        Busy(absl::StrCat(Called(volume), " is attached read-write to client ", a.client(),
                          " with a write lock; close it there, or run 'detach ", Called(volume),
                          " client ", a.client(), " force yes'")));
  }
  return absl::OkStatus();
}

absl::Status CheckLease(const Records& r, uint32_t client, uint64_t lease) {
  const ClientRecord* known = r.clients.Find(client);
  const ClientRecord& holder = known != nullptr ? *known : ClientRecord::default_instance();
  if (!holder.lease_ended() && (lease == 0 || lease == holder.lease())) return absl::OkStatus();
  return Because(reasons::kLeaseEnded,
                 Busy(absl::StrCat(
                     "the lease of client id ", client,
                     " has ended, which detaches its volumes; open them again, or connect again")));
}

}  // namespace storpool::metadata
