#include "tests/sim/hostile_host.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "lib/base/crc32c.h"
#include "lib/model/cluster_level.h"
#include "lib/placement/locate.h"
#include "lib/sim/restrictions.h"

namespace storpool::sim {
namespace {

constexpr uint32_t kHostileChains = 64;

wire::Grant FrameOf(const Grants::Grant& grant) {
  wire::Grant frame{
      {{{VolumeId(grant.volume()), ClientId(HostileHost::kClient), Generation(grant.generation())},
        LineageId(grant.lineage()),
        LayerId(grant.layer())},
       grant.writes(),
       TableId(static_cast<uint16_t>(grant.table())),
       grant.first_chains()}};
  std::ranges::copy(grant.seal(), frame.seal.begin());
  return frame;
}

}  // namespace

HostileHost::HostileHost(bool is_restricted)
    : cluster_({.seed = 1,
                .replication = 2,
                .level = model::kClusterLevelMax,
                .more_clients = {[](const std::string&) { return nullptr; }},
                .chains = kHostileChains,
                .keyrings = true,
                .seams = MakeSeams(),
                .clients_have_own_hosts = true}) {
  EXPECT_EQ(cluster_.SetUp(), absl::OkStatus());
  if (is_restricted) {
    EXPECT_EQ(Restrict(cluster_, client()), absl::OkStatus());
  }
  MakeVolumes();
  cluster_.load().Run(true);
  Wait(Duration::Seconds(5));
  reactor_ = cluster_.world().MakeReactor();
  network_ = cluster_.site().network.Attach(*reactor_, client().host());
  local_ = std::make_unique<link::Local>(
      link::Local{*reactor_, pool_, entropy_, {}, {}, cluster_.site().KeyringOf(client().host())});
  local_->self.cluster = cluster_.site().cluster;
  local_->self.is_client = true;
  local_->self.client = ClientId(kClient);
  local_->self.node = NodeId(2);  // a second reactor of that client
}

Seams HostileHost::MakeSeams() {
  Seams seams;
  seams.to_metadata = [this](const std::string& host, ToMetadata& message) {
    if (host == "client11" && forged_ && message.has_heartbeat() && ++heartbeats_ % 2 == 0) {
      message = *forged_;
    }
    if (change_sent) change_sent(host, message);
  };
  seams.from_metadata = [this](const std::string& host, FromMetadata& message) {
    if (change_received) change_received(host, message);
    if (host != "client11") return;
    heard.push_back(message);
    for (const Grants::Grant& grant : message.grants().grants()) grants.push_back(FrameOf(grant));
  };
  return seams;
}

void HostileHost::MakeVolumes() {
  for (const std::string name : {"own", "shared", "cold"}) {
    VolumeCreateRequest create;
    create.set_name(name);
    create.set_template_name(name == "cold" ? "u" : "t");
    create.set_size_bytes(kChunkBytes);
    EXPECT_EQ(RunCommand(cluster_, create), absl::OkStatus());
  }
  EXPECT_EQ(CreateSnapshot(cluster_, "own", "own-old"), absl::OkStatus());
  for (const std::string name : {"own", "shared"}) {
    AttachRequest attach;
    attach.set_volume(name);
    attach.set_client(kClient);
    attach.set_rights(name == "own" ? READ_WRITE : READ_ONLY);
    EXPECT_EQ(RunCommand(cluster_, attach), absl::OkStatus());
  }
}

void HostileHost::Wait(Duration time) {
  cluster_.Await(time, [] { return false; });
}

bool HostileHost::Happens(const std::function<bool()>& holds) {
  return cluster_.Await(Duration::Seconds(30),
                        [&] { return cluster_.metadata().running() && holds(); });
}

const ChainConfig& HostileHost::ConfigOf(ChainId chain) {
  return state().chains().at(chain.raw()).config().named();
}

template <class Request>
Request HostileHost::RequestFor(const std::string& volume, const std::string& session_of) {
  const Volume target = state().FindVolume(volume).value();
  const Line& line = *state().FindLine(target.lineage());
  const uint64_t attached = state().FindVolume(session_of)->id();
  const auto own = state().attachments().lower_bound({attached, 0});
  Request request;
  request.session = {VolumeId(attached), ClientId(static_cast<uint16_t>(own->first.second)),
                     Generation(own->second.attachment().generation())};
  request.lineage = LineageId(target.lineage());
  request.layer = LayerId(target.layer());
  request.line_version = LineVersion(line.version());
  request.chain = ChainId(TableId(static_cast<uint16_t>(line.table())),
                          placement::Locate(request.lineage, ChunkIndex(), kHostileChains));
  request.epoch = Epoch(ConfigOf(request.chain).epoch());
  request.number = ++number_;
  return request;
}

wire::ReadRequest HostileHost::Read(const std::string& volume, const std::string& session_of) {
  auto read = RequestFor<wire::ReadRequest>(volume, session_of);
  read.blocks = {0, 1};
  return read;
}

wire::WriteRequest HostileHost::Write(const std::string& volume, const std::string& session_of) {
  auto write = RequestFor<wire::WriteRequest>(volume, session_of);
  write.layer = LayerId(state().NewestLayer(write.lineage.value()));
  write.sectors = kSectorsPerBlock;
  write.payload = pool_.Allocate(kBlockBytes);
  std::ranges::fill(write.payload.span(), 0x66);
  write.checksums = Checksums(1, pool_);
  write.checksums.span()[0] = Crc32c(write.payload.data(), kBlockBytes);
  return write;
}

void HostileHost::Redirect(wire::WriteRequest& write, ChainId chain) {
  write.chain = chain;
  write.epoch = Epoch(ConfigOf(chain).epoch());
}

bool HostileHost::IsServed(const wire::ReadRequest& read) {
  SendToNode(ConfigOf(read.chain).members().rbegin()->disk() / 100, read);
  return is_served_;
}

bool HostileHost::IsServed(const wire::WriteRequest& write) {
  SendToNode(ConfigOf(write.chain).members(0).disk() / 100, write);
  return is_served_;
}

void HostileHost::SendToNode(uint32_t node, const wire::Message& message) {
  is_served_ = false;
  connection_ = std::make_unique<link::Connection>(
      *local_, *network_, state().FindNode(node)->address(), static_cast<Handler&>(*this));
  Wait(Duration::Millis(100));
  for (const wire::Grant& grant : grants) connection_->Send(grant);
  for (int copy = 0; copy < 2 && !is_served_; ++copy) {  // The first makes the node fetch the line.
    std::visit([this](const auto& frame) { connection_->Send(frame); }, message);
    Wait(Duration::Seconds(1));
  }
}

void HostileHost::OnMessage(link::Connection&, wire::Message&& message) {
  const auto* read = std::get_if<wire::ReadAnswer>(&message);
  const auto* write = std::get_if<wire::WriteAnswer>(&message);
  if (read != nullptr) is_served_ = read->result == wire::Result::kOk;
  if (write != nullptr) is_served_ = write->result == wire::Result::kOk;
}

bool HostileHost::HasHeard(const std::function<bool(const FromMetadata&)>& is_it) const {
  return std::ranges::any_of(heard, is_it);
}

bool HostileHost::HasAlarm(const std::string& text) {
  return std::ranges::any_of(StatusOf(cluster_).alarms(), [&text](const RaisedAlarm& alarm) {
    return alarm.text().find(text) != std::string::npos;
  });
}

}  // namespace storpool::sim
