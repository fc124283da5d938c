// What serves the volumes of a client over iSCSI hears of it (design 9.9). Called on the reactor.
//
// Always holds: a volume that metadata has attached for iSCSI is told to nobody else, so it is
// neither exported over NBD nor a device of the machine.
#pragma once

#include <set>
#include <string>

#include "absl/status/status.h"
#include "lib/base/types.h"
#include "lib/block/block_device.h"
#include "storpool/v1/control.pb.h"

namespace storpool::client {

class ControllerEvents {
 public:
  virtual ~ControllerEvents() = default;
  // As those of ClientEvents.
  virtual void OnRegistered() = 0;
  virtual void OnAttachments(const std::set<std::string>& global_ids) = 0;
  // `device` may be used until OnGone, which may come twice.
  virtual void OnAttached(const Attachment& attachment, block::BlockDevice& device) = 0;
  // The same device is in another session now (9.14).
  virtual void OnNewSession(const Attachment& attachment) = 0;
  virtual void OnGone(VolumeId volume) = 0;
  // Who is logged in to it, for the refusal of a detach; empty: nobody.
  virtual std::string HoldersOf(VolumeId volume) = 0;

  virtual void OnMessage(const ToController& message) = 0;
  // Some times a second. `is_cut_off`: nodes say that it has been replaced, and metadata says
  // nothing.
  virtual void OnTick(bool is_cut_off) = 0;
};

}  // namespace storpool::client
