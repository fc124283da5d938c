// StorPool's JSON API (docs/reference/json-api.md): an HTTP request becomes a call, the call admin
// commands on metadata's reactor, their answer the response with the envelope. Long polls cost a
// connection, never a thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "lib/api/commands.h"
#include "lib/base/digest.h"
#include "lib/env/reactor.h"
#include "lib/http/call.h"
#include "lib/http/message.h"

namespace storpool::http {

class JsonApi {
 public:
  struct Identity {
    std::string token;    // what clients prove themselves with: "Authorization: Storpool v1:TOKEN"
    std::string cluster;  // "location.cluster"
    // Whether another token has the cluster's seal (lib/api/keys.h).
    std::function<bool(std::string_view token)> is_sealed = [](std::string_view) { return false; };
  };

  // Both outlive this.
  JsonApi(env::Reactor& reactor, api::Commands& commands, Identity identity);

  // Refuses a request without a token of this cluster, before its body is read. What the token may
  // do, `commands` decide.
  std::optional<Response> Admit(const Head& head) const;
  // Answers once, from any thread. Any thread.
  void Handle(Request request, Reply reply) const;

 private:
  std::shared_ptr<const metadata::Visitor> Identify(const Head& head) const;
  Response Rendered(Render render, uint64_t generation, bool all_clusters) const;

  env::Reactor& reactor_;
  api::Commands& commands_;
  const Identity identity_;
};

}  // namespace storpool::http
