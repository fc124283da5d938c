// A user of what the headers <storpool/...> of d4d8588 have beyond those of 8d6c3c7. It runs an
// appliance in $TEST_TMPDIR.
#include <storpool/appliance.h>
#include <storpool/backup.h>
#include <storpool/cluster.h>
#include <storpool/health.h>
#include <storpool/literals.h>

#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <future>
#include <iostream>
#include <source_location>
#include <string>
#include <vector>

using namespace std::chrono_literals;
using namespace storpool::literals;
using storpool::ErrorCode;
using storpool::Event;

void Check(bool good, std::source_location where = std::source_location::current()) {
  if (good) return;
  std::cerr << where.file_name() << ':' << where.line() << ": this held in the release\n";
  std::_Exit(1);
}

bool Fails(const auto& result, ErrorCode code) { return !result && result.error().code() == code; }

std::string Block(char fill) { return std::string(4_KiB, fill); }

std::string FirstBlock(const storpool::Image& image) {
  std::string block = Block('?');
  storpool::Device device =
      image.Open({.read_only = true, .timeout = 120s, .io_timeout = 120s, .direct_reads = true})
          .value();
  Check(device.SetTimeout(-1ms).ok() && device.Read(0, block).ok());
  return block;
}

// These three are never called: they have to compile and link.

bool UseHosts(const storpool::Appliance& box, const storpool::Job& job) {
  const storpool::HostOptions options = {
      .exports = {.vhost = "sockets", .metrics = "127.0.0.1:0", .recovery_key = "recovery"},
      .site = "east"};
  const storpool::BackupLocation bucket = {.name = "bucket",
                                           .url = "url",
                                           .key_file = "key",
                                           .access_key_id = "id",
                                           .secret_access_key = "secret",
                                           .region = "region",
                                           .ca_file = "ca.pem"};
  return storpool::Appliance::JoinAsWitness("token", "witness", options).ok() &&
         box.ReplaceDisk(1, {"new", 1_GiB}).value() > 1 && box.AddLocation(bucket).ok() &&
         job.Cancel().ok();
}

void Print(const auto&... values) { (std::cout << ... << values); }

void UseReports(const storpool::Finding& f, const storpool::DiskStatus& d, const storpool::Work& w,
                const Event& e, const storpool::Backup& b, const storpool::Job::Progress& p) {
  using enum storpool::Severity;
  using enum storpool::DiskState;
  using enum Event::Type;
  using enum storpool::Job::State;
  const storpool::Remedy& remedy = f.remedies.at(0);
  const storpool::Smart& smart = d.smart;
  const storpool::Load& load = d.load;
  Print(f.kind, f.subject, f.host, f.text, f.cause, f.ends, f.since.time_since_epoch().count());
  Print(remedy.text, remedy.commands, remedy.machine, e.text, e.global_id, e.finding.has_value());
  Print(d.reason, d.host, d.path, d.model, d.serial, d.chains, d.capacity, d.used, d.available);
  Print(d.reads, d.writes, d.read_bytes, d.written_bytes, smart.failing, load.read_latency_us);
  Print(w.kind, w.done, w.left, w.bytes_per_second, w.time_left.value_or(0s).count());
  Print(b.schedule, b.created.time_since_epoch().count(), b.uploaded, p.error, p.done, p.size);
  for (const auto one : {kNote, kWarning, kDegraded, kCritical}) Print(f.severity == one);
  for (const auto one : {kMissing, kEjected, kLocked, kOpening}) Print(d.state == one);
  for (const auto one : {kFindingAppeared, kFindingEnded, kEventsLost}) Print(e.type == one);
  for (const auto one : {kQueued, kRunning, kFailed}) Print(p.state == one);
}

void UseVolumes(const storpool::Cluster& cluster, const storpool::Volume& db) {
  storpool::Volume log = cluster.CreateVolume("log", 4_MiB, "single").value();
  const std::vector<storpool::Snapshot> group =
      cluster.CreateSnapshots({{db, "db1"}, {log, "log1"}}).value();
  log.Open().value().Write(0, Block('l')).value();
  Check(log.GetUsed().value() == 4_KiB && log.GetLoad().ok());
  Check(log.Revert(group.at(1)).ok() && FirstBlock(log) == Block('\0'));
  cluster.PutTemplate({.name = "other", .replication = 1}).value();
  Check(log.Move("other").ok() && log.template_name() == "other");
  Check(log.Rename("old").ok() && log.name() == "old");
  Check(log.SetTag("vm", "17").ok() && log.GetTags().value() == storpool::Tags{{"vm", "17"}});
  const storpool::Limits limits = {.iops = 1000, .bandwidth = 1_MiB};
  Check(log.SetLimits(limits).ok() && log.GetLimits().value() == limits);

  Check(cluster.SetTrashRetention(1h).ok() && log.Delete().ok());
  const storpool::TrashedVolume trashed = cluster.ListTrash().value().at(0);
  Check(trashed.name == "old" && trashed.global_id == log.global_id() && trashed.size == 4_MiB);
  Check(trashed.time_left > 0s && cluster.Undelete(trashed, "back")->Delete().ok());
  Check(cluster.Purge(trashed).ok() && cluster.ListTrash()->empty());
}

