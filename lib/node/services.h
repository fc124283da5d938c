// What all parts of a node's reactor use. Everything lives as long as the Node.
#pragma once

#include <memory>
#include <string_view>
#include <vector>

#include "lib/base/buffer.h"
#include "lib/base/types.h"
#include "lib/env/log_sink.h"
#include "lib/env/reactor.h"
#include "lib/link/link_meter.h"
#include "lib/node/reactor_id.h"
#include "lib/node/throttle.h"

namespace storpool::node {

// Frees in a later turn what may still be on the call stack in this one: connections that ended.
class Graveyard {
 public:
  explicit Graveyard(env::Reactor& reactor) : timer_(reactor, [this] { dead_.clear(); }) {}
  void Bury(std::shared_ptr<void> corpse) {
    dead_.push_back(std::move(corpse));
    timer_.StartIn(Duration());
  }

 private:
  std::vector<std::shared_ptr<void>> dead_;
  env::Timer timer_;
};

struct Services {
  env::Reactor& reactor;
  BufferPool& pool;
  BufferPool& request_pool;  // data of clients' requests, and of nothing else (5.3f)
  env::LogSink& log;
  NodeId self;
  uint32_t reactor_index = 0;
  Instant started;
  Graveyard& graveyard;
  Throttle throttle{reactor};
  uint32_t cluster_level = 0;  // the feature level; 0 while it is unknown or below 4
  link::FiguresByNode link_figures = {};

  ReactorId id() const { return {self, reactor_index}; }
  void Log(env::LogLevel level, std::string_view text) const { log.Log(level, "node", text); }
  // For events that every reactor of the node sees.
  void LogOnce(env::LogLevel level, std::string_view text) const {
    if (reactor_index == 0) Log(level, text);
  }
};

}  // namespace storpool::node
