// A connection to a cluster, remote or embedded (appliance.h).
//
//   auto cluster = storpool::Cluster::Connect().value();
//   auto volume = cluster.EnsureVolume("db", 10_GiB, "ssd").value();
//   auto device = volume.Open({.exclusive = true}).value();
//
// Copies of a Cluster share the connection, as do the volumes, snapshots and devices obtained from
// it. It closes with the last of them, so they can be destroyed in any order. All methods are
// thread-safe, block until metadata has answered, and follow a metadata failover.
//
// sp_set_logger in <storpool.h> receives the library's log; that header also has the rule for
// fork().
#pragma once

#include <storpool/backup.h>
#include <storpool/detail.h>
#include <storpool/health.h>
#include <storpool/literals.h>
#include <storpool/placement.h>
#include <storpool/result.h>
#include <storpool/volume.h>

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace storpool::inline v1 {

// Empty members come from `config_file` or, without one, from /etc/storpool.conf and the
// environment.
struct ConnectOptions {
  std::filesystem::path config_file = {};
  std::string metadata = {};                // "host:port" of each daemon, separated by commas
  std::filesystem::path cluster_file = {};  // identifies the cluster and holds its secret
  std::string encryption = {};              // "auto", "control", or "data" to encrypt I/O too
  std::filesystem::path authority = {};     // the CA of metadata's certificate, if it is external
  // 0: metadata leases a client id (feature level 4), and detaches its volumes if the process dies.
  // Otherwise a fixed id from 1 to 4095, which one process can use at a time.
  uint32_t client = 0;
  // For connecting, and for each later management call. Negative: no limit.
  std::chrono::milliseconds timeout = std::chrono::seconds(60);
  // In place of the cluster file, for management only: no volume can be opened. Needs `authority`.
  std::string token = {};
  // The threads that call Device::Poll do the I/O, and every device is polled. See "event loops" in
  // <storpool.h>.
  bool caller_drives = false;
  std::string poll = {};      // "on", "auto" or "off": poll between requests instead of sleeping
  bool never_paused = false;  // of a virtual machine, for OpenOptions::direct_reads
  std::string host = {};      // this machine's name in the cluster, by which they find its copies
};

struct TrashedVolume {
  std::string name, global_id;
  uint64_t size = 0;
  std::chrono::seconds time_left = {};
};

enum class Role { kRead = SP_ROLE_READ, kOperate = SP_ROLE_OPERATE, kAdmin = SP_ROLE_ADMIN };

// For ConnectOptions: the token, and the contents of the file `authority`.
struct Credentials {
  std::string token, authority;
};

// Empty, unless this thread's last admin command, such as DeleteToken or Detach, withdrew access
// that a metadata restore could bring back.
inline std::string LastWarning() { return sp_last_warning(); }

class Cluster {
 public:
  // kPermissionDenied: another cluster, or a wrong secret. kTimedOut: metadata did not answer.
  static Result<Cluster> Connect(const ConnectOptions& options = {});

  uint32_t client_id() const { return sp_cluster_client(native_handle()); }

  // ---- Volumes and snapshots, which share one name space ----

  // kExists: the name is taken. Size 0: the template's.
  Result<Volume> CreateVolume(const std::string& name, uint64_t size,
                              const std::string& template_name) const {
    const int code = sp_volume_create(native_handle(), name.c_str(), size, template_name.c_str());
    return code == SP_OK ? GetVolume(name) : detail::LastError(code);
  }
  // Creates the volume unless it exists. kExists: it is smaller, or has another template.
  Result<Volume> EnsureVolume(const std::string& name, uint64_t size,
                              const std::string& template_name) const;

  // By name, or by "~" and the global id. kNotFound if there is none.
  Result<Volume> GetVolume(const std::string& name) const {
    return Image::Get<Volume>(connection_, name);
  }
  Result<Snapshot> GetSnapshot(const std::string& name) const {
    return Image::Get<Snapshot>(connection_, name);
  }
  Result<std::vector<Volume>> ListVolumes() const {
    return Image::List<Volume>(connection_, sp_volume_list);
  }
  Result<std::vector<Snapshot>> ListSnapshots() const {
    return Image::List<Snapshot>(connection_, sp_snapshot_list, nullptr);
  }

  // Takes a snapshot of each volume, with the name beside it, all at one instant.
  Result<std::vector<Snapshot>> CreateSnapshots(
      const std::vector<std::pair<Volume, std::string>>& group) const;

  // ---- Trash ----

  // How long volumes that are deleted from now on can be undeleted; 0: not at all.
  Result<> SetTrashRetention(std::chrono::seconds time) const {
    return detail::Check(sp_trash_set_retention(native_handle(), Seconds(time)));
  }
  Result<std::vector<TrashedVolume>> ListTrash() const {
    const auto convert = [](const sp_trashed* t) {
      return TrashedVolume{t->name, t->global_id, t->size, std::chrono::seconds(t->seconds_left)};
    };
    return detail::Collect<TrashedVolume>(convert, sp_trash_list, native_handle());
  }
  // Without a new name it gets its former one.
  Result<Volume> Undelete(const TrashedVolume& volume, const std::string& name = {}) const {
    const std::string reference = "~" + volume.global_id;
    const int code = sp_trash_undelete(native_handle(), reference.c_str(), name.c_str());
    return code == SP_OK ? GetVolume(reference) : detail::LastError(code);
  }
  Result<> Purge(const TrashedVolume& volume) const {
    return detail::Check(sp_trash_purge(native_handle(), ("~" + volume.global_id).c_str()));
  }

  // ---- Health ----

  Result<Health> GetHealth() const {
    return detail::Single(
        detail::Collect<Health>(detail::ToHealth, sp_health_stat, native_handle()));
  }
  // Writes the archive for a bug report, and returns what is missing in it.
  Result<std::vector<ReportGap>> WriteReport(const std::string& path) const {
    return detail::Collect<ReportGap>(detail::ToReportGap, sp_cluster_report, native_handle(),
                                      path.c_str());
  }
  // What if all these were lost at once? Changes nothing.
  Result<LossOutcome> WhatIf(const std::vector<Part>& lost) const {
    std::vector<sp_part> parts;
    parts.reserve(lost.size());
    for (const Part& part : lost) {
      parts.push_back({static_cast<int>(part.kind), part.name.c_str(), part.other.c_str()});
    }
    return detail::Single(detail::Collect<LossOutcome>(
        detail::ToLossOutcome, sp_what_if, native_handle(), parts.data(), parts.size()));
  }
  // Ends the warning that a template would not survive the loss of kHost or kSite; kNone undoes it.
  Result<> AcceptRisk(const std::string& template_name, Part::Kind loss) const {
    return detail::Check(
        sp_template_accept_risk(native_handle(), template_name.c_str(), static_cast<int>(loss)));
  }
  // For the data of a template's volumes. Without one: on all disks, with every copy counted.
  Result<Space> GetSpace(const std::string& template_name = {}) const {
    return detail::Fetch<Space>(sp_space_stat, native_handle(), template_name.c_str());
  }
  Result<Load> GetLoad() const {
    return detail::Fetch<Load>(sp_load_stat, native_handle(), nullptr);
  }
  // The progress of rebuilds and other background work.
  Result<std::vector<Work>> ListWork() const {
    return detail::Collect<Work>(detail::ToWork, sp_work_list, native_handle());
  }

  // Events arrive within about two seconds, beginning with the findings that exist. The callback
  // runs on a thread of the watch, may block, and must not throw. Without one, use Watch::Poll.
  Result<Watch> WatchEvents(std::function<void(const Event&)> callback = nullptr) const;

  // ---- Disks; Appliance adds and replaces drives ----

  Result<std::vector<DiskStatus>> ListDiskStatus() const {
    return detail::Collect<DiskStatus>(detail::ToDiskStatus, sp_disk_status_list, native_handle());
  }
  // Starts or cancels moving its data to other disks. It is done when the disk has no chains.
  Result<> DrainDisk(uint32_t disk, bool drain = true) const {
    return detail::Check(sp_disk_drain(native_handle(), disk, drain));
  }
  // Releases the drive, and rebuilds its copies at once. kBusy: it is up and not drained, or has
  // the only copy of something. `force` overrides both, and gives up that data.
  Result<> ForgetDisk(uint32_t disk, bool force = false) const {
    return detail::Check(sp_disk_forget(native_handle(), disk, force));
  }

  // ---- Backups, which storpool_bridge runs, or an appliance after AddLocation ----

  // Of the volumes as they are at one instant during this call.
  Result<Job> BackUp(const std::string& location, const std::vector<Volume>& volumes) const;
  // The volume appears when it is complete. Without a template it gets that of the original.
  Result<Job> Restore(const Backup& backup, const std::string& name,
                      const std::string& template_name = {}) const {
    return StartJob(sp_backup_restore, backup.location.c_str(), backup.id.c_str(), name.c_str(),
                    template_name.c_str());
  }
  Result<Job> DeleteBackup(const Backup& backup) const {
    return StartJob(sp_backup_delete, backup.location.c_str(), backup.id.c_str());
  }
  // Each volume's oldest first. Empty arguments: all.
  Result<std::vector<Backup>> ListBackups(const std::string& location = {},
                                          const std::string& volume = {}) const {
    return detail::Collect<Backup>(detail::ToBackup, sp_backup_list, native_handle(),
                                   location.c_str(), volume.c_str());
  }

  Result<> PutSchedule(const Schedule& schedule) const {
    const sp_schedule value = detail::ToC(schedule);
    return detail::Check(sp_schedule_put(native_handle(), &value));
  }
  Result<std::vector<Schedule>> ListSchedules() const {
    return detail::Collect<Schedule>(detail::ToSchedule, sp_schedule_list, native_handle());
  }
  Result<> DeleteSchedule(const std::string& name) const {
    return detail::Check(sp_schedule_delete(native_handle(), name.c_str()));
  }

  // ---- Tokens ----

  // It cannot be read again. Lifetime 0: it never expires.
  Result<Credentials> CreateToken(const std::string& name, Role role,
                                  std::chrono::seconds lifetime = {}) const {
    const auto convert = [](const char* token, const char* ca) { return Credentials{token, ca}; };
    return detail::Single(detail::Collect<Credentials>(convert, sp_token_create, native_handle(),
                                                       name.c_str(), static_cast<int>(role),
                                                       Seconds(lifetime)));
  }
  Result<> DeleteToken(const std::string& name) const {
    return detail::Check(sp_token_delete(native_handle(), name.c_str()));
  }

  // ---- Placement ----

  Result<std::vector<Disk>> ListDisks() const {
    return detail::Collect<Disk>(detail::ToDisk, sp_disk_list, native_handle());
  }

  // Creates the group, or gives it exactly these disks. Data moves in the background.
  Result<> PutGroup(const PlacementGroup& group) const {
    const sp_group value = detail::ToC(group);
    return detail::Check(sp_group_put(native_handle(), &value));
  }
  Result<std::vector<PlacementGroup>> ListGroups() const {
    return detail::Collect<PlacementGroup>(detail::ToGroup, sp_group_list, native_handle());
  }
  // kBusy: a template uses it.
  Result<> DeleteGroup(const std::string& name) const {
    return detail::Check(sp_group_delete(native_handle(), name.c_str()));
  }

  // Creates or updates the template. Of an update, only min_copies affects existing volumes.
  // kNoSpace: its groups span too few failure domains.
  Result<> PutTemplate(const Template& settings) const {
    const sp_template value = detail::ToC(settings);
    return detail::Check(sp_template_put(native_handle(), &value));
  }
  Result<std::vector<Template>> ListTemplates() const {
    return detail::Collect<Template>(detail::ToTemplate, sp_template_list, native_handle());
  }
  Result<> DeleteTemplate(const std::string& name) const {
    return detail::Check(sp_template_delete(native_handle(), name.c_str()));
  }

  // ---- Everything else ----

  // Calls a non-streaming method of storpool.Admin or storpool.Backups, in protobuf's JSON mapping:
  //   cluster.Call("DiskScrub", R"({"disk": 1, "action": "SCRUB_ACTION_START"})")
  Result<std::string> Call(const std::string& method, const std::string& request = "{}") const {
    char* answer = nullptr;
    const int code = sp_call(native_handle(), method.c_str(), request.c_str(), &answer);
    const std::unique_ptr<char, void (*)(char*)> owner(answer, sp_free);
    if (code != SP_OK) return detail::LastError(code);
    return std::string(answer);
  }

  // For the C API. The cluster keeps ownership.
  sp_cluster* native_handle() const { return connection_.get(); }

 private:
  friend class Appliance;

  explicit Cluster(detail::Connection connection) : connection_(std::move(connection)) {}

  static uint64_t Seconds(std::chrono::seconds time) {
    return time.count() < 0 ? 0 : static_cast<uint64_t>(time.count());
  }
  Result<Job> StartJob(auto start, auto... arguments) const {
    const Result<uint64_t> id = detail::Fetch<uint64_t>(start, native_handle(), arguments...);
    if (!id) return id.error();
    return Job(connection_, id.value());
  }

  detail::Connection connection_;
};

inline Result<Cluster> Cluster::Connect(const ConnectOptions& options) {
  Cluster cluster(detail::Connection(sp_cluster_new(), sp_cluster_free));
  sp_cluster* const handle = cluster.native_handle();
  const std::pair<const char*, std::string> settings[] = {
      {"metadata", options.metadata},
      {"cluster", options.cluster_file},
      {"encryption", options.encryption},
      {"authority", options.authority},
      {"token", options.token},
      {"driver", options.caller_drives ? "caller" : ""},
      {"poll", options.poll},
      {"host", options.host},
      {"never_paused", options.never_paused ? "true" : ""},
      {"client", options.client == 0 ? "auto" : std::to_string(options.client)},
      {"timeout", std::to_string(options.timeout.count())}};
  int code = SP_OK;
  for (const auto& [key, value] : settings) {
    if (code == SP_OK && !value.empty()) code = sp_cluster_set(handle, key, value.c_str());
  }
  if (code == SP_OK) code = sp_cluster_configure(handle, options.config_file.c_str());
  if (code == SP_OK) code = sp_cluster_connect(handle, options.timeout.count());
  if (code != SP_OK) return detail::LastError(code);
  return cluster;
}

inline Result<Volume> Cluster::EnsureVolume(const std::string& name, uint64_t size,
                                            const std::string& template_name) const {
  Result<Volume> volume = CreateVolume(name, size, template_name);
  if (volume || volume.error().code() != ErrorCode::kExists) return volume;
  volume = GetVolume(name);
  if (!volume || (volume->size() >= size && volume->template_name() == template_name))
    return volume;
  return Error(ErrorCode::kExists, "volume " + name + " exists with " +
                                       std::to_string(volume->size()) + " bytes and template \"" +
                                       volume->template_name() +
                                       "\"; change it, or choose another name");
}

inline Result<std::vector<Snapshot>> Cluster::CreateSnapshots(
    const std::vector<std::pair<Volume, std::string>>& group) const {
  std::vector<const char*> volumes, names;
  for (const auto& [volume, name] : group) {
    volumes.push_back(volume.reference());
    names.push_back(name.c_str());
  }
  Result<> made = detail::Check(
      sp_snapshot_create_group(native_handle(), volumes.data(), names.data(), group.size()));
  for (const auto& [volume, name] : group) made = volume.Named(made);
  if (!made) return made.error();
  std::vector<Snapshot> snapshots;
  for (const char* name : names) {
    Result<Snapshot> one = GetSnapshot(name);
    if (!one) return one.error();
    snapshots.push_back(std::move(one).value());
  }
  return snapshots;
}

inline Result<Watch> Cluster::WatchEvents(std::function<void(const Event&)> callback) const {
  const auto subscriber = std::make_shared<Watch::Subscriber>();
  subscriber->connection = connection_;
  subscriber->callback = std::move(callback);
  const Result<sp_watch*> watch =
      detail::Fetch<sp_watch*>(sp_watch_open, native_handle(),
                               subscriber->callback ? Watch::Deliver : nullptr, subscriber.get());
  if (!watch) return watch.error();
  return Watch(watch.value(), subscriber);
}

inline Result<Job> Cluster::BackUp(const std::string& location,
                                   const std::vector<Volume>& volumes) const {
  const auto references = detail::ToVector(volumes.data(), volumes.size(),
                                           [](const Volume* one) { return one->reference(); });
  Result<Job> job = StartJob(sp_backup_create, location.c_str(), references.data(), volumes.size());
  for (const Volume& volume : volumes) job = volume.Named(job);
  return job;
}

}  // namespace storpool::inline v1
