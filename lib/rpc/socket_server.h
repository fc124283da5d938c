// gRPC at a unix socket that only this user may open, for services whose calls block: each runs on
// a thread of its own.
//
// Always holds: a call goes on when its caller has gone, and can ask whether it has.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"

namespace storpool::rpc {

class SocketCall {
 public:
  virtual ~SocketCall() = default;
  virtual const std::string& method() const = 0;  // "/PACKAGE.SERVICE/METHOD"
  virtual const std::string& request() const = 0;
  // The answer, or the next of a stream. False: the caller has gone.
  virtual bool Send(const std::string& bytes) = 0;
  virtual bool is_wanted() const = 0;
};

class SocketServer {
 public:
  // What it returns is the status of the call: code and text, no details.
  using Serve = std::function<absl::Status(SocketCall& call)>;

  // Makes the folder of `path`, and replaces a socket at which nobody listens.
  static absl::StatusOr<std::unique_ptr<SocketServer>> Start(const std::string& path, Serve serve);
  // Waits until `serve` has returned for each call.
  ~SocketServer();

 private:
  struct Parts;
  explicit SocketServer(std::unique_ptr<Parts> parts);

  const std::unique_ptr<Parts> parts_;
};

}  // namespace storpool::rpc
