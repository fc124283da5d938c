// A cluster as a C program holds it: its settings, and once connected, a client with its thread.
#pragma once

#include <atomic>
#include <condition_variable>
#include <functional>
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
#include "bindings/c/events.h"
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
  int Call(const google::protobuf::Message& request, google::protobuf::Message& answer);
  // Replaces `lost`, whose lease has ended, unless another thread has done that.
  absl::Status RenewLease(const storpool::capi::Attachments& lost,
                          storpool::capi::Deadline deadline);
  // Repeats a detach on a thread of its own until metadata answers.
  void KeepDetaching(const storpool::capi::Attachments& attachments, const std::string& name,
                     const std::string& identity);
  // Around work on another thread, for which opening the volume and freeing the cluster wait.
  storpool::capi::Uses::Ref BeginClosing(const std::string& name, const std::string& identity);
  void EndClosing(storpool::capi::Uses::Ref held);
  // The queue hears of volumes that are fenced.
  void Subscribe(storpool::capi::EventQueue& queue);
  void Unsubscribe(storpool::capi::EventQueue& queue);

  // These two also work before Connect.
  absl::StatusOr<storpool::rpc::Key> AdminKey() const;
  std::vector<std::string> metadata_addresses() const {
    return admin_ ? admin_->addresses() : metadata_;
  }
  void Say(std::string_view text) { log_.Log(storpool::env::LogLevel::kInfo, "libstorpool", text); }

  // The number of `status`, whose text is kept for sp_cluster_message and sp_last_message.
  int Failed(const absl::Status& status);
  int Failed(int error, std::string_view text);
  std::string message() const;

  // Null unless connected; `client` also with a token.
  storpool::capi::AdminClient* admin() { return admin_.get(); }
  storpool::embed::ClientServer* client() { return client_.get(); }
  storpool::capi::Requests& requests() { return *requests_; }
  // Under the present lease.
  storpool::capi::Attachments attachments();
  uint32_t client_id() const { return client_ ? client_->id().value() : 0; }
  bool caller_drives() const { return caller_drives_; }
  int64_t timeout_ms() const { return admin_timeout_ms_; }
  std::string authority() const { return key_.CurrentAuthority(); }
  storpool::capi::Uses& uses() { return uses_; }
  // Whether the caller is a callback.
  bool OnOwnThread() const { return std::this_thread::get_id() == thread_; }
  // SP_OK, or why a call that waits for the client's thread cannot be made here: that thread is the
  // caller, or stayed behind in the process that has connected.
  int WhyNotWait() const;
  // The same, or that it is not connected.
  int WhyNotCall();

  std::atomic<uint64_t> open_volumes = 0;
  // An appliance sets these before it connects.
  std::string client_name, state_folder;
  std::function<int()> on_disk_forgotten;

 private:
  absl::Status Start(int64_t timeout_ms);
  absl::Status StartWithToken(int64_t timeout_ms);
  void Disconnect();
  void OnFenced(const std::string& name, const std::string& global_id, const absl::Status& why);

  std::vector<std::string> metadata_;
  std::string cluster_file_;
  std::string encryption_, authority_, token_;
  storpool::rpc::Key key_;
  storpool::ClientId id_;  // 0: leased
  int64_t admin_timeout_ms_ = 60'000;
  bool caller_drives_ = false, never_paused_ = false;
  std::string poll_ = "off";
  std::string host_name_;
  std::set<std::string> keys_set_;
  storpool::capi::HostLog log_;
  std::optional<storpool::capi::GrpcUse> grpc_;
  std::unique_ptr<storpool::capi::AdminClient> admin_;
  std::unique_ptr<storpool::embed::ClientServer> client_;
  std::unique_ptr<storpool::capi::Requests> requests_;
  std::mutex lease_mutex_;  // held while the lease is read or replaced
  storpool::capi::Uses uses_;
  std::thread::id thread_;  // of the client's reactor

  mutable std::mutex mutex_;  // guards what follows
  std::string message_;
  std::set<storpool::capi::EventQueue*> subscribers_;
  int closing_ = 0;
  std::condition_variable closed_;
  std::atomic<bool> is_ending_ = false;
};
