// One reactor of a storage node: opens its disks, listens for clients and other nodes, follows
// metadata, and runs the effects of its chains' replicas against stores and network (design 6).
//
// Invariants: a disk serves when it has been recovered, and waits for no other longer than a
// second; whatever connects has proved that it knows the cluster's secret; everything runs on the
// one reactor. Destroying a Node without Stop is its crash. Reactor thread only.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "lib/control/link.h"
#include "lib/env/device.h"
#include "lib/env/entropy.h"
#include "lib/env/log_sink.h"
#include "lib/env/reactor.h"
#include "lib/env/stream.h"
#include "lib/node/node_options.h"

namespace storpool::node {

class Node {
 public:
  // All references outlive the node.
  Node(NodeOptions options, env::Reactor& reactor, env::Network& network, env::Entropy& entropy,
       env::LogSink& log, control::MetadataLink& metadata);
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;
  ~Node();

  // Opens the disks side by side, listens, then talks to metadata. Disks that take long join when
  // they are open, and metadata is told how far they are; `done` comes when the first one serves. A
  // disk that does not open is left out, logged and told to metadata, unless none opens or is
  // merely locked or without its journal. An error names the disk or address and the way out; then
  // the node does nothing.
  void Start(absl::AnyInvocable<void(absl::Status)> done);
  // After Start: what has become of one of options.disks that has no device yet. One that is
  // missing may be provided again, and then joins as a drive does that returns.
  void Provide(size_t place, NodeDisk disk);
  // After Start, with a bay: a device has appeared, or is gone. The log says what comes of it.
  void AddDisk(const std::string& path);
  void RemoveDisk(const std::string& path);
  // Takes nothing new, finishes what is under way as far as it can be soon, closes the stores.
  void Stop(absl::AnyInvocable<void(absl::Status)> done);
  // This one of options.disks is being opened, or was silent for long and has not answered all that
  // it was given: it may still use the memory of that. Until it has, also after Stop, neither the
  // node nor the device may be destroyed.
  bool hangs(size_t disk) const;
  bool hangs(const env::Device& device) const;  // the same, also of one that was added

  // Another reactor has sent its part of this message to metadata.
  void SendRegister();
  void SendHeartbeat();

  // Where it listens, once started.
  std::string address() const;
  bool registered() const;  // with metadata
  std::vector<ChainHere> chains() const;
  NodeFigures Figures() const;
  // None: metadata has not said.
  const std::optional<Readers>& readers() const;
  BufferPool& pool();

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace storpool::node
