// An open volume as a C program holds it. sessions.cc opens and closes it; volume.cc does its I/O.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "bindings/c/cluster.h"
#include "lib/env/reactor.h"

struct sp_volume {
  sp_cluster& cluster;
  std::string name;  // when it was opened; the volume's own if the caller gave its global id
  const storpool::capi::Access access;
  storpool::capi::Target target;
  std::string identity = {};  // "~" and its global id: another volume may have its name by now
  storpool::capi::Uses::Ref use = {};
  std::optional<storpool::capi::Attachments> attachments = {};  // under which it was opened
  std::atomic<int64_t> timeout_ms = -1;
  std::unique_ptr<storpool::env::Timer> watchdog = {};  // reactor only
  // Where the caller drives: watches `target.ready` and the reactor. It slows every answer a
  // little, so it is made only when the program asks for it.
  mutable std::once_flag has_epoll = {};
  mutable std::optional<storpool::env::Descriptor> epoll = {};
  std::function<void()> after_poll = {};  // set by a polled callback that releases the handle
};
