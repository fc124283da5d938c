// Text requests of a session, by which initiators discover targets (RFC 7143, 11.10; appendix C).
// Requests and answers may both take several messages.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "lib/frontends/iscsi/sender.h"
#include "lib/frontends/iscsi/target_directory.h"

namespace storpool::iscsi {

class TextExchange {
 public:
  using Targets = std::function<std::vector<ListedTarget>()>;

  TextExchange(Sender& sender, Targets targets) : sender_(sender), targets_(std::move(targets)) {}

  // An error ends the connection.
  absl::Status OnRequest(const Header& request, std::string_view text, uint32_t segment_bytes);

 private:
  void AddTargets(const std::string& wanted);

  Sender& sender_;
  const Targets targets_;
  std::string request_;  // so far
  std::string answer_;   // what is not sent yet
};

}  // namespace storpool::iscsi
