#include "lib/node/reactor_group.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/reactor_address.h"

namespace storpool::node {
namespace {

// While one reactor hangs, the reports of the others queue up. They stop after so many heartbeats.
constexpr uint32_t kUnsentHeartbeatsMax = 64;

}  // namespace

// The group as one Node sees it. All but Post runs on that node's reactor.
class ReactorGroup::Member final : public control::MetadataLink, public Siblings {
 public:
  Member(ReactorGroup& group, env::Reactor& reactor, uint32_t index)
      : group_(group), reactor_(reactor), index_(index) {}

  env::Reactor& reactor() { return reactor_; }
  void Attach(Node& node, env::LogSink& log) {
    node_ = &node;
    log_ = &log;
  }
  void Post(absl::AnyInvocable<void(Member&)> call) {
    reactor_.Post([this, call = std::move(call)]() mutable { call(*this); });
  }

  void StartNode(Done done) {
    node_->Start([this, done = std::move(done)](const absl::Status& status) mutable {
      has_failed_ = !status.ok();
      done(status);
    });
  }
  void StopNode(Done done) {
    if (has_failed_) return done(absl::OkStatus());
    node_->Stop(std::move(done));
  }
  void StartInGroup() {
    StartNode([this](const absl::Status& status) {
      UpdateStartup([status](Startup& startup) { startup.result = status; });
    });
  }
  void StopInGroup() {
    StopNode([this](const absl::Status& status) {
      PostToGroup([this, status] { group_.OnStopped(status); });
    });
  }

  Handler& handler() { return *handler_; }
  void OnLinkUp(uint64_t life) {
    link_life_ = life;
    round_ = {};
    unsent_heartbeats_ = 0;
    is_suspended_ = false;
    handler_->OnLinkUp();
  }
  void OnRoundSent() {
    unsent_heartbeats_ = 0;
    if (std::exchange(is_suspended_, false)) node_->SendRegister();
  }
  void CatchUp(ReportRound round) {
    if (round_.registrations < round.registrations) return node_->SendRegister();
    if (round_ < round) node_->SendHeartbeat();
  }

  // MetadataLink
  void Start(Handler* handler) override {
    handler_ = handler;
    UpdateStartup([](Startup& startup) { startup.is_listening = true; });
  }
  void Send(const ToMetadata& message) override {
    round_.Count(message);
    if (message.has_heartbeat() && ++unsent_heartbeats_ == kUnsentHeartbeatsMax)
      Post(&Member::Suspend);
    PostToGroup([this, life = link_life_, copy = message]() mutable {
      if (group_.merger_ && life == group_.link_life_) group_.merger_->Add(index_, std::move(copy));
    });
  }

  // Siblings
  uint32_t own_index() const override { return index_; }
  void Claim(DiskId disk, const std::string& drive, Done done) override {
    PostToGroup([this, disk, drive, done = std::move(done)]() mutable {
      reactor_.Post([status = group_.Claim(disk, {index_, drive}),
                     answer = std::move(done)]() mutable { answer(status); });
    });
  }
  void Release(const std::string& drive) override {
    PostToGroup([this, drive] {
      std::erase_if(group_.holders_, [&](const auto& held) { return held.second.drive == drive; });
    });
  }
  void OnNoDisk(const absl::Status& why) override {
    UpdateStartup([why](Startup& startup) { startup.no_disk = why; });
  }

 private:
  // Registering again recovers whatever the node misses meanwhile.
  void Suspend() {
    if (unsent_heartbeats_ < kUnsentHeartbeatsMax) return;
    is_suspended_ = true;
    const absl::Status why = absl::DeadlineExceededError("another reactor of this node hangs");
    log_->Log(env::LogLevel::kError, "node",
              absl::StrCat("reactor ", index_, " stops reporting: ", why.message(),
                           "; check the kernel log, and restart the node if it lasts"));
    handler_->OnLinkDown(why);
  }
  void PostToGroup(absl::AnyInvocable<void()> call) {
    group_.first_reactor_.Post([this, call = std::move(call)]() mutable {
      if (!group_.is_closed_) call();
    });
  }
  void UpdateStartup(std::function<void(Startup&)> update) {
    PostToGroup([this, update = std::move(update)] {
      update(group_.startups_[index_]);
      group_.ContinueStart();
    });
  }

