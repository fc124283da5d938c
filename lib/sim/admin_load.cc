#include "lib/sim/admin_load.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "lib/sim/admin_commands.h"

namespace storpool::sim {
namespace {

constexpr uint64_t kCommandPauseMillisMax = 4000;

// Counts the command if it has succeeded.
void CountAnswer(std::shared_ptr<ApiAnswer>& answer, uint64_t& count) {
  if (answer == nullptr || !answer->came) return;
  count += answer->status.ok();
  answer = nullptr;
}

}  // namespace

AdminLoad::AdminLoad(Cluster& cluster, Features features, uint64_t seed)
    : cluster_(cluster), features_(features), random_(seed ^ 0x61646d6e) {}

void AdminLoad::Look() {
  if (!runs_ || !cluster_.metadata().ready()) return;
  Count();
  const Instant now = cluster_.world().now();
  if (cluster_.commands_paused()) return;
  CheckProtection();
  if (now < next_) return;
  next_ = now + Duration::Millis(static_cast<int64_t>(random_.Below(kCommandPauseMillisMax)));
  if (features_.Has(Feature::kResizes) && random_.OneIn(1, 2)) Resize();
  if (features_.Has(Feature::kDrains) && random_.OneIn(1, 2)) Drain();
  if (features_.Has(Feature::kLostReplies)) Resend();
  if (features_.Has(Feature::kProtection) && random_.OneIn(1, 2)) Protect();
  const bool is_raised = cluster_.site().work[Feature::kUpgrade] > 0;
  if (features_.Has(Feature::kUpgrade) && !is_raised && random_.OneIn(1, 3)) {
    cluster_.site().log.Add("operator", "raises the feature level");
    raise_ = AskApi(cluster_.metadata(), cluster_.events(), ClusterLevelRaiseRequest());
  }
}

void AdminLoad::Count() {
  Work& work = cluster_.site().work;
  CountAnswer(resize_, work[Feature::kResizes]);
  CountAnswer(raise_, work[Feature::kUpgrade]);
  if (protect_ != nullptr && protect_->came && protect_->status.ok()) key_confirmed_ = key_asked_;
  CountAnswer(protect_, work[Feature::kProtection]);
  const Disk* disk = features_.Has(Feature::kDrains) ? Draining() : nullptr;
  if (disk == nullptr || disk->id() == emptied_ || !IsEmpty(disk->id())) return;
  emptied_ = disk->id();
  ++work[Feature::kDrains];
}

void AdminLoad::Resize() {
  VolumeUpdateRequest request;
  request.set_name(random_.Below(cluster_.loads().size()) == 0 ? "v" : "w");
  request.set_size_add_bytes((1 + random_.Below(16)) << 20);
  cluster_.site().log.Add("operator", "grows " + request.name());
  resize_ = AskApi(cluster_.metadata(), cluster_.events(), request);
}

// Creates a placement group, which fails if it is done twice. The first reply counts as lost.
void AdminLoad::Resend() {
  SimMetadata& metadata = cluster_.metadata();
  PlacementGroupUpdateRequest request;
  request.set_name(absl::StrCat("resent-", resent_number_));
  request.set_only_create(true);
  const bool has_answer = resent_ != nullptr && resent_->came;
  if (has_answer && absl::IsAlreadyExists(resent_->status)) {
    verdict_ = absl::InternalError("a resent change was made twice: " + request.name());
  }
  if (has_answer && resent_->status.ok() && std::exchange(has_reply_, true)) {
    ++cluster_.site().work[Feature::kLostReplies];
    has_reply_ = false;
    request.set_name(absl::StrCat("resent-", ++resent_number_));
  }
  cluster_.site().log.Add("operator", "creates " + request.name());
  resent_ = AskApi(metadata, cluster_.events(), request, /*request_id=*/request.name());
}

void AdminLoad::Protect() {
  if (protect_ != nullptr && !protect_->IsLost(cluster_.metadata())) return;
  key_asked_ = absl::StrFormat("%032d", ++cluster_.events());
  DiskProtectRequest request;
  request.set_encrypted(true);
  request.set_recovery_key(key_asked_);
  cluster_.site().log.Add("operator", "sets the recovery key " + key_asked_);
  protect_ = AskApi(cluster_.metadata(), cluster_.events(), request);
}

// No crash or rollback of metadata brings back a key that was replaced.
void AdminLoad::CheckProtection() {
  const DiskProtection& has =
      cluster_.metadata().leader().state().cluster().security().order().disks();
  if (has.recovery_key() >= key_confirmed_ || !verdict_.ok()) return;
  verdict_ = absl::DataLossError(absl::StrCat("6.16: the recovery key is '", has.recovery_key(),
                                              "' instead of ", key_confirmed_));
}

// One disk at a time. A drain usually runs to its end, and is sometimes taken back before.
void AdminLoad::Drain() {
  const Disk* draining = Draining();
  if (draining != nullptr && !IsEmpty(draining->id()) && random_.OneIn(3, 4)) return;
  const auto& disks = cluster_.metadata().leader().state().disks();
  const auto any = std::next(disks.begin(), static_cast<int>(random_.Below(disks.size())));
  DiskUpdateRequest request;
  request.set_disk(draining != nullptr ? draining->id() : any->second.disk().id());
  request.set_soft_eject(draining != nullptr ? Disk::SOFT_EJECT_OFF : Disk::SOFT_EJECT_ON);
  cluster_.site().log.Add("operator", "asks for " + request.ShortDebugString());
  AskApi(cluster_.metadata(), cluster_.events(), request);
}

const Disk* AdminLoad::Draining() const {
  for (const auto& [id, record] : cluster_.metadata().leader().state().disks()) {
    if (record.disk().soft_eject() == Disk::SOFT_EJECT_ON) return &record.disk();
  }
  return nullptr;
}

bool AdminLoad::IsEmpty(uint32_t disk) const {
  return std::ranges::none_of(cluster_.metadata().leader().state().chains(), [&](const auto& one) {
    return std::ranges::count(one.second.config().named().members(), disk, &ChainMember::disk) > 0;
  });
}

bool AdminLoad::IsRelocating() const {
  const metadata::State& state = cluster_.metadata().leader().state();
  return !state.formers().empty() || std::ranges::any_of(state.chains(), [](const auto& one) {
    const ChainConfig& named = one.second.config().named();
    return !named.opened() ||
           !std::ranges::equal(named.members(), one.second.desired(), {}, &ChainMember::disk);
  });
}

absl::Status AdminLoad::Finish() {
  runs_ = false;
  if (!verdict_.ok() || !features_.Has(Feature::kDrains)) return verdict_;
  // The relocator starts a while after the last command, and moves a few chains at a time.
  constexpr Duration kRelocatorRest = Duration::Seconds(5);
  Instant busy_at = cluster_.world().now();
  return AwaitThat(cluster_, "the relocator has finished", [&] {
    // With a slow log, a second drain may have begun, and then the chains may have no other place.
    const auto drains =
        std::ranges::count(cluster_.metadata().leader().state().disks(), Disk::SOFT_EJECT_ON,
                           [](const auto& one) { return one.second.disk().soft_eject(); });
    if (IsRelocating() || (drains == 1 && !IsEmpty(Draining()->id()))) {
      busy_at = cluster_.world().now();
    }
    return cluster_.world().now() - busy_at > kRelocatorRest;
  });
}

}  // namespace storpool::sim
