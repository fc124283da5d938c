// What metadata tells a node, handed to the replicas.
#include <map>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"
#include "lib/base/reasons.h"
#include "lib/control/convert.h"
#include "lib/model/client_ids.h"
#include "lib/node/chain_table.h"
#include "lib/node/clients.h"
#include "lib/node/disk_host.h"
#include "lib/node/drive_changes.h"
#include "lib/node/lines.h"
#include "lib/node/metadata_session.h"
#include "lib/node/peers.h"
#include "lib/node/revocations.h"

namespace storpool::node {
namespace {

constexpr char kDisksKey[] = "map/disks";

// A name, or an opened config as both of its configs.
void GiveConfig(DiskHost& disk, const model::NamedConfig& config) {
  if (disk.failed()) return;
  if (!disk.IsAtSizeOf(config.named)) {
    return disk.GrowToSizeOf(config.named, [&disk, config] { GiveConfig(disk, config); });
  }
  // A name means a store, not a disk (5.5g).
  const model::Member* member = config.named.Find(disk.id());
  const bool means_us = member != nullptr && member->store == disk.own().store;
  ChainHost* host = means_us ? &disk.FindOrMake(config.named.chain) : disk.Find(config.named.chain);
  if (host == nullptr) return;
  host->Step(
      [&](chain::Replica& r, Instant now, chain::Effects& out) { r.OnName(config, now, out); });
}

// `config` is opened and lacks the disk. True if the disk has nothing of the chain.
bool DropChain(DiskHost& disk, const model::ChainConfig& config, Reports& reports) {
  if (disk.failed()) return false;
  if (!disk.IsAtSizeOf(config)) {
    disk.GrowToSizeOf(config, [&disk, config, &reports] {
      if (DropChain(disk, config, reports)) reports.Discarded(disk.id(), {config.chain});
    });
    return false;
  }
  ChainHost* host = disk.Find(config.chain);
  if (host == nullptr) return true;
  host->Step(
      [&](chain::Replica& r, Instant now, chain::Effects& out) { r.OnDiscard(config, now, out); });
  return false;
}

}  // namespace

void MetadataSession::OnNames(const Names& names) {
  for (const NamedConfig& message : names.configs()) {
    const absl::StatusOr<model::NamedConfig> config = control::ToModel(message);
    if (!config.ok()) {
      reports_.Alarm(
          absl::StrCat("metadata sent a bad name: ", std::string(config.status().message())));
      continue;
    }
    OnName(*config);
  }
}

void MetadataSession::OnName(const model::NamedConfig& config) {
  for (DiskHost* disk : chains_.disks()) GiveConfig(*disk, config);
}

void MetadataSession::OnOpened(const Opened& opened) {
  for (const ChainConfig& message : opened.configs()) {
    const absl::StatusOr<model::ChainConfig> config = control::ToModel(message);
    if (!config.ok() || !config->opened) {
      reports_.Alarm("metadata sent a bad opened config");
      continue;
    }
    OnName({*config, *config, {}});
  }
}

void MetadataSession::OnScrub(const ScrubOrder& order) {
  DiskHost* disk = order.disk() > kDiskIdMax ? nullptr : chains_.DiskHere(DiskId(order.disk()));
  if (disk == nullptr || disk->failed()) return;
  disk->scrubber().OnOrder(order);
  Beat();
}

// As if its drive had fallen silent, but for the test (6.7).
void MetadataSession::OnSlowDisk(const SlowDisk& order) {
  for (DiskHost* disk : chains_.disks()) {
    const bool meant = disk->id().value() == order.disk() &&
                       disk->own().incarnation.value() == order.incarnation();
    if (meant && order.enough_us() == control::kAnySpeedUs) {
      if (WatchedDevice* journal = drives_.journal(disk->id())) journal->WaiveTest();
      return disk->drive().WaiveTest();
    }
    if (!meant || disk->failed()) continue;
    using enum DriveProbe::Test;
    const DriveProbe::Test writes = order.of_journal() ? kRewrites : kWrites;
    const DriveProbe::Test test = order.measure() == SlowDisk::WRITES     ? writes
                                  : order.measure() == SlowDisk::NODE_LAG ? kNodeLag
                                                                          : kReads;
    WatchedDevice* drive = order.of_journal() ? drives_.journal(disk->id()) : &disk->drive();
    if (drive == nullptr) return;
    const char* reason = test == kNodeLag ? reasons::kNodeSlow : reasons::kDiskSlow;
    return drive->GiveUp(Because(reason, absl::UnavailableError(order.reason())),
                         Duration::Micros(order.enough_us()), test);
  }
}

void MetadataSession::OnSections(const Sections& sections) {
  seen_version_ = sections.version();
  for (const Section& section : sections.sections()) {
    const absl::StatusOr<directory::Changes> changes = directory_.Apply(section);
    if (!changes.ok()) {
      reports_.Alarm(
          absl::StrCat("metadata sent a bad section: ", std::string(changes.status().message())));
      continue;
    }
    for (const std::string& text : changes->alarms) reports_.Alarm(text);
    if (section.has_disks()) {
      services_.cluster_level = section.disks().cluster_level();
      for (DiskHost* disk : chains_.disks()) disk->FollowClusterLevel();
      peers_.OnDisks(section.disks());
      changes_.OnDisks(section.disks());
      KeepDisks(section.disks());
      if (revocations_.Learn(section.disks().revocations())) {
        clients_.CloseRevoked();
        revocations_.KeepOnAll();
      }
    }
    lines_.OnChanged(*changes);
  }
  if (!gone_chains_.empty()) DropChains(DropOrder());
}

void MetadataSession::KeepDisks(const DisksSection& disks) {
  const std::string bytes = disks.SerializeAsString();
  for (DiskHost* disk : chains_.disks()) {
    if (!disk->failed() && disk->store().Note(kDisksKey) != bytes) {
      disk->store().AppendNote(kDisksKey, bytes);
    }
  }
}

void MetadataSession::LoadFrom(DiskHost& disk) {
  if (directory_.section_versions().contains(kDisksSection)) return;
  const std::optional<std::string> note = disk.store().Note(kDisksKey);
  DisksSection section;
  if (note && section.ParseFromString(*note)) peers_.OnDisks(section);
}

void MetadataSession::OnRaise(const RaiseOrder& order) {
  std::vector<model::Raise> raises;
  for (const Raise& message : order.raises()) {
    const absl::StatusOr<model::Raise> raise = control::ToModel(message);
    if (!raise.ok()) return reports_.Alarm("metadata sent a bad raise");
    raises.push_back(*raise);
  }
  for (ChainHost* host : chains_.all()) {
    const auto& tables = order.tables();
    const uint32_t table = host->chain().table().value();
    if (std::find(tables.begin(), tables.end(), table) == tables.end()) continue;
    host->Step([&](chain::Replica& r, Instant now, chain::Effects& out) {
      r.OnRaise(order.fence(), raises, now, out);
    });
  }
}

void MetadataSession::OnDrop(const DropOrder& order) {
  for (const EndedSession& ended : order.ended_sessions()) {
    if (!model::IsClientId(ended.client())) continue;
    const Session session = {VolumeId(ended.volume()),
                             ClientId(static_cast<uint16_t>(ended.client())),
                             Generation(ended.generation())};
    for (ChainHost* host : chains_.all()) {
      // On other tables the client's fence may still be in progress.
      if (session.volume == model::kAllVolumes && host->chain().table().value() != ended.table())
        continue;
      host->Step([&](chain::Replica& r, Instant now, chain::Effects& out) {
        r.OnEndSession(session, now, out);
      });
    }
  }
  DropChains(order);
  if (!order.gone_chains().empty() && !gone_chains_.empty()) {
    // The lines that hold them back may have been deleted without this node being told.
    lines_.Refresh({lines_.wanted().begin(), lines_.wanted().end()});
  }
  if (!order.lineages().empty()) DropLineages(order);
}

// A disk that has nothing of a chain has dropped it: it was made anew, or the answer was lost (R8).
void MetadataSession::DropChains(const DropOrder& order) {
  std::map<DiskId, std::vector<ChainId>> without;
  const auto drop = [&](DiskHost& disk, const model::ChainConfig& config) {
    if (config.Find(disk.id()) == nullptr && DropChain(disk, config, reports_)) {
      without[disk.id()].push_back(config.chain);
    }
  };
  for (const ChainConfig& message : order.former_chains()) {
    const absl::StatusOr<model::ChainConfig> config = control::ToModel(message);
    if (!config.ok()) continue;
    for (DiskHost* disk : chains_.disks()) drop(*disk, *config);
  }
  // Metadata deletes a table when it knows no volume there, but it may have forgotten some.
  gone_chains_.insert(order.gone_chains().begin(), order.gone_chains().end());
  const std::set<TableId> in_use =
      gone_chains_.empty() ? std::set<TableId>() : lines_.TablesInUse();
  for (uint32_t raw : std::exchange(gone_chains_, {})) {
    if (in_use.contains(ChainId::FromRaw(raw).table())) {
      gone_chains_.insert(raw);
      continue;
    }
    model::ChainConfig nobody;  // an epoch without any member
    nobody.chain = ChainId::FromRaw(raw);
    nobody.epoch = Epoch(kEpochMax);
    nobody.opened = true;
    for (DiskHost* disk : chains_.disks()) {
      nobody.split = disk->SplitOf(nobody.chain.table());
      drop(*disk, nobody);
    }
  }
  for (const auto& [disk, chains] : without) reports_.Discarded(disk, chains);
}

void MetadataSession::DropLineages(const DropOrder& order) {
  for (DiskHost* disk : chains_.disks()) {
    if (disk->failed()) continue;
    uint64_t position = 0;
    for (uint64_t lineage : order.lineages()) {
      position = lines_.Drop(LineageId(lineage), *disk);
    }
    disk->WhenDurable(position, [this, id = disk->id(), lineages = order.lineages()] {
      ToMetadata message;
      message.mutable_dropped()->set_disk(id.value());
      *message.mutable_dropped()->mutable_lineages() = lineages;
      reports_.Send(message);
    });
  }
}

void MetadataSession::OnHorizons(const Horizons& horizons) {
  for (const Horizon& horizon : horizons.horizons()) {
    for (ChainHost* host : chains_.all()) {
      if (host->chain().raw() != horizon.chain()) continue;
      host->Step([&](chain::Replica& r, Instant now, chain::Effects& out) {
        r.OnHorizon(Epoch(horizon.epoch()), Version::FromRaw(horizon.version()), now, out);
      });
    }
  }
}

}  // namespace storpool::node
