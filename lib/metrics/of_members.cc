// The metrics of nodes and clients.

#include "absl/strings/str_cat.h"
#include "lib/metrics/exposition.h"
#include "lib/metrics/metrics.h"

namespace storpool::metrics {
namespace {

using Labels = Exposition::Labels;

Labels With(Labels labels, const Labels& more) {
  labels.insert(labels.end(), more.begin(), more.end());
  return labels;
}

struct TrafficNames {
  Exposition::Name seconds, bytes;
};

void AddTraffic(const TrafficNames& names, const Labels& labels, const TrafficCounts& traffic,
                Exposition& out) {
  const Labels read = With(labels, {{"op", "read"}}), write = With(labels, {{"op", "write"}});
  out.Histogram(names.seconds, read, traffic.reads());
  out.Histogram(names.seconds, write, traffic.writes());
  out.Counter(names.bytes, read, traffic.read_bytes());
  out.Counter(names.bytes, write, traffic.written_bytes());
}

void AddVitals(const Labels& labels, bool registered, uint32_t starved_percent, Exposition& out) {
  out.Gauge({"registered", "1 while the daemon is connected to metadata."}, labels, registered);
  out.Measure({"starved_ratio",
               "Fraction of time that the daemon waits for a CPU; 0 unless it is starved."},
              labels, starved_percent / 100.0);
}

void AddDisk(const Labels& labels, const NodeFigures::OfDisk& disk, Exposition& out) {
  constexpr TrafficNames kNames = {
      {"disk_request_seconds",
       "Request latency by hop: at the drive; in the store, until verified or durable; at a tail, "
       "until durable on all mirrors."},
      {"disk_bytes_total",
       "Bytes read and written: all I/O at the drive, client I/O in the store."}};
  AddTraffic(kNames, With(labels, {{"hop", "drive"}}), disk.drive(), out);
  AddTraffic(kNames, With(labels, {{"hop", "store"}}), disk.store(), out);
  out.Histogram(kNames.seconds, With(labels, {{"hop", "mirrors"}, {"op", "write"}}),
                disk.commits());
  out.Counter({"disk_errors_total", "I/O errors returned by the drive."}, labels,
              disk.drive().errors());
  out.Counter({"disk_damage_total", "Damaged blocks and pages that scrubs and reads have found."},
              labels, disk.damage_found());
  out.Counter({"disk_copied_bytes_total", "Bytes sent to other mirrors in the background."}, labels,
              disk.copied_bytes());
  out.Counter({"disk_cleaned_bytes_total", "Space reclaimed by garbage collection."}, labels,
              disk.cleaned_bytes());
  out.Gauge({"disk_failed", "1 if the node has marked the disk as failed."}, labels, disk.failed());
  out.Gauge({"disk_usable_bytes", "Usable capacity for client data."}, labels, disk.usable_bytes());
  out.Gauge({"disk_stored_bytes", "Data of volumes and snapshots."}, labels, disk.stored_bytes());
  out.Gauge({"disk_free_bytes", "Free space: neither used nor reserved."}, labels,
            disk.free_bytes());
  out.Gauge({"disk_memory_bytes", "Memory used by the disk's index and cache."}, labels,
            disk.memory_bytes());
}

}  // namespace

std::string TextOf(const NodeFigures& node) {
  Exposition out;
  const Labels labels = {{"node", absl::StrCat(node.node())}};
  AddVitals(labels, node.registered(), node.starved_percent(), out);
  for (const NodeFigures::OfDisk& disk : node.disks()) {
    AddDisk(With(labels, {{"disk", absl::StrCat(disk.disk())}}), disk, out);
  }
  return out.Text();
}

std::string TextOf(const ClientFigures& client) {
  Exposition out;
  const Labels labels = {{"client", absl::StrCat(client.client())}};
  AddVitals(labels, client.registered(), client.starved_percent(), out);
  AddTraffic({{"client_request_seconds",
               "Request latency over all volumes of the client, excluding QoS throttling."},
              {"client_bytes_total", "Bytes read from and written to all volumes of the client."}},
             labels, client.traffic(), out);
  out.Counter({"client_errors_total", "Failed requests over all volumes of the client."}, labels,
              client.traffic().errors());
  out.Measure({"client_oldest_request_seconds",
               "Age of the client's oldest open request, excluding QoS throttling; 0 if idle."},
              labels, static_cast<double>(client.oldest_request().age_ms()) / 1000);
  for (const ClientFigures::OfVolume& volume : client.volumes()) {
    const Labels of_volume = With(labels, {{"volume", volume.name()}});
    AddTraffic(
        {{"volume_request_seconds", "Request latency of the volume, excluding QoS throttling."},
         {"volume_bytes_total", "Bytes read from and written to the volume."}},
        of_volume, volume.traffic(), out);
    out.Counter({"volume_direct_reads_total",
                 "Reads of the volume that one copy answered alone, in parts of at most 1 MiB."},
                of_volume, volume.direct_reads());
    out.Counter({"volume_errors_total", "Failed requests to the volume."}, of_volume,
                volume.traffic().errors());
  }
  return out.Text();
}

}  // namespace storpool::metrics
