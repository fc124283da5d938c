// Processes of different releases talk to each other: each type of frame is encoded from named
// fields and compared with the released bytes in frames.txt, and those are decoded again.
#include <cstring>
#include <string>
#include <variant>
#include <vector>

#include "gtest/gtest.h"
#include "lib/base/crc32c.h"
#include "lib/wire/codec.h"
#include "tests/released/counting_fields.h"
#include "tests/released/golden_file.h"

namespace storpool::wire {
namespace {

using released::CountingFields;
using released::GoldenFile;

const GoldenFile& Golden() {
  static const GoldenFile golden("tests/released/frames.txt");
  return golden;
}

// Fills messages with distinct values; lists have one item, payloads one block.
class Values {
 public:
  explicit Values(BufferPool& pool) : pool_(pool) {}

  Message Of(Hello m) {
    set_(m.protocol_min, m.protocol_max, m.node, m.client, m.process);
    for (uint8_t& byte : m.cluster) set_(byte);
    for (uint8_t& byte : m.nonce) set_(byte);
    for (uint8_t& byte : m.proof) set_(byte);
    m.is_client = true;
    m.disks.resize(1);
    set_(m.disks[0].disk, m.disks[0].store, m.disks[0].incarnation);
    return m;
  }
  Message Of(Grant m) {
    m.grant.key.session = OneSession();
    set_(m.grant.key.lineage, m.grant.key.layer, m.grant.table, m.grant.first_chains);
    m.grant.writes = true;
    for (uint8_t& byte : m.seal) set_(byte);
    return m;
  }
  Message Of(SealedLine m) {
    m.line = {1, 2, 3};
    for (uint8_t& byte : m.seal) set_(byte);
    return m;
  }
  Message Of(WriteRequest m) {
    set_(m.chain, m.epoch, m.number, m.answered_below, m.attempt, m.line_version);
    set_(m.lineage, m.chunk, m.layer);
    m.session = OneSession();
    m.op = WriteOp::kFill;
    m.first_sector = 0x1238;
    m.sectors = kSectorsPerBlock;
    OneBlock(m.checksums, m.payload);
    return m;
  }
  Message Of(CompareRequest m) {
    m.write = std::get<WriteRequest>(Of(WriteRequest()));
    m.write.op = WriteOp::kWrite;
    for (uint8_t& byte : m.write.expected.emplace()) set_(byte);
    return m;
  }
  Message Of(WriteClaim m) {
    set_(m.chain, m.epoch, m.number);
    m.session = OneSession();
    return m;
  }
  Message Of(DirectRead m) {
    m.read = std::get<ReadRequest>(Of(ReadRequest()));
    m.read.states_only = false;
    set_(m.disk, m.known);
    return m;
  }
  Message Of(WriteAnswer m) {
    set_(m.chain, m.number, m.attempt);
    m.session = OneSession();
    m.result = Result::kNoSpace;
    return m;
  }
  Message Of(ReadRequest m) {
    set_(m.chain, m.epoch, m.number, m.line_version, m.lineage, m.chunk, m.layer);
    m.session = OneSession();
    m.blocks = kBlocks;
    m.states_only = true;
    return m;
  }
  Message Of(ReadAnswer m) {
    set_(m.chain, m.number);
    m.blocks = 3;
    m.data[0] = 4;
    m.absent[0] = 1;
    OneBlock(m.checksums, m.payload);
    return m;
  }
  Message Of(ConfigHint m) {
    set_(m.config.chain, m.config.opened_at);
    m.config.epoch = Epoch(0x31323);
    m.config.opened = true;
    m.config.members.resize(3);
    constexpr model::Role kRoles[] = {model::Role::kServing, model::Role::kSyncing,
                                      model::Role::kAway};
    for (size_t i = 0; i < 3; ++i) {
      model::Member& member = m.config.members[i];
      member.disk = DiskId(static_cast<uint16_t>(101 + 100 * i));
      member.role = kRoles[i];
      set_(member.store);
    }
    set_(m.config.members[2].excluded_at);
    return m;
  }
  Message Of(LineHint m) {
    set_(m.line.lineage, m.line.volume, m.line.table);
    m.line.version = LineVersion(0x123456);
    m.line.since = LineVersion(0x1234);
    m.line.foreign_parent.emplace();
    set_(m.line.foreign_parent->lineage, m.line.foreign_parent->layer);
    set_(m.line.foreign_parent->size_bytes);
    m.line.layers = {{.id = LayerId(0x0102),
                      .size_bytes = 0x304000,
                      .cut_bytes = 0x203000,
                      .sealed = true,
                      .changed = LineVersion(0x2345)}};
    m.line.removed = {{.layer = LayerId(0x0101),
                       .into = LayerId(0x0102),
                       .cut_bytes = 0x5000,
                       .changed = LineVersion(0x3456)}};
    return m;
  }
  Message Of(Forward m) { return m = {OneCommon(), OneEntry()}, m; }
  Message Of(Progress m) { return m = {OneCommon()}, m; }
  Message Of(Resend m) { return m.common = OneCommon(), set_(m.have), m; }
  Message Of(RelayAnswer m) {
    m.common = OneCommon();
    m.answer = std::get<WriteAnswer>(Of(WriteAnswer()));
    m.answer.chain = m.common.chain;
    return m;
  }
  Message Of(Adopted m) {
    m.common = OneCommon();
    set_(m.complete_up_to, m.incarnation, m.store);
    m.damaged = true;
    return m;
  }
  Message Of(Level m) { return m.common = OneCommon(), set_(m.level), m; }
  Message Of(Leveled m) { return m.common = OneCommon(), set_(m.level, m.credit_bytes), m; }
  Message Of(Fetch m) { return m.common = OneCommon(), set_(m.above, m.up_to), m; }
  Message Of(FetchEntry m) { return m = {OneCommon(), OneEntry()}, m; }
  Message Of(FetchEnd m) {
    m.common = OneCommon();
    set_(m.up_to);
    m.more = true;
    m.windows = {OneWindow()};
    m.min_generations = {OneRaise()};
    return m;
  }
  Message Of(PromiseRequest m) { return set_(m.nonce, m.heard, m.duration_ms), m; }
  Message Of(PromiseAnswer m) {
    set_(m.nonce, m.duration_ms);
    m.named.resize(1);
    set_(m.named[0].chain, m.named[0].epoch);
    return m;
  }
  Message Of(Release m) { return m = {OneCommon()}, m; }
  Message Of(Confirm m) { return m.common = OneCommon(), set_(m.round), m; }
  Message Of(ConfirmAnswer m) {
    return m.common = OneCommon(), set_(m.round, m.highest_adopted), m;
  }
  Message Of(CreditAsk m) { return m.common = OneCommon(), set_(m.want_bytes), m; }
  Message Of(CreditGrant m) {
    m.common = OneCommon();
    set_(m.total_bytes);
    m.denied = true;
    return m;
  }
  Message Of(SyncOpen m) {
    m.common = OneCommon();
    m.session = OneSync();
    m.more = true;
    set_(m.base);
    m.chunk_bases.resize(1);
    m.chunk_bases[0].first = OneChunk();
    set_(m.chunk_bases[0].second);
    return m;
  }
  Message Of(SyncBegin m) {
    m.common = OneCommon();
    m.session = OneSync();
    m.more = true;
    set_(m.stream_base);
    m.windows = {OneWindow()};
    m.min_generations = {OneRaise()};
    return m;
  }
  Message Of(SyncStream m) { return m = {OneCommon(), OneSync(), OneEntry()}, m; }
  Message Of(SyncScan m) { return m = {OneCommon(), OneSync(), OneEntry()}, m; }
  Message Of(SyncChunkEnd m) {
    m = {OneCommon(), OneSync(), OneChunk(), {}};
    set_(m.line_version);
    return m;
  }
  Message Of(SyncScanEnd m) { return m = {OneCommon(), OneSync()}, m; }
  Message Of(SyncAck m) {
    m.common = OneCommon();
    m.session = OneSync();
    set_(m.stream_durable, m.scan_bytes_durable);
    m.lacks_nothing = true;
    return m;
  }
  Message Of(SyncEnd m) { return m = {OneCommon(), OneSync(), "reason"}, m; }
  Message Of(RepairRead m) {
    m.common = OneCommon();
    m.chunk = OneChunk();
    m.blocks = kBlocks;
    set_(m.number, m.layer, m.version);
    return m;
  }
  Message Of(SummaryAsk m) {
    m.common = OneCommon();
    m.chunk = OneChunk();
    set_(m.number);
    return m;
  }
  Message Of(SummaryAnswer m) {
    m.common = OneCommon();
    m.summary.parts.resize(ChunkSummary::kParts);
    ChunkSummary::Part& part = m.summary.parts.front();
    set_(m.number, m.summary.line_version, m.summary.committed, part.highest, part.sum);
    return m;
  }
  Message Of(VoteNotice m) {
    m.common = OneCommon();
    m.chunk = OneChunk();
    return m;
  }
  Message Of(VoteAsk m) {
    m.common = OneCommon();
    m.chunk = OneChunk();
    set_(m.number, m.cursor);
    return m;
  }
  Message Of(VoteAnswer m) {
    m.common = OneCommon();
    set_(m.number, m.line_version, m.end_cursor, m.originals);
    m.entries = {OneEntry()};
    return m;
  }
  Message Of(NoticeBatch m) {
    m.wants_reply = true;
    m.notices.Add(std::get<Progress>(Of(Progress())), pool_);
    m.notices.Add(std::get<Confirm>(Of(Confirm())), pool_);
    m.notices.Add(std::get<ConfirmAnswer>(Of(ConfirmAnswer())), pool_);
    return m;
  }
  Message Of(RepairAnswer m) {
    m.common = OneCommon();
    set_(m.number);
    m.entries = {OneEntry()};
    return m;
  }