void UseConnections(const storpool::Appliance& box) {
  const storpool::Credentials credentials =
      box.cluster().CreateToken("ui", storpool::Role::kOperate, 1h).value();
  std::ofstream("ca.pem") << credentials.authority;
  const auto manager =
      storpool::Cluster::Connect(
          {.metadata = box.admin_address(), .authority = "ca.pem", .token = credentials.token})
          .value();
  Check(Fails(manager.GetVolume("db")->Open(), ErrorCode::kPermissionDenied));
  Check(box.cluster().DeleteToken("ui").ok() && storpool::Role::kRead != storpool::Role::kAdmin);

  const auto driven = storpool::Cluster::Connect({.metadata = box.admin_address(),
                                                  .cluster_file = "box/appliance/cluster",
                                                  .caller_drives = true,
                                                  .poll = "off",
                                                  .never_paused = true,
                                                  .host = "here"})
                          .value();
  Check(FirstBlock(driven.GetVolume("db").value()) == Block('a'));
}

void UseEvents(const storpool::Cluster& cluster, storpool::Volume db) {
  std::promise<uint64_t> size;
  const storpool::Watch called = cluster
                                     .WatchEvents([&](const Event& event) {
                                       if (event.type != Event::Type::kVolumeResized) return;
                                       size.set_value(event.size);
                                     })
                                     .value();
  storpool::Watch polled = cluster.WatchEvents().value();
  Check(polled.fd() >= 0 && db.Resize(16_MiB).ok() && size.get_future().get() == 16_MiB);
  const storpool::Device device = db.Open().value();
  db.Detach({.force = true}).value();
  for (bool is_fenced = false; !is_fenced;) {
    const std::vector<Event> events = polled.Poll(120s).value();
    for (const Event& event : events) {
      is_fenced |= event.type == Event::Type::kVolumeFenced && event.volume == "db";
    }
  }
}

void UseBackups(const storpool::Appliance& box, const storpool::Volume& db) {
  const storpool::Cluster cluster = box.cluster();
  std::filesystem::create_directory("backups");
  box.AddLocation({.name = "safe", .url = std::filesystem::absolute("backups")}).value();
  const storpool::Job job = cluster.BackUp("safe", {db}).value();
  Check(job.id() > 0 && job.Wait(120s).ok());
  Check(job.GetProgress()->state == storpool::Job::State::kDone);
  const storpool::Backup backup = cluster.ListBackups("safe", "db").value().at(0);
  Check(!backup.id.empty() && backup.location == "safe" && backup.volume == "db");
  Check(backup.size == 16_MiB && !backup.damaged);
  cluster.Restore(backup, "restored", "single").value().Wait().value();
  Check(FirstBlock(cluster.GetVolume("restored").value()) == Block('a'));
  Check(cluster.DeleteBackup(backup).ok());
  const storpool::Schedule nightly = {.name = "nightly",
                                      .interval = 24h,
                                      .location = "safe",
                                      .template_name = "",
                                      .keep_last = 1,
                                      .keep_hourly = 2,
                                      .keep_daily = 3,
                                      .keep_weekly = 4,
                                      .keep_monthly = 5,
                                      .metadata = false};
  Check(cluster.PutSchedule(nightly).ok() && cluster.ListSchedules()->at(0) == nightly);
  Check(cluster.DeleteSchedule("nightly").ok() && storpool::Schedule().interval == 24h);
}

void UseDisks(const storpool::Appliance& box) {
  const storpool::Cluster cluster = box.cluster();
  const uint32_t id =
      box.AddDisk(storpool::DiskPath("b", 512_MiB).WithJournal({"flash", 64_MiB})).value();
  const storpool::DiskStatus disk = cluster.ListDiskStatus().value().at(1);
  Check(disk.id == id && disk.state == storpool::DiskState::kUp && disk.encrypted);
  Check(disk.journal.ends_with("flash") && !disk.draining);
  Check(Fails(cluster.ForgetDisk(id), ErrorCode::kBusy));
  Check(cluster.DrainDisk(id).ok() && cluster.DrainDisk(id, false).ok());
  const storpool::Health health = cluster.GetHealth().value();
  Check(!health.summary.empty() && (health.healthy || !health.findings.empty()));
  const storpool::Space space = cluster.GetSpace("single").value();
  Check(space.capacity > 0 && cluster.GetSpace().ok());
  Check(cluster.GetLoad().ok() && cluster.ListWork().ok());
}

int main() {
  std::filesystem::current_path(std::getenv("TEST_TMPDIR"));
  const storpool::ApplianceOptions options = {
      .nbd = "127.0.0.1:0", .disk_key = "key", .memory = 256_MiB};
  {
    const auto box = storpool::Appliance::Open("box", {{"a", 512_MiB}}, options).value();
    box.cluster().PutTemplate({.name = "single", .replication = 1}).value();
    const storpool::Volume db = box.cluster().CreateVolume("db", 8_MiB, "single").value();
    db.Open().value().Write(0, Block('a')).value();
    UseVolumes(box.cluster(), db);
    UseConnections(box);
    UseEvents(box.cluster(), db);
    UseBackups(box, db);
    UseDisks(box);
    box.Export(db).value();
    const storpool::ExportedVolume exported = box.ListExports().value().at(0);
    Check(exported.volume == "db" && exported.nbd_uri.starts_with("nbd://127.0.0.1:"));
    Check(exported.iscsi_target.empty() && exported.vhost_socket.empty());
  }
  std::filesystem::remove_all("box");
  const auto box = storpool::Appliance::Recover("box", {"a", "b"}, options, false).value();
  Check(FirstBlock(box.cluster().GetVolume("db").value()) == Block('a'));
}
