#include "lib/metrics/of_backups.h"

#include <algorithm>
#include <limits>

#include "lib/metrics/exposition.h"

namespace storpool::metrics {

std::string TextOfBackups(const BackupStatusAnswer& status, int64_t now_seconds) {
  if (status.locations().empty() && status.schedules().empty()) return "";
  Exposition out;
  out.Gauge({"bridge_up", "1 while a storpool_bridge is connected to metadata."}, {},
            status.bridge_runs());
  for (const BackupLocation& location : status.locations()) {
    out.Gauge({"backup_location_up", "1 if the bridge could read the location when it last tried."},
              {{"location", location.name()}}, !location.url().empty() && location.error().empty());
  }
  for (const BackupNewest& one : status.newest()) {
    const Exposition::Labels labels = {{"location", one.location()}, {"volume", one.volume()}};
    const int64_t age = std::max<int64_t>(0, now_seconds - one.created_seconds());
    out.Measure({"backup_age_seconds", "Age of the newest good backup; +Inf if all are damaged."},
                labels,
                one.created_seconds() == 0 ? std::numeric_limits<double>::infinity()
                                           : static_cast<double>(age));
    out.Gauge({"backups_damaged", "Backups that are known to be damaged."}, labels, one.damaged());
  }
  return out.Text();
}

}  // namespace storpool::metrics
