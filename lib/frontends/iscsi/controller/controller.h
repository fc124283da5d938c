// All that a client does for iSCSI: the targets of the cluster at the portals that metadata gives
// it, and its own attachments at addresses of its own. Reactor thread only.
//
// Always holds: it listens nowhere unless it is told to; without metadata it goes on as it was,
// until a node says that another one has taken over.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "lib/client/controller_events.h"
#include "lib/frontends/iscsi/controller/attached_targets.h"
#include "lib/frontends/iscsi/controller/exported_targets.h"
#include "lib/frontends/iscsi/controller/portals.h"

namespace storpool::controller {

class Controller final : public client::ControllerEvents {
 public:
  // The references outlive it.
  struct Options {
    ClientId id;
    std::string cluster_uuid;
    env::Reactor& reactor;
    BufferPool& pool;
    env::Network& network;
    env::Addresses& addresses;
    env::Entropy& entropy;
    env::LogSink& log;
    env::LogSink& refusals;  // for what anybody can cause
    Send send;
    // For its own attachments; none: everybody is let in.
    AttachedTargets::ReadAccounts accounts = nullptr;
  };

  explicit Controller(const Options& options);

  // One more path to its own attachments, before anybody comes. Errors name the address.
  absl::Status Listen(const std::string& address);
  // `done` comes when the volumes have nothing of initiators any more, unless this is called again.
  void Stop(absl::AnyInvocable<void()> done);

  void OnRegistered() override;
  void OnAttachments(const std::set<std::string>& global_ids) override;
  void OnAttached(const Attachment& attachment, block::BlockDevice& device) override;
  void OnNewSession(const Attachment& attachment) override { units_.OnNewSession(attachment); }
  void OnGone(VolumeId volume) override;
  std::string HoldersOf(VolumeId volume) override;
  void OnMessage(const ToController& message) override;
  void OnTick(bool is_cut_off) override;

 private:
  iscsi::Surroundings Around(iscsi::TargetDirectory& targets) const;
  void FollowSettings();
  void ReviewSoon() { review_.StartIn(Duration()); }
  void Report();

  const Options options_;
  Units units_;
  AttachedTargets attached_;
  ExportedTargets exported_;
  iscsi::Server own_server_;
  iscsi::Server server_;
  Portals portals_;
  env::Timer review_;
  std::string reported_;
  bool is_cut_off_ = false;
  bool is_stopped_ = false;
};

}  // namespace storpool::controller
