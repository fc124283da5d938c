// Connections of nodes and clients to a daemon that gains and loses leadership.
#include "lib/control/peer_router.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

namespace storpool::control {
namespace {

class Link final : public Peer {
 public:
  void Send(const FromMetadata& message) override { sent.push_back(message); }
  void Close() override {
    EXPECT_FALSE(closed);
    closed = true;
  }
  // The leader that it was sent to; nothing if it was sent nowhere.
  std::optional<std::string> shown() const {
    if (sent.empty() || !sent.back().has_not_leader()) return std::nullopt;
    return sent.back().not_leader().leader_address();
  }

  std::vector<FromMetadata> sent;
  bool closed = false;
};

class Leader final : public PeerHandler {
 public:
  void OnPeer(Peer* peer) override { peers.push_back(peer); }
  void OnPeerMessage(Peer* peer, const ToMetadata& message) override {
    EXPECT_TRUE(std::ranges::count(peers, peer) == 1);
    heard.push_back(message.alarm().text());
  }
  void OnPeerGone(Peer* peer, bool refused) override {
    EXPECT_EQ(std::erase(peers, peer), 1u);
    gone.push_back(refused);
  }

  std::vector<Peer*> peers;
  std::vector<std::string> heard;
  std::vector<bool> gone;  // whether each was refused
};

ToMetadata Say(const std::string& text) {
  ToMetadata message;
  message.mutable_alarm()->set_text(text);
  return message;
}

TEST(PeerRouter, ShowsTheWayToWhoeverSpeaks) {
  PeerRouter router;
  Link first, second, third;
  for (Link* link : {&first, &second, &third}) router.OnPeer(link);
  router.OnPeerMessage(&first, Say("hello"));
  EXPECT_EQ(first.shown(), "");  // nobody knows
  EXPECT_TRUE(first.closed);
  router.LeadElsewhere("b:1");
  EXPECT_FALSE(second.closed);  // it may still ask
  router.OnPeerMessage(&second, Say("hello"));
  EXPECT_EQ(second.shown(), "b:1");
  EXPECT_TRUE(second.closed);
  router.OnPeerGone(&third, true);
  EXPECT_FALSE(third.shown().has_value());
}

TEST(PeerRouter, LeadsToTheLeaderThatIsHere) {
  PeerRouter router;
  Leader leader;
  Link link, other;
  router.LeadHere(leader);
  router.OnPeer(&link);
  router.OnPeer(&other);
  router.OnPeerMessage(&link, Say("hello"));
  EXPECT_EQ(leader.heard, std::vector<std::string>{"hello"});
  FromMetadata answer;
  answer.mutable_registered()->set_term(7);
  leader.peers[0]->Send(answer);
  ASSERT_EQ(link.sent.size(), 1u);
  EXPECT_EQ(link.sent[0].registered().term(), 7u);
  router.OnPeerGone(&link, true);
  EXPECT_EQ(leader.gone, std::vector<bool>{true});
  leader.peers[0]->Close();
  EXPECT_TRUE(other.closed);
}

TEST(PeerRouter, AChangeOfTheLeaderClosesEveryLink) {
  PeerRouter router;
  Leader leader;
  Link early, link, closed;
  router.OnPeer(&early);
  router.LeadHere(leader);
  EXPECT_TRUE(early.closed);
  EXPECT_TRUE(leader.peers.empty());
  router.OnPeer(&link);
  router.OnPeer(&closed);
  leader.peers[1]->Close();
  leader.peers.pop_back();
  router.LeadElsewhere("b:1");
  EXPECT_TRUE(link.closed);
  EXPECT_EQ(leader.gone, std::vector<bool>{false});  // silent, but its process is there
  EXPECT_TRUE(leader.peers.empty());
  Link late;
  router.OnPeer(&late);
  router.OnPeerMessage(&late, Say("hello"));
  EXPECT_EQ(late.shown(), "b:1");
  EXPECT_TRUE(leader.heard.empty());
}

}  // namespace
}  // namespace storpool::control
