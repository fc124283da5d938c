// Volumes and snapshots (cluster.h creates and finds them).
//
// Both are copyable handles. A handle refers to its object by global id: it follows a rename, and
// never reaches a later object of the same name. Its properties are those of the moment when it was
// obtained or refreshed. Const methods are thread-safe.
#pragma once

#include <storpool/detail.h>
#include <storpool/device.h>
#include <storpool/health.h>
#include <storpool/placement.h>
#include <storpool/result.h>

#include <cctype>
#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace storpool::inline v1 {

class Snapshot;
class Volume;

struct DetachOptions {
  uint32_t client = 0;  // 0: all clients
  // Also where it is open. This breaks a write lock; the holder's requests fail with kFenced.
  bool force = false;
};

struct ResizeOptions {
  bool allow_shrink = false;  // discards the data beyond the new size
};

struct Limits {
  uint64_t iops = 0;       // 0: no limit
  uint64_t bandwidth = 0;  // likewise, in bytes per second

  bool operator==(const Limits&) const = default;
};

using Tags = std::map<std::string, std::string>;

// What volumes and snapshots have in common. Errors call them by their name.
class Image {
 public:
  const std::string& name() const { return name_; }
  std::string global_id() const { return reference_.substr(1); }
  uint64_t size() const { return size_; }
  const std::string& template_name() const { return template_name_; }
  uint32_t replication() const { return replication_; }
  // The name of the snapshot that it is based on; empty if there is none.
  const std::string& parent() const { return parent_; }
  std::chrono::sys_seconds created() const { return created_; }

  // Reads the properties again.
  Result<> Refresh();

  // Attaches it to this connection for I/O. kBusy: it is locked, or this connection has it open in
  // the other of the modes read-only and read-write.
  Result<Device> Open(const OpenOptions& options = {}) const {
    const int mode = (options.read_only || is_snapshot_ ? SP_READ_ONLY : SP_READ_WRITE) |
                     (options.exclusive ? SP_EXCLUSIVE : 0) | (options.polled ? SP_POLLED : 0) |
                     (options.direct_reads ? SP_DIRECT_READS : 0);
    sp_volume* volume = nullptr;
    const int code = sp_volume_open(cluster(), reference(), mode, options.timeout.count(), &volume);
    if (code != SP_OK) return Failure(code);
    Device device(connection_, volume);
    if (options.io_timeout.count() < 0) return device;
    if (Result<> set = device.SetTimeout(options.io_timeout); !set) return set.error();
    return device;
  }

  // Creates a volume with the same contents, at once and without copying data.
  Result<Volume> Clone(const std::string& name) const;

  // Its N chains as they are now. The 32 MiB chunk number c is on chain c mod N.
  Result<std::vector<ReplicationChain>> Chains() const {
    return Named(detail::Collect<ReplicationChain>(detail::ToChain, sp_volume_chains, cluster(),
                                                   reference()));
  }

  // Also while it is open. kExists: the name is taken.
  Result<> Rename(const std::string& name) {
    const int code = sp_volume_rename(cluster(), reference(), name.c_str());
    return code == SP_OK ? Refresh() : Failure(code);
  }

  // An empty value removes the tag.
  Result<> SetTag(const std::string& name, const std::string& value) const {
    return Check(sp_volume_set_tag(cluster(), reference(), name.c_str(), value.c_str()));
  }
  Result<Tags> GetTags() const {
    return Settings<Tags>([](const sp_volume_settings* s) {
      Tags tags;
      for (size_t i = 0; i < s->tag_count; ++i) tags[s->tags[i].name] = s->tags[i].value;
      return tags;
    });
  }

  // The bytes of one copy of a volume with its snapshots, or those that deleting a snapshot frees.
  Result<uint64_t> GetUsed() const {
    return Named(detail::Fetch<uint64_t>(sp_volume_used, cluster(), reference()));
  }

  // Detaches it from clients and waits until they are fenced. kBusy: it is open there.
  Result<> Detach(const DetachOptions& options = {}) const {
    return Check(sp_volume_detach(cluster(), reference(), options.client, options.force));
  }

  // kBusy: it is attached. Its snapshots and clones keep their data. A volume goes to the trash, if
  // the cluster has one.
  Result<> Delete() const {
    return Check((is_snapshot_ ? sp_snapshot_delete : sp_volume_delete)(cluster(), reference()));
  }

 private:
  friend class Appliance;
  friend class Cluster;
  friend class Snapshot;
  friend class Volume;

  Image(detail::Connection connection, const sp_volume_info& info)
      : connection_(std::move(connection)),
        reference_(std::string("~") + info.global_id),
        name_(info.name),
        template_name_(info.template_name),
        parent_(info.parent),
        size_(info.size),
        created_(std::chrono::seconds(info.created)),
        replication_(info.replication),
        is_snapshot_(info.is_snapshot != 0) {}

  sp_cluster* cluster() const { return connection_.get(); }
  const char* reference() const { return reference_.c_str(); }

