// What a host program says about its appliance; bindings/c/storpool_appliance.h has the meanings.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "lib/embed/disks/drive_assignment.h"
#include "lib/env/log_sink.h"

namespace storpool::appliance {

struct ApplianceOptions {
  std::string directory;
  std::vector<embed::HostDrive> disks;
  std::string admin = "127.0.0.1:0";                   // metadata's gRPC address, if standalone
  std::string nbd, nbd_tls, iscsi, iscsi_chap, vhost;  // as in ClientServerOptions; empty: none
  std::string metrics;                                 // as in MetadataServerOptions
  std::string disk_key, recovery_key;                  // as in DiskInitOptions
  uint64_t memory_bytes = 0;                           // for all index caches; 0: 256 MiB each
  env::LogSink* log = nullptr;                         // outlives the appliance
};

// Paths must stay valid when the program changes its working directory.
std::string AbsolutePath(const std::string& path);
embed::HostDrive WithAbsolutePaths(embed::HostDrive disk);
ApplianceOptions WithAbsolutePaths(ApplianceOptions options);

}  // namespace storpool::appliance
