#include "bindings/c/cluster.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <new>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "bindings/c/errors.h"
#include "bindings/c/machine_settings.h"
#include "lib/api/admin_methods.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/embed/cluster_file.h"
#include "lib/env/posix/file_log.h"
#include "lib/env/tls/certificate_check.h"
#include "lib/server/config/settings.h"
#include "lib/server/listeners/encryption.h"
#include "lib/server/process/headroom.h"
#include "lib/server/process/polling_setting.h"
#include "lib/server/process/program.h"

namespace embed = storpool::embed;
namespace server = storpool::server;
using storpool::ClientId;
using storpool::capi::Attachments;
using storpool::capi::DeadlineIn;
using storpool::capi::Missing;
using storpool::capi::Report;
using storpool::capi::Shielded;

sp_cluster::~sp_cluster() {
  SP_CHECK(!OnOwnThread());
  is_ending_ = true;
  {
    std::unique_lock lock(mutex_);
    closed_.wait(lock, [this] { return closing_ == 0; });
  }
  SP_CHECK(open_volumes.load() == 0);
  if (!grpc_) return;
  Shielded([this] { return Disconnect(), absl::OkStatus(); }).IgnoreError();
}

void sp_cluster::Disconnect() {
  client_.reset();  // its thread ends: nothing is called any more
  requests_.reset();
  admin_.reset();
  grpc_.reset();
  thread_ = {};
}

absl::Status sp_cluster::Set(std::string_view key, const std::string& value) {
  if (admin_ != nullptr) return absl::InvalidArgumentError("set before sp_cluster_connect");
  if (key == "metadata") {
    metadata_ = server::SplitAddresses(value);
    if (metadata_.empty()) return absl::InvalidArgumentError("metadata: no address in the value");
  } else if (key == "client") {
    int id = 0;
    if (value != "auto" &&
        (!absl::SimpleAtoi(value, &id) || id < 1 || id > storpool::kClientIdMax)) {
      return absl::InvalidArgumentError(
          absl::StrCat("client: ", value, " is not in 1..", storpool::kClientIdMax, " or auto"));
    }
    id_ = ClientId(static_cast<uint16_t>(id));
  } else if (key == "cluster") {
    cluster_file_ = value;
  } else if (key == "encryption") {
    SP_RETURN_IF_ERROR(server::ParseEncryption(value).status());
    encryption_ = value;
  } else if (key == "authority") {
    authority_ = value;
  } else if (key == "token") {
    token_ = std::string(absl::StripAsciiWhitespace(value));
    if (token_.empty() || !std::ranges::all_of(token_, absl::ascii_isgraph)) {
      return absl::InvalidArgumentError("token: it is empty or has extra characters");
    }
  } else if (key == "log") {
    if (value == "none") return log_.set_second(nullptr), absl::OkStatus();
    const auto level = server::ParseLogLevel(value);
    if (!level.ok()) return level.status();
    log_.set_second(storpool::env::FileLog::ToStderr(*level));
  } else if (key == "timeout") {
    int64_t timeout_ms = 0;
    if (!absl::SimpleAtoi(value, &timeout_ms)) {
      return absl::InvalidArgumentError("timeout: " + value + " is not a number of milliseconds");
    }
    admin_timeout_ms_ = timeout_ms;
  } else if (key == "host") {
    host_name_ = value;
  } else if (key == "driver") {
    if (value != "library" && value != "caller") {
      return absl::InvalidArgumentError("driver: '" + value + "' is not library or caller");
    }
    caller_drives_ = value == "caller";
  } else if (key == "poll") {
    SP_RETURN_IF_ERROR(server::ParsePolling(value).status());
    poll_ = value;
  } else if (key == "never_paused") {
    if (!absl::SimpleAtob(value, &never_paused_)) {
      return absl::InvalidArgumentError("never_paused: '" + value + "' is not true or false");
    }
  } else {
    return absl::InvalidArgumentError(absl::StrCat(
        "no such setting: ", std::string(key),
        "; valid settings are metadata, client, cluster, token, encryption, authority, log, "
        "timeout, host, driver, poll and never_paused"));
  }
  keys_set_.emplace(key);
  return absl::OkStatus();
}

absl::Status sp_cluster::Configure(const std::string& config_file) {
  const auto settings = storpool::capi::MachineSettings(config_file);
  if (!settings.ok()) return settings.status();
  for (const auto& [key, value] : *settings) {
    if (!keys_set_.contains(key)) SP_RETURN_IF_ERROR(Set(key, value));
  }
  return absl::OkStatus();
}

absl::Status sp_cluster::Connect(int64_t timeout_ms) {
  if (admin_ != nullptr) return absl::InvalidArgumentError("connected already");
  if (metadata_.empty()) return absl::InvalidArgumentError("the setting metadata is missing");
  if (token_.empty() && !keys_set_.contains("client")) {
    return absl::InvalidArgumentError("the setting client is missing; set it to an id or auto");
  }
  if (token_.empty() && cluster_file_.empty()) {
    return absl::InvalidArgumentError(
        "the setting cluster is missing; set it, or STORPOOL_CLUSTER in the machine's settings, to "
        "the path of the cluster file");
  }
  if (storpool::capi::IsForked()) return storpool::capi::ForkedError();
  return Shielded([&] {
    SP_RETURN_IF_ERROR(server::CheckHeadroom(0));  // for gRPC
    grpc_.emplace();
    absl::Status status = token_.empty() ? Start(timeout_ms) : StartWithToken(timeout_ms);
    if (!status.ok()) Disconnect();
    return status;
  });
}

