// A server with one target, "disk", in memory; and initiators that say what a test tells them to.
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
  explicit TestTarget(std::vector<Account> accounts = {})
      : server({reactor, memory.pool(), *this, *this, *this, *this, std::move(accounts)}) {
    SP_CHECK(server.Listen(*network, "target:3260").ok());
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
  block::MemoryBlockDevice memory{reactor, {.size_bytes = 4 << 20}};
  absl::Status fault;  // of each request
  block::FaultDevice faulty{reactor, memory, [this](const block::BlockIo&) { return fault; }};
  block::DelayDevice delay{reactor, faulty, Duration(), Duration(), 1};
  block::CheckedDevice device{delay};
  env::MemoryNetwork hub;
  std::unique_ptr<env::Network> network = hub.Attach(reactor, "target");
  std::vector<std::string> listed = {"disk"};
  std::string log;
  Server server;

 private:
  absl::StatusOr<Target> FindTarget(const std::string& name) override {
    if (name == "disk") return Target{&device};
    return name == "later" ? absl::UnavailableError("not yet") : absl::NotFoundError("none");
  }
  std::vector<std::string> ListTargets() override { return listed; }
  void Fill(std::span<uint8_t> bytes) override { std::ranges::fill(bytes, 'c'); }
  bool Enabled(env::LogLevel) const override { return true; }
  void Log(env::LogLevel, std::string_view, std::string_view text) override {
    log.append(text).append("\n");
  }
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

  // `keys` have blanks between them.
  void SendLogin(uint8_t flags, std::string keys) {
    Header header = Header::Of(Opcode::kLogin, flags, 0);
    header.bytes[0] |= 0x40;
    std::ranges::replace(keys, ' ', '\0');
    Send(header, keys);
  }
  // Also takes the word that each new session gets first.
  void LogIn(const std::string& name, const std::string& more = "") {
    SendLogin(kToFullFeature, "TargetName=disk InitiatorName=" + name + " " + more);
    Send(Header::Of(Opcode::kCommand, kFinal, 0));
    SP_CHECK(heard.size() == 2);
    heard.clear();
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
