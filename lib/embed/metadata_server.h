// The metadata service on a thread of its own: what storpool_metadata is, and what an appliance
// links.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "lib/api/commands.h"
#include "lib/env/log_sink.h"

namespace storpool::embed {

struct MetadataServerOptions {
  std::string folder;                  // made by InitMetadata (`storpoolctl metadata init`)
  std::string listen = "127.0.0.1:0";  // for nodes, clients and storpoolctl
  // For the JSON API, which asks for the token of the folder (token_file.h); empty: none.
  std::string http = "";
  std::string http_certificate = "", http_key = "";  // files in PEM form: the API speaks TLS
  env::LogSink* log = nullptr;                       // outlives the server
  // Told, on a thread of the server's, that the folder could not be written, or the log of several
  // daemons not be followed: from then on nothing can be changed. End the server, not from here,
  // and start it again. None: it is logged.
  std::function<void(const absl::Status& why)> on_failure = nullptr;
  // "10.0.0.9/24" or "10.0.0.9/24@eth1": whoever leads has this address on an interface of its
  // machine, and the JSON API listens there, too (leader_address.h). Empty: none.
  std::string floating_address = "";
  // Files in PEM form, read anew when they change: shown at `listen` in place of a certificate of
  // the cluster's authority. With "cluster" as `http_certificate` the JSON API shows the same.
  std::string certificate = "", key = "";
  // Hosts that the cluster's certificate is for, beside the name and addresses of this machine.
  std::vector<std::string> names = {};
  // For the status page and Prometheus (docs/operations/monitoring.md); empty: none.
  std::string metrics = "";
  // The name of this machine in the cluster; empty: its hostname.
  std::string host = "";
  // The cluster is shutting down, or this host was removed: destroy the server, but not from this
  // call, which comes on its thread. Without it the server takes no such order.
  std::function<void(std::string_view reason)> on_stop = nullptr;
  // That of the host's node and client, which tells whether a secret is retired; empty: none.
  std::string state_folder = "";
};

class MetadataServer {
 public:
  // Errors name the folder or address and the way out.
  static absl::StatusOr<std::unique_ptr<MetadataServer>> Start(
      const MetadataServerOptions& options);
  MetadataServer(const MetadataServer&) = delete;
  MetadataServer& operator=(const MetadataServer&) = delete;
  ~MetadataServer();

  // With the port that was taken.
  const std::string& address() const;
  // Of the JSON API; empty if there is none.
  std::string http_address() const;

  // Waits until so many nodes and clients have registered. kDeadlineExceeded after `seconds`.
  struct Services {
    size_t nodes = 0;
    size_t clients = 0;
    int seconds = 60;
  };
  absl::Status WaitForServices(const Services& wanted);

  // Runs an admin command (admin.proto) and waits for its answer. Any thread but the
  // server's. It passes no door: it needs no key, and is not in the audit log.
  //   metadata->Call<VolumeCreateAnswer>(request)
  template <class Answer, class Request>
  absl::StatusOr<Answer> Call(const Request& request) {
    absl::StatusOr<Answer> result;
    RunAdmin([&](api::Commands& admin, absl::AnyInvocable<void()> done) {
      admin.Call(request, [&result, done = std::move(done)](absl::StatusOr<Answer> answer) mutable {
        result = std::move(answer);
        done();
      });
    });
    return result;
  }

 private:
  class Impl;
  explicit MetadataServer(std::unique_ptr<Impl> impl);
  void RunAdmin(absl::AnyInvocable<void(api::Commands& admin, absl::AnyInvocable<void()> done)> fn);
  std::unique_ptr<Impl> impl_;
};

}  // namespace storpool::embed
