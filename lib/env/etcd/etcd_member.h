// The members of an etcd cluster: a channel of gRPC to each, and errors that name them.
#pragma once

#include <grpcpp/channel.h>
#include <grpcpp/support/status.h>

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "lib/env/etcd/etcd_options.h"

namespace storpool::env {

struct EtcdMember {
  std::string address;
  std::string authority_path;  // as in EtcdOptions
  std::string certificate_path;
  std::shared_ptr<grpc::Channel> channel;  // connects by itself, when first used and after a loss

  // What a call came to, in one sentence that names the member.
  absl::Status Error(const grpc::Status& status) const;

 private:
  std::string WhyNoConnection(absl::string_view said) const;
};

// In the order of the endpoints. Fails only over files that cannot be used.
absl::StatusOr<std::vector<EtcdMember>> MembersOf(const EtcdOptions& options);

}  // namespace storpool::env
