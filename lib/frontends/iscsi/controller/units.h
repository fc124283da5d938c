// The volumes of a client as SCSI disks, whose reservations metadata keeps.
//
// Always holds: a unit belongs to one session of its volume; a change of reservations is asked for
// until metadata has said what became of it.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "lib/base/types.h"
#include "lib/block/switch_device.h"
#include "lib/env/log_sink.h"
#include "lib/frontends/scsi/unit.h"
#include "storpool/v1/control.pb.h"

namespace storpool::controller {

// To metadata. False: it is not there.
using Send = std::function<bool(const FromController& message)>;

class Units {
 public:
  struct Entry {
    Attachment attachment;
    std::shared_ptr<block::SwitchDevice> device;  // Initiators may hold it beyond the session.
    std::shared_ptr<scsi::Unit> unit;
    std::optional<FromController> unanswered;
  };

  // The references outlive it.
  Units(env::Reactor& reactor, env::LogSink& log, std::string cluster_uuid, Send send)
      : reactor_(reactor),
        log_(log),
        cluster_uuid_(std::move(cluster_uuid)),
        send_(std::move(send)) {}

  void Add(const Attachment& attachment, block::BlockDevice& device);
  void OnNewSession(const Attachment& attachment);
  void Remove(VolumeId volume);
  // nullptr: it is not here.
  const Entry* Find(VolumeId volume) const;
  const std::map<VolumeId, Entry>& all() const { return entries_; }

  void OnRegistered();
  void OnKept(const ReservationsKept& kept);

 private:
  // `device` tells the unit from a former one of the same volume.
  bool Keep(VolumeId volume, const block::BlockDevice* device, const scsi::Reservations& next);

  env::Reactor& reactor_;
  env::LogSink& log_;
  const std::string cluster_uuid_;
  const Send send_;
  std::map<VolumeId, Entry> entries_;
};

}  // namespace storpool::controller