absl::StatusOr<storpool::rpc::Key> sp_cluster::AdminKey() const {
  if (admin_ != nullptr) return key_;
  if (metadata_.empty()) return absl::InvalidArgumentError("the setting metadata is missing");
  if (token_.empty()) {
    if (cluster_file_.empty()) return absl::InvalidArgumentError("set cluster, or token");
    const auto file = embed::LoadClusterFile(cluster_file_);
    if (!file.ok()) return absl::InvalidArgumentError(file.status().message());
    return server::MemberKey(*file, state_folder, server::ParseEncryption(encryption_).value(),
                             authority_);
  }
  if (authority_.empty()) {
    return absl::InvalidArgumentError(
        "a token is sent only to a verified server: set authority to a file with the CA "
        "certificate, which 'storpoolctl access authority' prints");
  }
  const absl::StatusOr<std::string> authority = storpool::env::LoadAuthorities(authority_);
  if (!authority.ok()) return absl::InvalidArgumentError(authority.status().message());
  storpool::rpc::Key key;
  key.word = token_;
  key.authority = *authority;
  key.authority_path = authority_;
  key.says = "libstorpool";
  return key;
}

absl::Status sp_cluster::StartWithToken(int64_t timeout_ms) {
  const absl::StatusOr<storpool::rpc::Key> key = AdminKey();
  if (!key.ok()) return key.status();
  key_ = *key;
  admin_ = std::make_unique<storpool::capi::AdminClient>(metadata_, key_);
  return admin_->Ask(storpool::AccessStatusRequest(), timeout_ms).status();
}

absl::Status sp_cluster::Start(int64_t timeout_ms) {
  const auto file = embed::LoadClusterFile(cluster_file_);
  if (!file.ok()) {
    return absl::InvalidArgumentError(std::string(file.status().message()));
  }
  auto key = server::MemberKey(*file, state_folder, server::ParseEncryption(encryption_).value(),
                               authority_);
  if (!key.ok()) return key.status();
  embed::ClientServerOptions options;
  options.id = id_;
  options.leased = id_ == ClientId();
  options.name = client_name;
  if (options.leased && options.name.empty()) {
    options.name =
        absl::StrCat(server::HostName(), ":", program_invocation_short_name, "[", getpid(), "]");
  }
  options.cluster = *file;
  options.metadata = metadata_;
  options.nbd = "";
  options.encryption = encryption_;
  options.authority = authority_;
  options.log = &log_;
  options.state_folder = state_folder;
  options.host = host_name_;
  options.never_paused = never_paused_;
  options.poll = poll_;
  options.caller_drives = caller_drives_;
  options.on_fenced = std::bind_front(&sp_cluster::OnFenced, this);
  auto client = embed::ClientServer::Start(options);
  if (!client.ok()) return client.status();
  client_ = *std::move(client);
  requests_ = std::make_unique<storpool::capi::Requests>(*client_, caller_drives_);
  client_->Post([this] { thread_ = std::this_thread::get_id(); });
  SP_RETURN_IF_ERROR(
      client_->AwaitRegistered(storpool::capi::LeftUntil(storpool::capi::DeadlineIn(timeout_ms))));
  key->says = absl::StrCat("libstorpool client ", client_->id().value());
  key_ = *key;
  admin_ = std::make_unique<storpool::capi::AdminClient>(metadata_, key_);
  return absl::OkStatus();
}

int sp_cluster::Call(const google::protobuf::Message& request, google::protobuf::Message& answer) {
  if (const int why = WhyNotCall(); why != SP_OK) return why;
  const absl::Status status =
      Shielded([&] { return admin_->Call(request, answer, DeadlineIn(admin_timeout_ms_)); });
  const std::string* warning = storpool::api::WarningOf(answer);
  storpool::capi::ReportWarning(status.ok() && warning != nullptr ? *warning : "");
  return status.ok() ? SP_OK : Failed(status);
}

Attachments sp_cluster::attachments() {
  const std::lock_guard lock(lease_mutex_);
  return {*admin_, client_->id(), client_->lease()};
}

absl::Status sp_cluster::RenewLease(const Attachments& lost, storpool::capi::Deadline deadline) {
  {
    const std::lock_guard lock(lease_mutex_);
    if (client_->lease() == lost.lease()) SP_RETURN_IF_ERROR(client_->RenewLease());
  }
  return client_->AwaitRegistered(storpool::capi::LeftUntil(deadline));
}

