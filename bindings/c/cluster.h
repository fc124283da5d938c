// A cluster as a C program holds it: its settings, and once connected, a client with its thread.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "absl/status/status.h"
#include "bindings/c/attachments.h"
#include "bindings/c/host.h"
#include "bindings/c/requests.h"
#include "bindings/c/storpool.h"
#include "bindings/c/uses.h"
#include "lib/embed/client_server.h"

struct sp_cluster {
 public:
  sp_cluster() = default;
  sp_cluster(const sp_cluster&) = delete;
  sp_cluster& operator=(const sp_cluster&) = delete;
  // All volumes are closed.
  ~sp_cluster();

  absl::Status Set(std::string_view key, const std::string& value);
  // Sets the keys that are not set yet (machine_settings.h).
  absl::Status Configure(const std::string& config_file);
  absl::Status Connect(int64_t timeout_ms);
  // Runs an admin command for a C caller.
  int Call(google::protobuf::Message& request, google::protobuf::Message& answer);

  // The number of `status`, whose text is kept for sp_cluster_message and sp_last_message.
  int Failed(const absl::Status& status);
  int Failed(int error, std::string_view text);
  std::string message() const;

  // Null unless connected.
  storpool::embed::ClientServer* client() { return client_.get(); }
  storpool::capi::Requests& requests() { return *requests_; }
  const storpool::capi::Attachments& attachments() const { return *attachments_; }
  uint32_t client_id() const { return attachments_ ? attachments_->client().value() : 0; }
  storpool::capi::Uses& uses() { return uses_; }
  // Whether the caller is a callback.
  bool OnOwnThread() const { return std::this_thread::get_id() == thread_; }
  // SP_OK, or why a call that waits for the client's thread cannot be made here: that thread is the
  // caller, or stayed behind in the process that has connected.
  int WhyNotWait() const;

  std::atomic<uint64_t> open_volumes = 0;

 private:
  absl::Status Start(int64_t timeout_ms);
  void Disconnect();

  std::vector<std::string> metadata_;
  std::string cluster_file_;
  std::string encryption_, authority_;
  storpool::ClientId id_;  // 0: leased
  int64_t admin_timeout_ms_ = 60'000;
  std::set<std::string> keys_set_;
  storpool::capi::HostLog log_;
  std::optional<storpool::capi::GrpcUse> grpc_;
  std::unique_ptr<storpool::capi::AdminClient> admin_;
  std::unique_ptr<storpool::embed::ClientServer> client_;
  std::unique_ptr<storpool::capi::Requests> requests_;
  std::unique_ptr<storpool::capi::Attachments> attachments_;
  storpool::capi::Uses uses_;
  std::thread::id thread_;  // of the client's reactor

  mutable std::mutex mutex_;  // guards what follows
  std::string message_;
};
