// The calls of the Kubernetes API that a storage pod needs, in its own namespace. Blocks.
//
// Invariant: a Secret is written only if it has not changed since it was read.
#pragma once

#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "lib/env/curl/http_client.h"

namespace storpool::kubernetes {

struct Secret {
  std::string name;
  std::string version;  // empty: it does not exist
  std::map<std::string, std::string> data;

  // Empty if the key is missing.
  std::string Get(const std::string& key) const;
};

class Api {
 public:
  // `account` is the directory of the pod's service account. `deployment` owns the Secrets that
  // are created here, so they are deleted with it.
  Api(std::string url, std::string account, std::string deployment);

  // Errors of all calls: kUnavailable if a retry may help, kPermissionDenied if access is refused.
  absl::StatusOr<Secret> Read(const std::string& name);
  // Does nothing if `data` is what it has. On success `secret` is the new state. kAborted: it has
  // changed.
  absl::Status Write(Secret& secret, std::map<std::string, std::string> data);
  absl::Status Label(const std::string& pod, const std::map<std::string, bool>& labels);
  // Whether the Deployment is known to be deleted, or scaled to zero.
  bool IsUninstalled();

 private:
  absl::StatusOr<std::string> Call(const std::string& method, const std::string& resource,
                                   const std::string& body = "");

  const std::string url_, account_, deployment_;
  env::HttpClient http_;
};

}  // namespace storpool::kubernetes