  Error Named(const Error& error) const {
    std::string text = error.what();
    for (size_t at = 0; (at = text.find(reference_, at)) != std::string::npos; ++at) {
      const bool is_longer = std::isalnum(static_cast<unsigned char>(text[at + reference_.size()]));
      if (!is_longer && !name_.empty()) text.replace(at, reference_.size(), name_);
    }
    return {error.code(), text, error.details()};
  }
  template <class T>
  Result<T> Named(Result<T> result) const {
    if (!result) return Named(result.error());
    return result;
  }
  Error Failure(int code) const { return Named(detail::LastError(code)); }
  Result<> Check(int code) const { return Named(detail::Check(code)); }

  template <class T>
  Result<T> Settings(auto convert) const {
    return Named(detail::Single(
        detail::Collect<T>(convert, sp_volume_settings_stat, cluster(), reference())));
  }

  template <class T>
  static Result<std::vector<T>> List(const detail::Connection& connection, auto list,
                                     auto... arguments) {
    const auto convert = [&](const sp_volume_info* info) { return T(Image(connection, *info)); };
    return detail::Collect<T>(convert, list, connection.get(), arguments...);
  }

  template <class T>
  static Result<T> Get(const detail::Connection& connection, const std::string& name) {
    Result<T> found = detail::Single(List<T>(connection, sp_volume_stat, name.c_str()));
    if (!found || found->is_snapshot_ == std::is_same_v<T, Snapshot>) return found;
    return Error(ErrorCode::kNotFound,
                 name + (found->is_snapshot_ ? " is a snapshot, not a volume"
                                             : " is a volume, not a snapshot"));
  }

  detail::Connection connection_;
  std::string reference_;  // "~" and the global id
  std::string name_, template_name_, parent_;
  uint64_t size_;
  std::chrono::sys_seconds created_;
  uint32_t replication_;
  bool is_snapshot_;
};

// The read-only contents of a volume at one instant.
class Snapshot : public Image {
 public:
  // For incremental backups: the extents that may differ from `ancestor`, in ascending order.
  Result<std::vector<Extent>> ChangesSince(const Snapshot& ancestor) const {
    return ancestor.Named(Changes(ancestor.reference()));
  }
  // For full backups: the extents that may hold data.
  Result<std::vector<Extent>> AllocatedExtents() const { return Changes(nullptr); }

 private:
  friend class Image;

  explicit Snapshot(Image image) : Image(std::move(image)) {}
  Result<std::vector<Extent>> Changes(const char* since) const {
    return Named(detail::Collect<Extent>(Device::ToExtent, sp_snapshot_changes, cluster(),
                                         reference(), since));
  }
};

// A thin-provisioned, replicated block device.
class Volume : public Image {
 public:
  // Takes a crash-consistent snapshot; the volume may be in use. kExists: the name is taken.
  Result<Snapshot> CreateSnapshot(const std::string& name) const {
    const int code = sp_snapshot_create(cluster(), reference(), name.c_str());
    return code == SP_OK ? Get<Snapshot>(connection_, name) : Failure(code);
  }

  // The snapshots that it is based on, including those of the volume that it was cloned from.
  Result<std::vector<Snapshot>> ListSnapshots() const {
    return Named(List<Snapshot>(connection_, sp_snapshot_list, reference()));
  }

  // A volume can grow while it is open.
  Result<> Resize(uint64_t size, const ResizeOptions& options = {}) {
    const int code = sp_volume_resize(cluster(), reference(), size, options.allow_shrink);
    return code == SP_OK ? Refresh() : Failure(code);
  }

  // Discards what was written since the snapshot. kBusy: the volume is attached.
  Result<> Revert(const Snapshot& to) {
    const int code = sp_volume_revert(cluster(), reference(), to.reference());
    return code == SP_OK ? Refresh() : to.Named(Failure(code));
  }

  // Gives it another template, also while it is open. Its data moves in the background.
  Result<> Move(const std::string& template_name) {
    const int code = sp_volume_move(cluster(), reference(), template_name.c_str());
    return code == SP_OK ? Refresh() : Failure(code);
  }

  Result<> SetLimits(const Limits& limits) const {
    return Check(sp_volume_set_limits(cluster(), reference(), limits.iops, limits.bandwidth));
  }
  Result<Limits> GetLimits() const {
    return Settings<Limits>([](const sp_volume_settings* s) {
      return Limits{s->iops, s->bandwidth};
    });
  }

  // Over the last few seconds; 0 unless it is among the hundred busiest volumes.
  Result<Load> GetLoad() const {
    return Named(detail::Fetch<Load>(sp_load_stat, cluster(), reference()));
  }

 private:
  friend class Image;

  explicit Volume(Image image) : Image(std::move(image)) {}
};

inline Result<> Image::Refresh() {
  Result<Image> current = detail::Single(List<Image>(connection_, sp_volume_stat, reference()));
  if (!current) return Named(current.error());
  *this = std::move(current).value();
  return {};
}

inline Result<Volume> Image::Clone(const std::string& name) const {
  const int code = sp_volume_clone(cluster(), reference(), name.c_str());
  return code == SP_OK ? Get<Volume>(connection_, name) : Failure(code);
}

}  // namespace storpool::inline v1
