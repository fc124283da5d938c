#include "lib/client/reactor_group.h"

#include <algorithm>
#include <utility>

namespace storpool::client {

// The link of one Client. The first shares the group's reactor and is called directly.
class ReactorGroup::Member final : public control::MetadataLink {
 public:
  Member(ReactorGroup& group, size_t index, env::Reactor& reactor)
      : group_(group), index_(index), reactor_(reactor) {}

  void Start(Handler* handler) override {
    handler_ = handler;
    if (index_ == 0) group_.metadata_.Start(&group_);
  }

  void Send(const ToMetadata& message) override {
    if (index_ == 0) return group_.OnMemberMessage(0, message);
    group_.members_.front()->reactor_.Post([this, registration = registration_, message] {
      if (registration == group_.registration_) group_.OnMemberMessage(index_, message);
    });
  }

  // On the group's reactor.
  void Deliver(absl::AnyInvocable<void(Handler&)> call) {
    if (index_ == 0) return call(*handler_);
    reactor_.Post([this, registration = group_.registration_, call = std::move(call)]() mutable {
      registration_ = registration;
      call(*handler_);
    });
  }
  void DeliverMessage(FromMetadata message) {
    Deliver([message = std::move(message)](Handler& client) { client.OnLinkMessage(message); });
  }

 private:
  ReactorGroup& group_;
  const size_t index_;
  env::Reactor& reactor_;
  // On `reactor_`.
  Handler* handler_ = nullptr;
  uint64_t registration_ = 0;
};

ReactorGroup::ReactorGroup(const std::vector<env::Reactor*>& reactors,
                           control::MetadataLink& metadata, Incarnation process)
    : metadata_(metadata),
      process_(process),
      assignment_(reactors.size()),
      heartbeats_(reactors.size()) {
  for (env::Reactor* reactor : reactors) {
    members_.push_back(std::make_unique<Member>(*this, members_.size(), *reactor));
  }
}

ReactorGroup::~ReactorGroup() = default;

ClientOptions ReactorGroup::OptionsOf(size_t reactor, ClientOptions options) const {
  options.group = GroupPlace{static_cast<uint8_t>(reactor), process_};
  return options;
}

control::MetadataLink& ReactorGroup::LinkOf(size_t reactor) const { return *members_[reactor]; }

void ReactorGroup::OnLinkUp() {
  ResetRegistration();
  for (const auto& member : members_) member->Deliver([](auto& client) { client.OnLinkUp(); });
}

void ReactorGroup::OnLinkDown(const absl::Status& reason) {
  ResetRegistration();
  for (const auto& member : members_) {
    member->Deliver([reason](auto& client) { client.OnLinkDown(reason); });
  }
}

void ReactorGroup::OnLinkMessage(const FromMetadata& message) {
  switch (message.message_case()) {
    case FromMetadata::kRegistered:
    case FromMetadata::kRefused:
      ResetRegistration();
      // Like the Clients, the group ignores a former leader.
      registered_ = message.has_registered() && message.registered().term() >= term_;
      term_ = std::max(term_, message.registered().term());
      if (registered_) assignment_.set_level(message.registered().cluster_level());
      return Broadcast(message);
    case FromMetadata::kSections:
      return OnSections(message);
    // A hold may arrive before its attachment, so every Client gets all of it. A Client that finds
    // only a part of the group waits for metadata's release, as if others had the rest (9.3).
    case FromMetadata::kSnapshotHold:
    case FromMetadata::kSnapshotRelease:
    case FromMetadata::kSnapshotOver:
    case FromMetadata::kOpened:
    case FromMetadata::kEndConnections:
    case FromMetadata::kReadMap:
    case FromMetadata::kWriterLease:
    case FromMetadata::kGrants:
      return Broadcast(message);
    default:  // Fills, iSCSI and whatever else concerns the process as a whole.
      return members_.front()->DeliverMessage(message);
  }
}

void ReactorGroup::Broadcast(const FromMetadata& message) {
  for (const auto& member : members_) member->DeliverMessage(message);
}

void ReactorGroup::OnSections(const FromMetadata& message) {
  if (!registered_) return;
  assignment_.Apply(message.sections());
  // The first Client comes last, because its owner may post to the others.
  for (size_t reactor = members_.size(); reactor-- > 0;) {
    FromMetadata own = message;
    assignment_.Filter(reactor, *own.mutable_sections());
    members_[reactor]->DeliverMessage(std::move(own));
  }
}

void ReactorGroup::OnMemberMessage(size_t reactor, const ToMetadata& message) {
  if (message.has_register_()) return OnRegister(reactor, message);
  if (!message.has_heartbeat()) return metadata_.Send(message);
  std::optional<Heartbeat> merged = heartbeats_.Add(reactor, message.heartbeat());
  if (!merged) return;
  ToMetadata whole;
  *whole.mutable_heartbeat() = *std::move(merged);
  metadata_.Send(whole);
}

// Waits for all Clients, so that metadata knows of a stalled request from the start.
void ReactorGroup::OnRegister(size_t reactor, const ToMetadata& message) {
  hellos_[reactor] = message.register_();
  if (hellos_.size() < members_.size()) return;
  ToMetadata merged;
  Register& all = *merged.mutable_register_();
  all = hellos_[0];
  for (const auto& [index, hello] : hellos_) {
    KeepOldestRequest(hello.client(), *all.mutable_client());
  }
  hellos_.clear();
  metadata_.Send(merged);
}

void ReactorGroup::ResetRegistration() {
  ++registration_;
  registered_ = false;
  hellos_.clear();
}

}  // namespace storpool::client