 private:
  static constexpr BlockRange kBlocks = {0x1234, 0x21};

  Session OneSession() {
    Session s;
    set_(s.volume, s.client, s.generation);
    return s;
  }
  SyncSession OneSync() {
    SyncSession s;
    set_(s.source, s.target, s.number);
    return s;
  }
  ChunkKey OneChunk() {
    ChunkKey key;
    set_(key.lineage, key.chunk);
    return key;
  }
  Common OneCommon() {
    Common c;
    set_(c.chain, c.from, c.to, c.epoch, c.durable, c.committed, c.opened_at);
    c.opened = true;
    return c;
  }
  SessionState OneWindow() {
    uint64_t mark = 0;
    RequestWindow::Bits bits;
    set_(mark);
    for (uint64_t& word : bits) set_(word);
    return {OneSession(), RequestWindow::FromParts(mark, bits)};
  }
  model::Raise OneRaise() {
    model::Raise r;
    set_(r.volume, r.client, r.generation);
    return r;
  }
  Entry OneEntry() {
    Entry e;
    set_(e.place.lineage, e.place.chunk, e.place.layer, e.version, e.number, e.answered_below);
    set_(e.line_version);
    e.place.blocks = {0x1234, 1};
    e.session = OneSession();
    e.arrival = Arrival::kCommitted;
    OneBlock(e.checksums, e.payload);
    return e;
  }
  void OneBlock(Checksums& checksums, Buffer& payload) {
    payload = pool_.AllocateZeroed(kBlockBytes);
    payload.span()[7] = 1;
    checksums = Checksums(1, pool_);
    checksums.span()[0] = Crc32c(payload.data(), kBlockBytes);
  }

