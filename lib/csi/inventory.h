// The volumes and snapshots of one Kubernetes, among all of a cluster: those with the tag
// csi=INSTANCE. All that the driver has to remember stands in their tags.
//
// Always holds: no other is found, changed or listed; an id is never looked up as a name.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/csi/cluster.h"

namespace storpool::csi {

inline constexpr char kInstanceTag[] = "csi";
inline constexpr char kClaimTag[] = "csi-claim";  // NAMESPACE/NAME, for people
inline constexpr char kFromSnapshotTag[] = "csi-from-snapshot";
inline constexpr char kFromVolumeTag[] = "csi-from-volume";  // of a clone, and of a snapshot
inline constexpr char kGroupTag[] = "csi-group";
// The client whose read-write attachment serves only to replay the journal for readers.
inline constexpr char kReplayerTag[] = "csi-replayer";
// Bytes by which a volume, or the source of a snapshot, is larger than its claim requested.
inline constexpr char kPaddingTag[] = "csi-padding";

// Empty if it has none of that name.
std::string TagOf(const storpool::Volume& volume, const std::string& name);
void AddTag(google::protobuf::RepeatedPtrField<Tag>& tags, const std::string& name,
            const std::string& value);
// The size that the claim requested. Kubernetes refuses to restore a snapshot into a claim smaller
// than the snapshot's reported size, so snapshots report this one.
uint64_t ClaimedBytes(const storpool::Volume& volume);
// The value of kPaddingTag. Empty, which removes the tag, if there is no padding or no request.
std::string Padding(uint64_t size_bytes, uint64_t claimed_bytes);

class Inventory {
 public:
  enum class Kind { kVolume, kSnapshot };
  struct Page {
    std::vector<storpool::Volume> entries;
    std::string next_token;
  };

  // The cluster outlives it.
  Inventory(Cluster& cluster, std::string instance)
      : cluster_(cluster), instance_(std::move(instance)) {}

  Cluster& cluster() const { return cluster_; }
  const std::string& instance() const { return instance_; }

  // The name that Kubernetes has given, or one made of it where we cannot have that. It begins with
  // the prefix of the token's project.
  absl::StatusOr<std::string> NameFor(const std::string& given) const;
  // kFailedPrecondition: it is somebody else's.
  absl::StatusOr<storpool::Volume> Find(const std::string& id, Kind kind) const;
  // kAlreadyExists: the name is somebody else's, or of the other kind.
  absl::StatusOr<storpool::Volume> FindNamed(const std::string& name, Kind kind) const;
  // `tag`: those with it, if it has a name. `entries_max` 0: all. kAborted: the token is none.
  absl::StatusOr<Page> List(Kind kind, const Tag& tag, int32_t entries_max,
                            const std::string& token) const;
  // What is gone is no error.
  absl::Status Delete(const std::string& id, Kind kind) const;

 private:
  Cluster& cluster_;
  const std::string instance_;
};

}  // namespace storpool::csi
