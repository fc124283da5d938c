// HTTP requests by libcurl, which is loaded when first needed: directories work without it.
//
// Invariant: it contacts only the host of the URL or the configured proxy. It follows no redirect
// and ignores the proxy variables of the environment.
#pragma once

#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"

namespace storpool::backup {

struct HttpRequest {
  std::string method;
  std::string url;
  std::vector<std::string> headers = {};  // "name: value"
  const std::string* body = nullptr;
};

struct HttpAnswer {
  int status = 0;
  std::string body;
  std::string redirect_url;
  std::string bucket_region;  // the header x-amz-bucket-region
};

class HttpClient {
 public:
  // Either may be empty.
  HttpClient(std::string ca_file, std::string proxy)
      : ca_file_(std::move(ca_file)), proxy_(std::move(proxy)) {}

  // Any thread; blocks. kUnavailable: a retry may help. kDataLoss: the answer exceeds
  // kStoredBytesMax.
  absl::StatusOr<HttpAnswer> Send(const HttpRequest& request);

 private:
  const std::string ca_file_, proxy_;
  std::mutex mutex_;
  std::vector<std::shared_ptr<void>> idle_;  // handles with their connections; guarded by mutex_
};

}  // namespace storpool::backup