  BufferPool& pool_;
  CountingFields set_;
};

// A type of frame for which Values has no Of() does not compile: give it one, and its bytes a line
// in frames.txt.
template <size_t I = 0>
Message ValueOf(size_t index, BufferPool& pool) {
  if constexpr (I + 1 < std::variant_size_v<Message>) {
    if (index != I) return ValueOf<I + 1>(index, pool);
  }
  return Values(pool).Of(std::variant_alternative_t<I, Message>());
}

struct Frame {
  std::string head;  // header and body
  std::string payload;
};

Frame Encoded(const Message& message, BufferPool& pool) {
  std::vector<uint8_t> head(kFrameHeadBytesMax);
  Payload parts;
  head.resize(Encode(message, pool, head, parts));
  Frame frame{.head = {head.begin(), head.end()}, .payload = {}};
  for (const Buffer& part : parts) frame.payload.append(part.span().begin(), part.span().end());
  return frame;
}

// Data blocks are left out: their checksums stand in the body.
std::string GoldenPartOf(const Frame& frame) {
  FrameHeader header;
  std::memcpy(&header, frame.head.data(), sizeof header);
  return (header.flags & kFlagBlocks) != 0 ? frame.head : frame.head + frame.payload;
}

constexpr size_t kTypes = std::variant_size_v<Message>;

TEST(ReleasedFrames, EachTypeIsSentAsReleased) {
  static_assert(kTypes >= 34, "a released type of frame is not known any more");
  BufferPool pool;
  for (size_t index = 0; index < kTypes; ++index) {
    const Message value = ValueOf(index, pool);
    Golden().Expect(TypeName(TypeOf(value)), GoldenPartOf(Encoded(value, pool)));
  }
}

TEST(ReleasedFrames, EachTypeIsUnderstoodAsReleased) {
  BufferPool pool;
  for (size_t index = 0; index < kTypes; ++index) {
    const Message value = ValueOf(index, pool);
    const std::string name = TypeName(TypeOf(value));
    SCOPED_TRACE("released programs send this frame: " + name);
    std::string released = Golden().Bytes(name);
    FrameHeader header;
    ASSERT_GE(released.size(), sizeof header);
    std::memcpy(&header, released.data(), sizeof header);
    ASSERT_TRUE(CheckHeader(header).ok()) << CheckHeader(header);
    if ((header.flags & kFlagBlocks) != 0) released += Encoded(value, pool).payload;
    const auto* bytes = reinterpret_cast<const uint8_t*>(released.data());
    const std::span<const uint8_t> rest(bytes + sizeof header, released.size() - sizeof header);
    const auto decoded = Decode(header, rest.first(header.body_bytes),
                                pool.Copy(rest.subspan(header.body_bytes)), pool);
    ASSERT_TRUE(decoded.ok()) << decoded.status();
    const Frame again = Encoded(*decoded, pool);
    EXPECT_EQ(again.head + again.payload, released);
  }
}

TEST(ReleasedFrames, HelloOfARestrictedHost) {
  BufferPool pool;
  Hello hello = std::get<Hello>(ValueOf(0, pool));
  hello.serial = 0x0102030405060708;
  hello.secret_number = 0x090a0b0c;
  Golden().Expect("restricted-hello", GoldenPartOf(Encoded(hello, pool)));
}

TEST(ReleasedFrames, KeepAlive) {
  std::vector<uint8_t> bytes(kFrameHeaderBytes);
  ASSERT_EQ(EncodeKeepAlive(bytes), bytes.size());
  Golden().Expect("keep-alive", std::string(bytes.begin(), bytes.end()));
}

}  // namespace
}  // namespace storpool::wire