void sp_cluster::KeepDetaching(const Attachments& attachments, const std::string& name,
                               const std::string& identity) {
  constexpr int64_t kAttemptMs = 1000;  // also the longest that freeing the cluster waits
  const auto held = BeginClosing(name, identity);
  storpool::capi::Thread thread;
  const bool has_started = thread.Start([=, this] {
    while (absl::IsDeadlineExceeded(attachments.Detach(identity, DeadlineIn(kAttemptMs)))) {
      if (is_ending_) break;
    }
    EndClosing(held);
  });
  has_started ? thread.Detach() : EndClosing(held);
}

storpool::capi::Uses::Ref sp_cluster::BeginClosing(const std::string& name,
                                                   const std::string& identity) {
  const std::lock_guard lock(mutex_);
  ++closing_;
  return uses_.Hold(name, identity);
}

void sp_cluster::EndClosing(storpool::capi::Uses::Ref held) {
  const std::lock_guard lock(mutex_);
  uses_.Release(held);
  --closing_;
  closed_.notify_all();
}

void sp_cluster::Subscribe(storpool::capi::EventQueue& queue) {
  const std::lock_guard lock(mutex_);
  subscribers_.insert(&queue);
}

void sp_cluster::Unsubscribe(storpool::capi::EventQueue& queue) {
  const std::lock_guard lock(mutex_);
  subscribers_.erase(&queue);
}

void sp_cluster::OnFenced(const std::string& name, const std::string& global_id,
                          const absl::Status& why) {
  const std::string text = absl::StrCat("volume ", name, " is fenced: ", why.message());
  const std::lock_guard lock(mutex_);
  for (storpool::capi::EventQueue* queue : subscribers_) {
    queue->Push({SP_VOLUME_FENCED, text, std::nullopt, name, global_id});
  }
}

int sp_cluster::WhyNotCall() {
  if (const int why = WhyNotWait(); why != SP_OK || admin_ != nullptr) return why;
  return Failed(SP_EUNAVAILABLE, "not connected: call sp_cluster_connect first");
}

int sp_cluster::WhyNotWait() const {
  if (admin_ != nullptr && storpool::capi::IsForked()) {
    return Report(storpool::capi::ForkedError());
  }
  return OnOwnThread() ? Report(SP_EDEADLOCK, sp_strerror(SP_EDEADLOCK)) : SP_OK;
}

int sp_cluster::Failed(const absl::Status& status) {
  const std::lock_guard lock(mutex_);
  message_ = std::string(status.message());
  return Report(status);
}

int sp_cluster::Failed(int error, std::string_view text) {
  const std::lock_guard lock(mutex_);
  message_ = text;
  return Report(error, text);
}

std::string sp_cluster::message() const {
  const std::lock_guard lock(mutex_);
  return message_;
}

// ---- storpool.h ---------------------------------------------------------------------------------

uint32_t sp_version(void) { return SP_VERSION; }

sp_cluster* sp_cluster_new(void) { return new (std::nothrow) sp_cluster; }

int sp_cluster_set(sp_cluster* cluster, const char* key, const char* value) {
  if (cluster == nullptr) return Missing("cluster");
  if (key == nullptr || value == nullptr) return cluster->Failed(SP_EINVAL, "no key or no value");
  if (cluster->OnOwnThread()) return cluster->WhyNotWait();
  const absl::Status status = cluster->Set(key, value);
  return status.ok() ? SP_OK : cluster->Failed(status);
}

int sp_cluster_connect(sp_cluster* cluster, int64_t timeout_ms) {
  if (cluster == nullptr) return Missing("cluster");
  if (cluster->OnOwnThread()) return cluster->WhyNotWait();
  const absl::Status status = cluster->Connect(timeout_ms);
  return status.ok() ? SP_OK : cluster->Failed(status);
}

int sp_cluster_configure(sp_cluster* cluster, const char* config_file) {
  if (cluster == nullptr) return Missing("cluster");
  const absl::Status status = cluster->Configure(config_file == nullptr ? "" : config_file);
  return status.ok() ? SP_OK : cluster->Failed(status);
}

int sp_connect(const char* config_file, int64_t timeout_ms, sp_cluster** cluster) {
  if (cluster == nullptr) return Missing("cluster");
  *cluster = nullptr;
  auto made = std::make_unique<sp_cluster>();
  if (const int error = sp_cluster_configure(made.get(), config_file)) return error;
  if (const int error = sp_cluster_connect(made.get(), timeout_ms)) return error;
  *cluster = made.release();
  return SP_OK;
}

uint32_t sp_cluster_client(const sp_cluster* cluster) {
  return cluster == nullptr ? 0 : cluster->client_id();
}

size_t sp_cluster_message(const sp_cluster* cluster, char* text, size_t size) {
  const std::string message = cluster == nullptr ? "" : cluster->message();
  if (text != nullptr && size > 0) {
    const size_t copied = std::min(message.size(), size - 1);
    std::memcpy(text, message.data(), copied);
    text[copied] = '\0';
  }
  return message.size();
}

void sp_cluster_free(sp_cluster* cluster) {
  // The parent's client cannot be ended here: its memory goes with this process.
  if (cluster != nullptr && cluster->WhyNotWait() == SP_EUNAVAILABLE) return;
  delete cluster;
}
