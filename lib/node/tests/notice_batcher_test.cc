#include "lib/node/notice_batcher.h"

#include <string>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "lib/env/memory/manual_reactor.h"
#include "lib/wire/codec.h"

namespace storpool::node {
namespace {

// A frame is written as a letter per notice (Progress, Confirm, Answer), then "?" if it wants a
// reply and "!" if it is one.
using Frames = std::vector<std::string>;

class NoticeBatcherTest : public testing::Test {
 protected:
  void Add(const wire::Message& message, size_t count = 1) {
    for (size_t i = 0; i < count; ++i) EXPECT_TRUE(batcher_.Add(message));
  }
  Frames Turn() {
    reactor_.RunTurn();
    EXPECT_FALSE(reactor_.ready()) << "no work is left for a second turn";
    return std::exchange(sent_, {});
  }
  void OnSend(const wire::NoticeBatch& batch) {
    std::vector<uint8_t> head(wire::kFrameHeadBytesMax);
    wire::Payload payload;
    wire::Encode(batch, pool_, head, payload);  // aborts unless it fits
    std::string& frame = sent_.emplace_back();
    for (const wire::Notice& notice : batch.notices.span()) frame += "PCA"[notice.index()];
    if (batch.wants_reply) frame += '?';
    if (batch.is_reply) frame += '!';
  }

  env::ManualReactor reactor_;
  BufferPool pool_;
  Frames sent_;
  NoticeBatcher batcher_{reactor_, pool_,
                         [this](const wire::NoticeBatch& batch) { OnSend(batch); }};
};

TEST_F(NoticeBatcherTest, ATurnSendsOneFrame) {
  Add(wire::Progress(), 3);
  Add(wire::ConfirmAnswer());
  Add(wire::Confirm(), 2);
  EXPECT_FALSE(batcher_.Add(wire::Forward()));
  EXPECT_EQ(Turn(), Frames{"PPPACC?"});
}

TEST_F(NoticeBatcherTest, OnlyQuestionsWaitForTheReply) {
  Add(wire::Confirm());
  EXPECT_EQ(Turn(), Frames{"C?"});
  Add(wire::Confirm());
  EXPECT_EQ(Turn(), Frames{});
  Add(wire::Confirm());
  Add(wire::Progress());
  Add(wire::ConfirmAnswer());
  batcher_.OnReceived({.wants_reply = true, .notices = {}});
  EXPECT_EQ(Turn(), Frames{"PA!"});
  batcher_.OnReceived({.is_reply = true, .notices = {}});
  EXPECT_EQ(Turn(), Frames{"CC?"});
  batcher_.OnReceived({.is_reply = true, .notices = {}});
  EXPECT_EQ(Turn(), Frames{});
}

TEST_F(NoticeBatcherTest, RepliesEvenIfNoChainAnswers) {
  batcher_.OnReceived({.wants_reply = true, .notices = {}});
  EXPECT_EQ(Turn(), Frames{"!"});
}

TEST_F(NoticeBatcherTest, FullFramesLeaveAtOnceInConstantMemory) {
  constexpr size_t kMax = wire::NoticeList::kMax;
  wire::ConfirmAnswer longest;
  longest.common.opened = true;
  Add(longest, kMax + 1);
  Add(wire::Confirm());
  EXPECT_EQ(Turn(), (Frames{std::string(kMax, 'A'), "AC?"}));
  Add(wire::Confirm(), 2 * kMax + 1);
  EXPECT_EQ(Turn(), Frames(2, std::string(kMax, 'C')));
  batcher_.OnReceived({.is_reply = true, .notices = {}});
  EXPECT_EQ(Turn(), Frames{"C?"});
  EXPECT_EQ(pool_.blocks_allocated(), 2u);
}

}  // namespace
}  // namespace storpool::node
