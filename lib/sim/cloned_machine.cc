#include "lib/sim/cloned_machine.h"

#include "lib/base/check.h"
#include "lib/model/cluster_level.h"

namespace storpool::sim {
namespace {

constexpr Duration kCloneDetectionTime = Duration::Seconds(60);
constexpr uint64_t kCloneUptimeMsMax = 12000;

}  // namespace

absl::Status ClonedMachine::Start(Duration time) {
  SimMetadata& metadata = cluster_.metadata();
  metadata::Command raise;
  raise.mutable_raise_cluster_level()->set_to(model::kHostsLevel);
  SP_RETURN_IF_ERROR(metadata.Do(raise).status());
  cluster_.Await(Duration::Seconds(1), [] { return false; });
  const auto daemons = static_cast<size_t>(cluster_.options().metadata_daemons);
  role_ = random_.OneIn(1, 2) ? Role::kNode : Role::kClient;
  if (daemons > 1 && random_.OneIn(2, 3)) role_ = Role::kMetadata;
  original_ = random_.Below(role_ == Role::kMetadata ? daemons : cluster_.nodes().size());
  Boot();
  if (random_.OneIn(1, 2)) {  // The clone and the original race to the new leader.
    metadata.Crash(/*power_lost=*/false);
    cluster_.Await(Duration::Seconds(1), [] { return false; });
    metadata.Start();
  }
  if (!cluster_.Await(kCloneDetectionTime, [this] { return IsDetected() || !verdict_.ok(); })) {
    return absl::DeadlineExceededError("6.18: the cloned machine was not detected");
  }
  boot_at_ = cluster_.world().now();
  end_ = boot_at_ + time;
  return verdict_;
}

void ClonedMachine::Look() {
  if (role_ == Role::kNone) return;
  if (IsAdmitted()) verdict_ = absl::DataLossError("6.18: a cloned machine has taken over");
  const Instant now = cluster_.world().now();
  if (now >= end_ || !verdict_.ok()) {
    PowerOff();
    role_ = Role::kNone;
  } else if (now >= boot_at_) {
    boot_at_ = now + Duration::Millis(static_cast<int64_t>(random_.Below(kCloneUptimeMsMax)));
    Boot();
  }
}

void ClonedMachine::Boot() {
  ++cluster_.site().work[Feature::kClonedMachine];
  PowerOff();
  if (role_ == Role::kNode) {
    node_ = cluster_.nodes()[original_]->Clone(random_);
    node_->Start();
  } else if (role_ == Role::kClient) {
    client_ = cluster_.client().Clone();
    client_->Start();
  } else {
    cluster_.metadata().StartClone(original_);
  }
}

void ClonedMachine::PowerOff() {
  node_.reset();
  client_.reset();
  cluster_.metadata().StopClone();
}

bool ClonedMachine::IsDetected() const {
  SimMetadata& metadata = cluster_.metadata();
  if (role_ == Role::kMetadata) return absl::IsFailedPrecondition(metadata.clone_status());
  return metadata.ready() && !metadata.leader().state().cluster().duplicates().empty();
}

bool ClonedMachine::IsAdmitted() const {
  SimMetadata& metadata = cluster_.metadata();
  if (role_ == Role::kMetadata) return absl::IsInternal(metadata.clone_status());
  if (!metadata.ready()) return false;
  const metadata::State& state = metadata.leader().state();
  if (role_ == Role::kClient) return state.FindClient(1)->name() == client_->host();
  return state.FindNode(node_->id().value())->address().starts_with(node_->host());
}

}  // namespace storpool::sim