  ReactorGroup& group_;
  env::Reactor& reactor_;
  const uint32_t index_;
  Node* node_ = nullptr;
  env::LogSink* log_ = nullptr;
  Handler* handler_ = nullptr;
  bool has_failed_ = false;
  uint64_t link_life_ = 0;
  ReportRound round_;
  uint32_t unsent_heartbeats_ = 0;
  bool is_suspended_ = false;
};

ReactorGroup::ReactorGroup(const std::vector<env::Reactor*>& reactors,
                           control::MetadataLink& metadata, Assign assign)
    : first_reactor_(*reactors.front()),
      metadata_(metadata),
      assign_(std::move(assign)),
      startups_(reactors.size()) {
  SP_CHECK(reactors.size() <= kNodeReactorsMax);
  for (uint32_t i = 0; i < reactors.size(); ++i) {
    members_.push_back(std::make_unique<Member>(*this, *reactors[i], i));
  }
}

ReactorGroup::~ReactorGroup() = default;

std::unique_ptr<Node> ReactorGroup::MakeNode(size_t reactor, NodeOptions options,
                                             env::Network& network, env::Entropy& entropy,
                                             env::LogSink& log) {
  Member& member = *members_[reactor];
  const bool is_alone = members_.size() == 1;
  startups_[reactor].has_drives = !options.disks.empty();
  options.listen_address = ReactorAddress{options.listen_address, member.own_index()}.ToString();
  if (!is_alone) options.siblings = &member;
  if (reactor != 0) options.on_refused = nullptr;
  auto node = std::make_unique<Node>(std::move(options), member.reactor(), network, entropy, log,
                                     is_alone ? metadata_ : member);
  member.Attach(*node, log);
  return node;
}

void ReactorGroup::PostToAll(const std::function<void(Member&)>& call) {
  for (const auto& member : members_) member->Post(call);
}

void ReactorGroup::Start(Done done) {
  if (members_.size() == 1) return members_.front()->StartNode(std::move(done));
  on_started_ = std::move(done);
  PostToAll(&Member::StartInGroup);
}

absl::Status ReactorGroup::StartFailure() const {
  absl::Status failure = duplicate_;
  const auto may_serve = [](const Startup& one) { return one.has_drives && one.no_disk.ok(); };
  if (std::ranges::none_of(startups_, may_serve)) {
    for (const Startup& one : startups_) failure.Update(one.no_disk);
  }
  for (const Startup& one : startups_) failure.Update(one.result.value_or(absl::OkStatus()));
  return failure;
}

// Each reactor listens or fails within a second. A start that has failed by then stays unknown to
// metadata.
void ReactorGroup::ContinueStart() {
  const auto is_settled = [](const Startup& one) { return one.is_listening || one.result; };
  if (on_started_ == nullptr || !std::ranges::all_of(startups_, is_settled)) return;
  const absl::Status failure = StartFailure();
  if (failure.ok() && !std::exchange(is_link_started_, true)) metadata_.Start(this);
  const auto serves = [](const Startup& one) {
    return one.has_drives && one.result && one.no_disk.ok();
  };
  if (!failure.ok() || std::ranges::any_of(startups_, serves) ||
      std::ranges::none_of(startups_, &Startup::has_drives)) {
    std::exchange(on_started_, nullptr)(failure);
  }
}

void ReactorGroup::Stop(Done done) {
  if (members_.size() == 1) return members_.front()->StopNode(std::move(done));
  on_started_ = nullptr;
  on_stopped_ = std::move(done);
  PostToAll(&Member::StopInGroup);
}

void ReactorGroup::OnStopped(const absl::Status& status) {
  stop_status_.Update(status);
  if (++stopped_ == members_.size()) std::exchange(on_stopped_, nullptr)(stop_status_);
}

absl::Status ReactorGroup::Claim(DiskId disk, const Holder& holder) {
  const Holder& first = holders_.try_emplace(disk.value(), holder).first->second;
  if (first.drive == holder.drive) return absl::OkStatus();
  const std::string fact = absl::StrCat("it is disk ", disk.value(), ", and so is ", first.drive);
  if (!is_link_started_) {
    duplicate_.Update(absl::InvalidArgumentError(
        absl::StrCat("disk ", holder.drive, ": ", fact, ": one of them is a copy")));
  }
  return absl::AlreadyExistsError(
      absl::StrCat(fact, ": if it is a new disk, initialise it with another id; else 'disk ",
                   disk.value(), " remove' first"));
}

// Reactor 0 answers for disks that are not here.
size_t ReactorGroup::ReactorOf(uint32_t disk) const {
  const auto holder = holders_.find(disk);
  return holder == holders_.end() ? 0 : holder->second.reactor;
}

void ReactorGroup::OnLinkUp() {
  merger_.emplace(members_.size(), static_cast<Sink&>(*this));
  PostToAll([life = ++link_life_](Member& member) { member.OnLinkUp(life); });
}

void ReactorGroup::OnLinkDown(const absl::Status& reason) {
  merger_.reset();
  PostToAll([reason](Member& member) { member.handler().OnLinkDown(reason); });
}

void ReactorGroup::OnMerged(const ToMetadata& message) {
  metadata_.Send(message);
  if (message.has_heartbeat() || message.has_register_()) PostToAll(&Member::OnRoundSent);
}

void ReactorGroup::OnRoundBegun(ReportRound round) {
  PostToAll([round](Member& member) { member.CatchUp(round); });
}

// Each reactor picks what concerns its disks from all other messages.
void ReactorGroup::OnLinkMessage(const FromMetadata& message) {
  if (message.has_marks()) return SplitMarks(message);
  // A disk that has not opened has no holder, so all are asked to remove it.
  if (message.has_drive() && !message.drive().has_remove()) {
    const DriveOrder& order = message.drive();
    const uint32_t disk = std::max(order.locate(), order.locate_off());  // oneof
    return Deliver(order.has_add() ? assign_(order.add()) : ReactorOf(disk), message);
  }
  if (message.has_registered()) cluster_level_ = message.registered().cluster_level();
  for (const Section& section : message.sections().sections()) {
    if (section.has_disks()) cluster_level_ = section.disks().cluster_level();
  }
  PostToAll([shared = std::make_shared<const FromMetadata>(message)](Member& member) {
    member.handler().OnLinkMessage(*shared);
  });
}

void ReactorGroup::Deliver(size_t reactor, FromMetadata message) {
  members_[reactor]->Post(
      [message = std::move(message)](Member& member) { member.handler().OnLinkMessage(message); });
}

// A reactor refuses an order that names a tail of another.
void ReactorGroup::SplitMarks(const FromMetadata& message) {
  for (size_t reactor = 0; reactor < members_.size(); ++reactor) {
    FromMetadata part = message;
    part.mutable_marks()->clear_tails();
    for (const MarksOrder::Tail& tail : message.marks().tails()) {
      if (ReactorOf(tail.disk()) == reactor) *part.mutable_marks()->add_tails() = tail;
    }
    Deliver(reactor, std::move(part));
  }
}

}  // namespace storpool::node
