// Makes one node of several reactors (docs/internals/reactors.md). Each reactor runs a Node with
// some of the disks. The group starts and stops them together, and gives them one link to metadata.
//
// Invariants: reactors talk to each other only by Reactor::Post, and never for a request. A disk id
// is open on one reactor at most. A group of one reactor adds nothing to its Node.
// On reactor 0 unless noted. It must outlive the last turn of all its reactors.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lib/control/link.h"
#include "lib/env/reactor.h"
#include "lib/node/node.h"
#include "lib/node/report_merger.h"

namespace storpool::node {

class ReactorGroup final : private control::MetadataLink::Handler, private ReportMerger::Sink {
 public:
  using Done = absl::AnyInvocable<void(absl::Status)>;
  // Chooses the reactor for a drive that metadata adds: always the same one for a path.
  using Assign = std::function<size_t(const std::string& path)>;

  // `metadata` belongs to reactor 0, and lives until Close.
  ReactorGroup(const std::vector<env::Reactor*>& reactors, control::MetadataLink& metadata,
               Assign assign);
  ~ReactorGroup() override;

  // On that reactor, once for each, before Start. The node may be destroyed after Close, as soon as
  // its reactor has run what was posted until then.
  std::unique_ptr<Node> MakeNode(size_t reactor, NodeOptions options, env::Network& network,
                                 env::Entropy& entropy, env::LogSink& log);

  // As those of Node. Stop is also due after a failed Start.
  void Start(Done done);
  void Stop(Done done);
  // Nothing more is given to the nodes or to metadata.
  void Close() { is_closed_ = true; }

  // The feature level; 0 while it is unknown or below 4.
  uint32_t cluster_level() const { return cluster_level_; }

 private:
  class Member;
  // What reactor 0 knows of a member's start.
  struct Startup {
    bool has_drives = false;
    bool is_listening = false;
    absl::Status no_disk;  // why none of its drives opened
    std::optional<absl::Status> result;
  };
  struct Holder {
    size_t reactor = 0;
    std::string drive;
  };

  void OnLinkUp() override;
  void OnLinkMessage(const FromMetadata& message) override;
  void OnLinkDown(const absl::Status& reason) override;
  void OnMerged(const ToMetadata& message) override;
  void OnRoundBegun(ReportRound round) override;

  void PostToAll(const std::function<void(Member&)>& call);
  void Deliver(size_t reactor, FromMetadata message);
  void SplitMarks(const FromMetadata& message);
  size_t ReactorOf(uint32_t disk) const;
  absl::Status Claim(DiskId disk, const Holder& holder);
  absl::Status StartFailure() const;
  void ContinueStart();
  void OnStopped(const absl::Status& status);

  env::Reactor& first_reactor_;
  control::MetadataLink& metadata_;
  const Assign assign_;
  std::vector<std::unique_ptr<Member>> members_;
  std::vector<Startup> startups_;
  std::map<uint32_t, Holder> holders_;  // by disk
  absl::Status duplicate_;              // of a disk, found before the link was started
  bool is_link_started_ = false;
  uint64_t link_life_ = 0;
  std::optional<ReportMerger> merger_;  // while the link is up
  uint32_t cluster_level_ = 0;
  Done on_started_, on_stopped_;
  size_t stopped_ = 0;
  absl::Status stop_status_;
  bool is_closed_ = false;
};

}  // namespace storpool::node
