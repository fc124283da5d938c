// Where the shared log keeps its parts in the store. All keys of one cluster begin with one prefix,
// so that several can use one store.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

namespace storpool::shared_log {

class LogKeys {
 public:
  // `prefix` ends in "/".
  explicit LogKeys(std::string prefix) : prefix_(std::move(prefix)) {}

  const std::string& prefix() const { return prefix_; }
  std::string End() const { return prefix_.substr(0, prefix_.size() - 1) + "0"; }  // as DaemonsEnd
  std::string Term() const { return prefix_ + "term"; }
  std::string Beat() const { return prefix_ + "beat"; }
  std::string Tail() const { return prefix_ + "tail"; }
  // With which the two begin that say that there is something new: who leads, and the tail.
  std::string News() const { return prefix_ + "t"; }
  std::string Daemon(const std::string& name) const { return prefix_ + "daemons/" + name; }
  std::string Daemons() const { return prefix_ + "daemons/"; }
  std::string DaemonsEnd() const { return prefix_ + "daemons0"; }  // '0' follows '/'
  std::string Presence(const std::string& name) const { return Presences() + name; }
  // The presence of a copy of that daemon, which was refused.
  std::string Duplicate(const std::string& name) const { return Presence(name) + "/duplicate"; }
  std::string Presences() const { return prefix_ + "presence/"; }
  std::string PresencesEnd() const { return prefix_ + "presence0"; }
  // Sorted as their first commands are. `log` is the id of the log, 16 bytes: a late read never
  // mixes an old log with its successor.
  std::string Piece(const std::string& log, uint64_t first) const;
  std::string PiecesEnd(const std::string& log) const;

 private:
  const std::string prefix_;
};

}  // namespace storpool::shared_log
