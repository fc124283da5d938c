// Which attachments of a client changed when, so that a client which has many gets only these
// (design 6.6).
//
// In memory only, and short: of a client whose version is older than what is remembered, all may
// have changed. No change after the version that it is asked for is ever left out.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>

namespace storpool::metadata {

class AttachmentChanges {
 public:
  static constexpr size_t kRemembered = 1024;  // changes of one client

  // The client's section had version `before`, and gets `now`.
  void OneChanged(uint64_t client, uint64_t volume, uint64_t before, uint64_t now);
  void AllChanged(uint64_t client) { clients_.erase(client); }

  // The volumes whose attachments changed after version `known` of the section, those that were
  // detached too; nothing if any may have.
  std::optional<std::set<uint64_t>> Since(uint64_t client, uint64_t known) const;

 private:
  struct Change {
    uint64_t version = 0;
    uint64_t volume = 0;
  };
  struct Remembered {
    uint64_t since = 0;  // all that changed after this version is here
    std::deque<Change> changes;
  };
  std::map<uint64_t, Remembered> clients_;
};

}  // namespace storpool::metadata
