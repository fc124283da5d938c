// Where etcd is, and how this process proves itself to it.
#pragma once

#include <string>
#include <vector>

#include "lib/base/types.h"

namespace storpool::env {

struct EtcdOptions {
  std::vector<std::string> endpoints;  // "host:port" of each member; one at least
  // Files in PEM. None: neither side proves itself, and nothing is encrypted.
  std::string authority_path;  // has signed the members' certificates
  std::string certificate_path;
  std::string key_path;
  bool probes_peer_ports = false;  // EtcdHealth; the members accept this certificate there too
  // For one transaction at one member, connecting included. It grows while etcd is slow.
  Duration request_timeout = Duration::Millis(300);
};

}  // namespace storpool::env
