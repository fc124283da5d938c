// HTTP requests by libcurl, which is loaded when first needed: all else works without it.
//
// Invariant: it contacts only the host of the URL or the configured proxy. It follows no redirect
// and ignores the proxy variables of the environment.
#pragma once

#include <cstddef>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"

namespace storpool::env {

struct HttpRequest {
  std::string method;
  std::string url;
  std::vector<std::string> headers = {};  // "name: value"
  const std::string* body = nullptr;
  std::string wanted_header = "";  // of the answer, in lower case
};

struct HttpAnswer {
  int status = 0;
  std::string body;
  std::string redirect_url;
  std::string header;  // the value of HttpRequest::wanted_header, in lower case
};

class HttpClient {
 public:
  struct Options {
    std::string ca_file, proxy;  // either may be empty
    size_t answer_bytes_max = 0;
    long seconds_max = 0;  // of a request; 0: as long as it makes progress
    std::string certificate_file = "", key_file = "";  // of the client; both may be empty
  };

  explicit HttpClient(Options options) : options_(std::move(options)) {}

  // Any thread; blocks. kUnavailable: a retry may help. kDataLoss: the answer is too large.
  absl::StatusOr<HttpAnswer> Send(const HttpRequest& request);

 private:
  const Options options_;
  std::mutex mutex_;
  std::vector<std::shared_ptr<void>> idle_;  // handles with their connections; guarded by mutex_
};

}  // namespace storpool::env
