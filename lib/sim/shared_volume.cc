#include "lib/sim/shared_volume.h"

#include <algorithm>
#include <cstring>
#include <deque>
#include <optional>

#include "absl/strings/str_cat.h"
#include "lib/sim/admin_commands.h"

namespace storpool::sim {
namespace {

constexpr char kSharedName[] = "s";
constexpr uint64_t kSharedChunks = 3;
constexpr uint64_t kSharedPauseMillisMax = 60, kSharedCommandMillisMax = 3000;
constexpr Duration kSharedStuckTime = Duration::Millis(20);

}  // namespace

class SharedVolume::User final : public ClientUser {
 public:
  User(SharedVolume& owner, size_t index) : owner_(owner), index_(index) {}

  uint32_t client() const { return kFirstClient + static_cast<uint32_t>(index_); }
  std::optional<SessionKey> session() const {
    if (volume_ == nullptr) return std::nullopt;
    return key();
  }
  uint64_t completed() const { return completed_; }

  void OnVolume(client::Volume& volume, env::Reactor& reactor) override {
    volume_ = &volume;
    reactor_ = &reactor;
    is_detaching_ = has_read_outdated_ = false;
    own_ = {};
    owner_.NoteFences();
    const std::optional<SessionKey> other = owner_.users_[1 - index_]->session();
    if (other && volume.other_writers().empty() && owner_.fenced_.contains(*other)) {
      owner_.successors_.insert({*other, key()});
    }
    // A session that only reads is the last to learn of its fence.
    for (const bool writes : {!owner_.random_.OneIn(1, 3), false, false, false, false}) {
      lanes_.emplace_back(*this, reactor, writes).Pause();
    }
  }
  void OnDetach() override { is_detaching_ = true; }
  void OnVolumeGone() override {
    volume_ = nullptr;
    lanes_.clear();
  }

 private:
  // While it has the volume.
  SessionKey key() const { return {client(), volume_->session().generation.value()}; }

  // One request after the other.
  struct Lane final : block::BlockIo {
    Lane(User& owner, env::Reactor& reactor, bool is_writer)
        : user(owner), writes(is_writer), pause(reactor, [this] { user.Begin(*this); }) {}
    void OnDone(const absl::Status& status) override {
      if (status.ok()) user.End(*this);
      Pause();
    }
    void Pause() {
      const uint64_t millis = 1 + user.owner_.random_.Below(kSharedPauseMillisMax);
      pause.StartIn(Duration::Millis(static_cast<int64_t>(millis)) * (writes ? 4 : 1));
    }

    User& user;
    const bool writes;
    env::Timer pause;
    Instant began;
    size_t block = 0;
    uint64_t value = 0;      // that is written, or the least that may be read
    uint64_t own_value = 0;  // the least that a fenced session may read
    std::array<uint8_t, kBlockBytes> memory = {};
  };

  void Begin(Lane& lane) {
    if (is_detaching_ || !owner_.runs_) return lane.Pause();
    lane.block = owner_.random_.Below(kBlocks);
    if (lane.writes) lane.block = lane.block / 2 * 2 + index_;
    // A read behind a write that is stuck would be stuck too, and soon no lane would be left.
    const bool is_behind_write =
        &lane != &lanes_[0] && lanes_[0].block == lane.block && !lanes_[0].pause.active();
    if (is_behind_write && lanes_[0].began + kSharedStuckTime < reactor_->Now()) {
      return lane.Pause();
    }
    lane.began = reactor_->Now();
    Block& block = owner_.blocks_[lane.block];
    lane.op = lane.writes ? block::BlockOp::kWrite : block::BlockOp::kRead;
    lane.offset_bytes = lane.block % kSharedChunks * kChunkBytes + lane.block * kBlockBytes;
    lane.size_bytes = kBlockBytes;
    lane.direct = true;
    lane.value = lane.writes ? block.writes.size() : block.newest;
    lane.own_value = own_[lane.block];
    if (lane.writes) {
      block.writes.push_back({key(), has_read_outdated_});
      std::memcpy(lane.memory.data(), &lane.value, sizeof lane.value);
      lane.payload = volume_->pool().Copy(lane.memory);
    } else {
      lane.target = lane.memory;
    }
    volume_->Start(&lane);
  }

  void End(const Lane& lane) {
    ++completed_;
    uint64_t value = 0;
    std::memcpy(&value, lane.memory.data(), sizeof value);
    if (lane.writes) {
      own_[lane.block] = value;
    } else if (!MayRead(lane, value)) {
      return owner_.Fail(absl::StrCat("client ", client(), " has read ", value, " in block ",
                                      lane.block, " after ", lane.value));
    }
    owner_.OnTookEffect(lane.block, value);
  }

  bool MayRead(const Lane& lane, uint64_t value) {
    const std::vector<Write>& writes = owner_.blocks_[lane.block].writes;
    if (value >= writes.size() || value < lane.own_value) return false;
    if (owner_.successors_.contains({key(), writes[value].session})) return false;
    if (value >= lane.value) return true;
    owner_.NoteFences();
    has_read_outdated_ = true;
    return owner_.fenced_.contains(key());
  }

