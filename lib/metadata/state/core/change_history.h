// Which objects changed when, so that whoever follows the cluster hears of these alone.
//
// In memory only, and short: who was away for longer reads everything anew. No change after the
// version that is asked for is ever left out; an object is there once, with its last change.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace storpool::metadata {

class ChangeHistory {
 public:
  static constexpr size_t kRemembered = 32768;  // objects, and generations

  enum class Kind : uint8_t { kVolume, kAttachment, kNode, kClient };
  struct Object {
    Kind kind = Kind::kVolume;
    uint64_t id = 0;      // of an attachment: the volume
    uint64_t client = 0;  // of an attachment
    auto operator<=>(const Object&) const = default;
  };
  struct Change {
    uint64_t version = 0;
    Object object;
    std::string name;          // of a volume or snapshot that is gone
    std::string project = "";  // of the volume
  };

  // All up to `version` (versions.h) is not known.
  void Begin(uint64_t version) { known_from_ = version; }
  void Changed(const Object& object, uint64_t version, std::string name = {},
               std::string project = {});
  // After each command: the generation of the configuration that it left.
  void Applied(uint64_t version, uint64_t generation);

  // A version that had this generation; whoever has seen the latter has seen all up to the former.
  // Nothing if that is not known.
  std::optional<uint64_t> VersionAt(uint64_t generation) const;
  // Changes after `version`, oldest first: `max` of them, and the others of the last one's version.
  // Nothing if some may be forgotten.
  std::optional<std::vector<Change>> After(uint64_t version, size_t max) const;

 private:
  struct Last {
    uint64_t version = 0;
    std::string name;
    std::string project;
  };
  uint64_t known_from_ = 0;
  std::map<Object, Last> objects_;
  std::set<std::pair<uint64_t, Object>> by_version_;
  std::deque<std::pair<uint64_t, uint64_t>> generations_;  // and the version that began each
};

}  // namespace storpool::metadata
