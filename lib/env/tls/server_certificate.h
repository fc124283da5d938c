// The certificate that a listener shows: one of the cluster's authority, or the operator's own.
//
// Always holds: the former is made anew, when somebody comes, once a third of its life is over, the
// clock was set back or another secret is in use; the latter is read anew when its files have
// changed, and the last good one stays while they cannot be used. Connections that stand notice
// neither. Any thread.
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/base/cluster_keys.h"
#include "lib/env/log_sink.h"

struct ssl_ctx_st;
struct ssl_st;

namespace storpool::env {

class ServerCertificate {
 public:
  struct Options {
    std::shared_ptr<const Keyring> keyring;
    std::string name;                     // for people
    std::vector<std::string> hosts = {};  // beside the name and the addresses of this machine
    // The operator's own, in PEM form; both or neither.
    std::string certificate_path = "", key_path = "";
    // Who asks for this host is shown the cluster's all the same.
    std::string host_for_members = "";
    LogSink* log = nullptr;  // outlives it
  };

  // kInvalidArgument names the file or host that cannot be used.
  static absl::StatusOr<std::shared_ptr<ServerCertificate>> Make(Options options);
  ServerCertificate(const ServerCertificate&) = delete;
  ServerCertificate& operator=(const ServerCertificate&) = delete;
  ~ServerCertificate();

  // Connections of `context` show it from now on; it outlives their handshakes.
  void ShowBy(ssl_ctx_st* context);

  // "for host1, 10.0.0.1, good until 2026-03-01 12:00 UTC".
  std::string Describe();
  // What the operator must do about a certificate that was configured; empty: nothing.
  std::string Warning();

 private:
  struct Pair;
  explicit ServerCertificate(Options options);
  bool Show(ssl_st* ssl);
  // `mutex_` is held.
  absl::Status Renew();
  void ReadOwn();

  const Options options_;
  std::mutex mutex_;  // guards what follows
  std::unique_ptr<Pair> of_cluster_;
  int64_t made_seconds_ = 0;
  ClusterKey made_of_;
  std::unique_ptr<Pair> own_;
  std::string own_text_;    // of both files, as they were read last
  absl::Status own_fault_;  // of that text
};

}  // namespace storpool::env
