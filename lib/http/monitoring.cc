#include "lib/http/monitoring.h"

#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"

namespace storpool::http {

std::string TokenOf(const Head& head) {
  const std::string& header = head.authorization;
  std::string rest = header.substr(header.find(' ') + 1);
  if (absl::StartsWithIgnoreCase(header, "Bearer ")) return rest;
  std::string pair;
  if (!absl::StartsWithIgnoreCase(header, "Basic ") || !absl::Base64Unescape(rest, &pair))
    return "";
  const size_t colon = pair.find(':');
  return colon == std::string::npos ? "" : pair.substr(colon + 1);
}

std::string_view PathOf(const Head& head) {
  const std::string_view target = head.target;
  return target.substr(0, target.find('?'));
}

Response PlainResponse(unsigned status, std::string text) {
  return {status, std::move(text) + "\n", "text/plain; charset=utf-8"};
}

Response MetricsResponse(std::string text) {
  return {200, std::move(text), "text/plain; version=0.0.4; charset=utf-8"};
}

Response AskForToken() {
  Response response = PlainResponse(
      401,
      "authentication required: send a token of the cluster as a bearer token or as the password "
      "of any user; 'storpoolctl token monitoring create role read' creates one");
  response.headers = {
      {"WWW-Authenticate", "Basic realm=\"libstorpool: any user, and a token as the password\""}};
  return response;
}

}  // namespace storpool::http
