// The admin commands that the page sends: POST /api/METHOD, with the request and the answer as JSON
// in the field names of the proto files. Pure; reads what anybody with a token may send.
//
// Invariant: only the methods that the page uses are served. Each runs as the caller, so roles,
// projects and the audit log apply as they do over gRPC.
#pragma once

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "lib/http/call.h"

namespace storpool::dashboard {

struct GatewayCall {
  http::Run run;
  bool is_change = false;
};

absl::StatusOr<GatewayCall> ReadGatewayCall(std::string_view method, const std::string& body);

// Unlike protobuf's own JSON, it has all integers as numbers, and bytes as text. An optional field
// that is not set is null. Such a message has its defaults, and "absent": true.
json::Json JsonOfMessage(const google::protobuf::Message& message);

}  // namespace storpool::dashboard
