#include "lib/server/membership/ticket.h"

#include "gtest/gtest.h"
#include "lib/env/posix/posix_entropy.h"

namespace storpool::server {
namespace {

const Instant kNow = Instant() + Duration::Seconds(1000);

class TicketTest : public testing::Test {
 protected:
  TicketTest() { welcome_.set_cluster_file("cluster 01"); }
  metadata::MetadataTicket Make() {
    metadata::MetadataTicket begun;
    begun.add_addresses("10.0.0.1:7480");
    begun.add_addresses("10.0.0.2:7480");
    text_ = tickets_.Make(kNow, begun, entropy_);
    const auto ticket = ParseTicket(text_ + "\n");
    EXPECT_TRUE(ticket.ok()) << ticket.status();
    return ticket.value_or(metadata::MetadataTicket());
  }
  absl::StatusOr<std::string> Take(const std::string& id, Duration after) {
    return tickets_.Take(kNow + after, id, welcome_, entropy_);
  }

  env::PosixEntropy entropy_;
  Tickets tickets_;
  metadata::MetadataWelcome welcome_;
  std::string text_;
};

TEST_F(TicketTest, OpensOnce) {
  const metadata::MetadataTicket ticket = Make();
  EXPECT_EQ(ticket.addresses(1), "10.0.0.2:7480");
  const auto sealed = Take(ticket.id(), Duration::Seconds(3599));
  ASSERT_TRUE(sealed.ok()) << sealed.status();
  EXPECT_EQ(sealed->find("cluster 01"), std::string::npos);
  const auto opened = OpenWelcome(ticket, *sealed);
  ASSERT_TRUE(opened.ok()) << opened.status();
  EXPECT_EQ(opened->cluster_file(), "cluster 01");
  EXPECT_TRUE(absl::IsNotFound(Take(ticket.id(), Duration()).status()));
}

TEST_F(TicketTest, IsGoodForAnHour) {
  EXPECT_TRUE(absl::IsNotFound(Take(Make().id(), Duration::Seconds(3600)).status()));
}

TEST_F(TicketTest, WhoAnswersInItsPlaceIsNoticed) {
  const metadata::MetadataTicket ticket = Make();
  const metadata::MetadataTicket other = Make();
  const auto sealed = Take(other.id(), Duration());
  ASSERT_TRUE(sealed.ok());
  EXPECT_TRUE(absl::IsUnauthenticated(OpenWelcome(ticket, *sealed).status()));
}

TEST_F(TicketTest, OneThatWasNotCopiedWholeIsNoticed) {
  Make();
  for (size_t size = 0; size < text_.size(); ++size) {
    EXPECT_TRUE(absl::IsInvalidArgument(ParseTicket(text_.substr(0, size)).status())) << size;
  }
}

}  // namespace
}  // namespace storpool::server
