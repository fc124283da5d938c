// The history of metadata that a node, or the clients of a host, follow, kept for their next start
// (design 6.20).
//
// Invariants: a file belongs to one cluster, whatever addresses are configured. Several programs
// may share it, and none puts a history in place of its successor. A missing or damaged file says
// the first history.
#pragma once

#include <cstdint>
#include <functional>
#include <future>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "lib/model/history_note.h"

namespace storpool::server {

inline constexpr char kHistoryFilePrefix[] = "metadata-history-";
// Each node has its own, because its disks may stay with a history that its host has left.
inline constexpr char kHistoryOfClients[] = "clients";
inline std::string HistoryOfNode(uint32_t id) { return "node" + std::to_string(id); }

model::HistoryNote ParseHistoryNote(std::string_view text);

// Not for several threads at once.
class HistoryFile {
 public:
  using OnError = std::function<void(const absl::Status& error)>;  // called on another thread

  // `cluster` is its UUID. An empty `folder` keeps nothing.
  HistoryFile(const std::string& folder, const std::string& cluster, const std::string& whose,
              OnError on_error = nullptr);
  HistoryFile(const HistoryFile&) = delete;
  HistoryFile& operator=(const HistoryFile&) = delete;
  ~HistoryFile();  // waits until the file is written

  model::HistoryNote Read() const;
  void Write(model::HistoryNote note);  // in the background

 private:
  const OnError on_error_;
  std::string path_;
  std::future<void> written_;
};

}  // namespace storpool::server
