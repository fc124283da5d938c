// A server with two targets in memory, "disk" and "second"; and initiators that say what a test
// tells them to.
#pragma once

#include <algorithm>
#include <deque>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "lib/base/check.h"
#include "lib/block/checked_device.h"
#include "lib/block/testing/delay_device.h"
#include "lib/block/testing/fault_device.h"
#include "lib/block/testing/memory_block_device.h"
#include "lib/env/memory/manual_reactor.h"
#include "lib/env/memory/memory_network.h"
#include "lib/frontends/iscsi/server.h"

namespace storpool::iscsi {

class TestTarget final : TargetDirectory, env::Entropy, env::LogSink {
 public:
  explicit TestTarget(std::vector<Account> accounts = {}) : accounts_(std::move(accounts)) {
    unit->identity().name.fill(1);
    second_unit->identity().name.fill(2);
    SP_CHECK(server.Listen(*network, {1, "target:3260"}).ok());
  }
  // Nothing may hang.
  ~TestTarget() override {
    delay.Release();
    bool stopped = false;
    server.Stop([&stopped] { stopped = true; });
    reactor.AdvanceBy(Duration::Seconds(2));
    SP_CHECK(stopped);
  }

  env::ManualReactor reactor;
  block::MemoryBlockDevice memory{reactor, {.size_bytes = 4 << 20, .compares = true}};
  block::MemoryBlockDevice second{reactor, {.size_bytes = 4 << 20}};
  absl::Status fault;  // of each request
  block::FaultDevice faulty{reactor, memory, [this](const block::BlockIo&) { return fault; }};
  block::DelayDevice delay{reactor, faulty, Duration(), Duration(), 1};
  bool can_keep = true;  // reservations: then a test says what became of them, by Unit::OnKept
  std::shared_ptr<scsi::Unit> unit = UnitOver(delay);
  std::shared_ptr<scsi::Unit> second_unit = UnitOver(second);
  env::MemoryNetwork hub;
  std::unique_ptr<env::Network> network = hub.Attach(reactor, "target");
  std::vector<ListedTarget> listed = {{"disk", {{1, "target:3260"}}}};
  std::string log;
  Server server{{reactor, memory.pool(), *this, *this, *this, *this}};

 private:
  std::shared_ptr<scsi::Unit> UnitOver(block::BlockDevice& device) {
    return std::make_shared<scsi::Unit>(std::make_shared<block::CheckedDevice>(device),
                                        scsi::Reservations(),
                                        [this](const scsi::Reservations&) { return can_keep; });
  }
  absl::StatusOr<std::vector<Account>> AccountsOf(const Visitor& visitor) override {
    if (visitor.initiator == "stranger") return absl::PermissionDeniedError("it is not known");
    return accounts_;
  }
  absl::StatusOr<Target> FindTarget(const Visitor&, const std::string& name) override {
    if (name == "disk" || name == "second") return Target{name == "disk" ? unit : second_unit};
    if (name == "away") return Target{nullptr, "elsewhere:3260"};
    return name == "later" ? absl::UnavailableError("not yet") : absl::NotFoundError("none");
  }
  std::vector<ListedTarget> ListTargets(const Visitor&) override { return listed; }
  void Fill(std::span<uint8_t> bytes) override { std::ranges::fill(bytes, 'c'); }
  bool Enabled(env::LogLevel) const override { return true; }
  void Log(env::LogLevel, std::string_view, std::string_view text) override {
    log.append(text).append("\n");
  }

  const std::vector<Account> accounts_;
};

struct Pdu {
  Header header;
  std::string data;
};

class TestInitiator final : env::StreamHandler, PduReader::Sink {
 public:
  static constexpr uint8_t kToFullFeature = 0x87, kInSecurity = 0x81;

  explicit TestInitiator(TestTarget& target, const std::string& machine = "host")
      : target_(target),
        network_(target.hub.Attach(target.reactor, machine)),
        stream_(network_->Connect("target:3260", this)) {
    target.reactor.RunUntilIdle();
  }

  void SendBytes(std::string_view bytes) {
    stream_->Send({reinterpret_cast<const uint8_t*>(bytes.data()), bytes.size()});
    target_.reactor.RunUntilIdle();
  }
  // Numbers it, and says how long it is.
  std::string BytesOf(Header header, std::string_view data) {
    StoreBig(&header.bytes[4], static_cast<uint32_t>(data.size()));
    const bool counts = !header.is_immediate() && header.opcode() != Opcode::kDataOut;
    header.Set(Word::kCmdSn, counts ? cmd_sn++ : cmd_sn);
    return std::string(header.bytes.begin(), header.bytes.end())
        .append(data)
        .append(PaddingOf(data.size()), '\0');
  }
  void Send(const Header& header, std::string_view data = {}) { SendBytes(BytesOf(header, data)); }

  // `keys` have blanks between them. With a handle it is for a session that is there.
  void SendLogin(uint8_t flags, std::string keys, uint16_t connection = 0) {
    Header header = Header::Of(Opcode::kLogin, flags, 0);
    header.bytes[0] |= 0x40;
    StoreBig(&header.bytes[14], handle);
    StoreBig(&header.bytes[20], connection);
    std::ranges::replace(keys, ' ', '\0');
    Send(header, keys);
  }
  // Also takes the word that each new session gets first.
  void LogIn(const std::string& name, const std::string& more = "",
             const std::string& to = "disk") {
    SendLogin(kToFullFeature, "TargetName=" + to + " InitiatorName=" + name + " " + more);
    Send(Header::Of(Opcode::kCommand, kFinal, 0));
    SP_CHECK(heard.size() == 2);
    handle = LoadBig<uint16_t>(&heard.front().header.bytes[14]);
    heard.clear();
  }
  // As one more connection of the session of `first`, which has this name.
  void Join(const TestInitiator& first, const std::string& name, uint16_t connection) {
    handle = first.handle;
    cmd_sn = first.cmd_sn;
    SendLogin(kToFullFeature, "TargetName=disk InitiatorName=" + name, connection);
  }
  // If there is none, one of opcode 0, which no target sends.
  Pdu Take() {
    target_.reactor.RunUntilIdle();
    if (heard.empty()) return {};
    Pdu first = std::move(heard.front());
    heard.pop_front();
    return first;
  }

  uint32_t cmd_sn = 0xfffffffe;  // Each test crosses the end of numbers.
  uint16_t handle = 0;
  std::deque<Pdu> heard;
  bool is_closed = false;
  bool listens = true;
  BufferPool pool;
  PduReader reader{*this, 1 << 24};

 private:
  void OnBytes(std::span<const uint8_t> bytes) override {
    SP_CHECK(!listens || reader.OnBytes(bytes).ok());
  }
  void OnClosed(const absl::Status&) override { is_closed = true; }
  absl::StatusOr<Buffer> PlaceFor(const Header& header) override {
    return pool.Allocate(header.data_bytes());
  }
  absl::Status OnPdu(const Header& header, Buffer place) override {
    heard.push_back({header, {place.span().begin(), place.span().end()}});
    return absl::OkStatus();
  }

  TestTarget& target_;
  std::unique_ptr<env::Network> network_;
  std::unique_ptr<env::Stream> stream_;
};

}  // namespace storpool::iscsi
