#include "lib/node/revocations.h"

#include <optional>
#include <string>

#include "lib/base/limits.h"
#include "lib/node/chain_table.h"
#include "lib/node/disk_host.h"
#include "lib/node/reports.h"

namespace storpool::node {
namespace {

constexpr char kRevocationsKey[] = "revocations";

}  // namespace

bool Revocations::Refuses(const HostIdentity& host) const {
  const auto minimum = min_serials_.find(host.client);
  return host.serial != 0 && minimum != min_serials_.end() && host.serial < minimum->second;
}

bool Revocations::LoadFrom(DiskHost& disk) {
  const std::optional<std::string> note = disk.store().Note(kRevocationsKey);
  RevocationsKept kept;
  return note && kept.ParseFromString(*note) && Learn(kept.revocations());
}

bool Revocations::Learn(const google::protobuf::RepeatedPtrField<Revocation>& revocations) {
  bool has_risen = false;
  for (const Revocation& one : revocations) {
    if (one.client() > kClientIdMax) continue;
    uint64_t& minimum = min_serials_[one.client()];
    if (one.min_serial() <= minimum) continue;
    minimum = one.min_serial();
    has_risen = true;
  }
  return has_risen;
}

void Revocations::KeepOnAll() {
  if (min_serials_.empty()) return;
  ToMetadata message;
  for (const auto& [client, min_serial] : min_serials_) {
    Revocation& one = *message.mutable_revocations()->add_revocations();
    one.set_client(client);
    one.set_min_serial(min_serial);
  }
  const std::string note = message.revocations().SerializeAsString();
  for (DiskHost* disk : chains_.disks()) {
    if (disk->failed()) continue;
    message.mutable_revocations()->set_disk(disk->id().value());
    disk->WhenDurable(disk->store().AppendNote(kRevocationsKey, note),
                      [this, message] { reports_.Send(message); });
  }
}

}  // namespace storpool::node
