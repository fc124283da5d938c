// The keys of a restricted host: its host key, which metadata sends at each registration, and the
// CAs by which it verifies metadata (docs/internals/restricted-hosts.md).
//
// Invariants: the host key is never stored. A secret is reported as accepted only once its CA is in
// the state directory, so a rotation never retires the only CA that a restart would trust. Any
// thread.
#pragma once

#include <memory>
#include <string>

#include "lib/env/log_sink.h"
#include "lib/rpc/key.h"
#include "lib/server/config/cluster_file.h"
#include "lib/server/listeners/host_keyring.h"
#include "storpool/v1/control.pb.h"

namespace storpool::server {

class RestrictedKeyring final : public OrderedKeyring {
 public:
  // `log`: as in HostKeyring::Options.
  RestrictedKeyring(const embed::ClusterFile& file, const std::string& state_folder,
                    WireMode wire_min = WireMode::kOff, env::LogSink* log = nullptr);

  ClusterKeys keys() const override;
  void Follow(const SecurityOrder& order) override;
  void Follow(const HostKey& key);
  SecurityReport Report() const override;
  // For connections to metadata. It follows rotations, also after this is destroyed.
  rpc::Key KeyForMetadata() const;

 private:
  struct State;
  const std::shared_ptr<State> state_;  // shared with work in the background
};

}  // namespace storpool::server
