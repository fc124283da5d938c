// Requests that may be said again (lib/metadata/state/requests.h).
#pragma once

#include <string>

namespace google::protobuf {
class Message;
}  // namespace google::protobuf

namespace storpool::metadata {
class Command;
}  // namespace storpool::metadata

namespace storpool::api {

// Records the request's ID, if it has one, in the command, which is then applied once.
void NameRequest(const std::string& id, const google::protobuf::Message& request,
                 metadata::Command& command);

}  // namespace storpool::api