  SharedVolume& owner_;
  const size_t index_;
  client::Volume* volume_ = nullptr;
  env::Reactor* reactor_ = nullptr;
  std::deque<Lane> lanes_;  // only the first one may write
  bool is_detaching_ = false;
  bool has_read_outdated_ = false;
  std::array<uint64_t, kBlocks> own_ = {};  // acknowledged to this session
  uint64_t completed_ = 0;
};

SharedVolume::SharedVolume(uint64_t seed) : random_(seed ^ 0x73686172) {
  for (size_t i = 0; i < users_.size(); ++i) users_[i] = std::make_unique<User>(*this, i);
}

SharedVolume::~SharedVolume() = default;

std::vector<SimClient::UserOf> SharedVolume::Users() {
  std::vector<SimClient::UserOf> all;
  all.reserve(users_.size());
  for (const auto& user : users_)
    all.emplace_back([&user](const std::string&) { return user.get(); });
  return all;
}

absl::Status SharedVolume::Start(Cluster& cluster) {
  cluster_ = &cluster;
  runs_ = true;
  VolumeCreateRequest create;
  create.set_name(kSharedName);
  create.set_template_name("t");
  create.set_size_bytes(kSharedChunks * kChunkBytes);
  return RunCommand(cluster, create);
}

void SharedVolume::Fail(const std::string& what) {
  if (verdict_.ok()) verdict_ = absl::DataLossError("5.13: " + what);
}

void SharedVolume::OnTookEffect(size_t block, uint64_t value) {
  blocks_[block].newest = std::max(blocks_[block].newest, value);
  if (blocks_[block].writes[value].follows_outdated_read) {
    Fail(absl::StrCat("write ", value, " of block ", block, " followed an outdated read"));
  }
}

void SharedVolume::NoteFences() {
  if (!cluster_->metadata().ready()) return;
  const metadata::State& state = cluster_->metadata().leader().state();
  const absl::StatusOr<Volume> volume = state.FindVolume(kSharedName);
  for (const auto& user : users_) {
    const std::optional<SessionKey> session = user->session();
    if (!session || !volume.ok()) continue;
    const auto known = state.attachments().find({volume->id(), user->client()});
    if (known == state.attachments().end() ||
        known->second.attachment().generation() > session->second) {
      fenced_.insert(*session);
    }
  }
}

void SharedVolume::Look(bool moves) {
  if (!runs_ || !cluster_->metadata().ready()) return;
  NoteFences();
  const Instant now = cluster_->world().now();
  if (now < next_command_) return;
  next_command_ =
      now + Duration::Millis(static_cast<int64_t>(random_.Below(kSharedCommandMillisMax)));
  Operate(moves);
}

// Refusals are expected, and ignored.
void SharedVolume::Operate(bool moves) {
  size_t index = random_.Below(users_.size());
  uint64_t dice = random_.Below(moves ? 11 : 10);
  // Most can go wrong when the volume is given to the other client while its holder is silent.
  for (size_t holder = 0; holder < users_.size(); ++holder) {
    const metadata::PeerFacts facts =
        cluster_->metadata().leader().live().client(users_[holder]->client());
    if (!users_[holder]->session() ||
        cluster_->world().now() - facts.last_heard < Duration::Seconds(1))
      continue;
    index = 1 - holder;
    dice = random_.OneIn(1, 2) ? 1 : 8;
  }
  const uint32_t client = users_[index]->client();
  metadata::Command command;
  if (dice < 4) {
    command.mutable_attach()->set_volume(kSharedName);
    command.mutable_attach()->set_client(client);
    command.mutable_attach()->set_write_lock(dice % 2 == 0);
  } else if (dice < 8) {
    command.mutable_detach()->set_volume(kSharedName);
    command.mutable_detach()->set_client(client);
    command.mutable_detach()->set_force(dice < 6);
  } else if (dice < 10) {
    ReassignRequest::One& move = *command.mutable_reassign()->add_entries();
    move.set_volume(kSharedName);
    move.set_detach_all(true);
    move.set_force(true);
    move.add_rw(client);
  } else {
    VolumeUpdateRequest request;
    request.set_name(kSharedName);
    request.set_template_name(random_.OneIn(1, 2) ? "t" : "u");
    AskApi(cluster_->metadata(), cluster_->events(), request);
    return;
  }
  cluster_->site().log.Add("operator", "asks for " + command.ShortDebugString());
  cluster_->metadata().leader().Propose(command, [](const auto&) {});
  cluster_->site().work[Feature::kSecondWriters] += users_[0]->session() && users_[1]->session();
}

absl::Status SharedVolume::Finish() {
  next_command_ = Instant::Max();
  metadata::Command detach, attach;
  detach.mutable_detach()->set_volume(kSharedName);
  detach.mutable_detach()->set_all(true);
  detach.mutable_detach()->set_force(true);
  attach.mutable_attach()->set_volume(kSharedName);
  const auto run = [this](const metadata::Command& command) {
    return AwaitThat(*cluster_, command.ShortDebugString(),
                     [&] { return cluster_->metadata().Do(command).ok(); });
  };
  SP_RETURN_IF_ERROR(run(detach));
  for (const auto& user : users_) {
    attach.mutable_attach()->set_client(user->client());
    SP_RETURN_IF_ERROR(run(attach));
    const uint64_t enough = user->completed() + 30;
    SP_RETURN_IF_ERROR(AwaitThat(*cluster_, "requests for the shared volume end",
                                 [&] { return user->completed() >= enough; }));
  }
  runs_ = false;
  return verdict_;
}

}  // namespace storpool::sim
