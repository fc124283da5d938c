// The control stream of a restricted host, as the rest of the leader sees it: every message passes
// here, in both directions (docs/internals/restricted-hosts.md).
//
// Invariants: the host registers only as its own client. A kind of message that has no class passes
// neither way. Grants precede the messages that make the host need them.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "lib/control/link.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/peers/grant_issuer.h"

namespace storpool::metadata {

enum class MessageClass {
  kPasses,
  kDropped,  // the software of every client sends it, or is sent it
  kMembersOnly,
};
std::optional<MessageClass> ClassOf(ToMetadata::MessageCase kind);
std::optional<MessageClass> ClassOf(FromMetadata::MessageCase kind);

class RestrictedLink final : public control::Peer {
 public:
  // `on_close` is called after the carrier is closed.
  RestrictedLink(const Context& context, control::Peer& carrier, std::function<void()> on_close)
      : context_(context),
        carrier_(carrier),
        digest_(carrier.host_token_digest()),
        on_close_(std::move(on_close)) {}

  // Why its token opens nothing now, if that is so.
  std::optional<Refused> Refusal() const;
  // Of a host without a Refusal: what the leader may hear of the message, perhaps nothing. An error
  // says what the host has done that its software never does.
  absl::StatusOr<ToMetadata> Screen(const ToMetadata& message);
  // Once the cluster's secrets have changed.
  void FollowKeys(const ClusterKeys& keys);
  const Host* host() const;  // nullptr: its token is not known

  void Send(const FromMetadata& message) override;
  void Close() override;
  std::string remote_host() const override { return carrier_.remote_host(); }
  std::string host_token_digest() const override { return digest_; }

 private:
  absl::Status ScreenRegister(Register& message) const;
  absl::Status ScreenSubscribe(const Subscribe& message) const;
  void ScreenHeartbeat(Heartbeat& message) const;

  const Context& context_;
  control::Peer& carrier_;
  const std::string digest_;
  const std::function<void()> on_close_;
  std::optional<GrantIssuer> issuer_;  // once it is registered
};

}  // namespace storpool::metadata
