// Finds the daemon that has taken over from a leader that is cut off from the log. The log cannot
// tell that leader, but the other daemons' own ports may still be reachable.
//
// Invariant: at most one question to each daemon is under way. Reactor thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "lib/api/commands.h"

namespace storpool::server {

class SuccessorSearch {
 public:
  // Runs commands at the daemon of this address, which refuses them unless it leads.
  using Connect = std::function<std::unique_ptr<api::Commands>(const std::string& address)>;

  SuccessorSearch(Connect connect, uint64_t own_term)
      : connect_(std::move(connect)), term_(own_term) {}

  void Ask(const std::vector<std::string>& addresses) {
    for (const std::string& address : addresses) {
      Other& other = others_[address];
      if (other.commands == nullptr) other.commands = connect_(address);
      if (std::exchange(other.is_asked, true)) continue;
      other.commands->Call(MetadataStatusRequest(),
                           [this, &other, address](absl::StatusOr<MetadataStatusAnswer> answer) {
                             other.is_asked = false;
                             if (!answer.ok() || answer->term() <= term_) return;
                             term_ = answer->term();
                             successor_ = address;
                           });
    }
  }

  // The address of the leader with the latest term; empty if none is later than this daemon's.
  const std::string& successor() const { return successor_; }

 private:
  struct Other {
    bool is_asked = false;
    std::unique_ptr<api::Commands> commands;
  };

  const Connect connect_;
  uint64_t term_;
  std::string successor_;
  std::map<std::string, Other> others_;
};

}  // namespace storpool::server
