// One HTTP request and its response, free of the library that reads and writes them.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"

namespace storpool {
class ApiError;
}  // namespace storpool

namespace storpool::http {

enum class Method { kGet, kPost, kOther };

struct Head {
  Method method = Method::kOther;
  std::string target;           // path and query, as sent
  std::string authorization;    // the header of that name
  std::string user_agent = "";  // likewise
  std::string from = "";        // the address of who has sent it
  // The headers Host, Origin, Sec-Fetch-Site and Storpool-Request-Id.
  std::string host = "", origin = "", fetch_site = "", request_id = "";
};

struct Request {
  Head head;
  std::string body;
  // Expires when nobody waits for the response any more.
  std::weak_ptr<const void> caller = {};
};

struct Response {
  unsigned status = 200;
  std::string body;
  std::string content_type = "application/json";
  std::vector<std::pair<std::string, std::string>> headers = {};  // further ones
};

// Makes the answer to a request; called on the server's thread.
using MakeResponse = absl::AnyInvocable<Response()>;
// Takes the one answer to a request; any thread.
using Reply = absl::AnyInvocable<void(MakeResponse make)>;

// An error as StorPool's clients expect it: JSON with a name, and a status that is not 200. Errors
// of the cluster come with its generation.
Response ErrorResponse(unsigned status, std::string_view name, std::string_view descr,
                       bool transient, std::optional<uint64_t> generation = std::nullopt);
Response ErrorResponse(unsigned status, const ApiError& error, std::optional<uint64_t> generation);

}  // namespace storpool::http
