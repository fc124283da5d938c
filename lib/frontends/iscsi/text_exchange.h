// Text requests of a session, by which initiators discover targets (RFC 7143, 11.10; appendix C).
// Requests and answers may both take several messages.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "lib/frontends/iscsi/sender.h"

namespace storpool::iscsi {

class TextExchange {
 public:
  using Targets = std::function<std::vector<std::string>()>;

  // `portal`: "10.0.0.1:3260,1"; empty: the initiator is to stay at the address that he has used.
  TextExchange(Sender& sender, Targets targets, std::string portal)
      : sender_(sender), targets_(std::move(targets)), portal_(std::move(portal)) {}

  // An error ends the connection.
  absl::Status OnRequest(const Header& request, std::string_view text, uint32_t segment_bytes);

 private:
  void AddTargets(const std::string& wanted);

  Sender& sender_;
  const Targets targets_;
  const std::string portal_;
  std::string request_;  // so far
  std::string answer_;   // what is not sent yet
};

}  // namespace storpool::iscsi
