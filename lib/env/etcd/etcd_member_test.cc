// What gRPC says of a connection that did not come about, as one sentence.
#include "lib/env/etcd/etcd_member.h"

#include <gtest/gtest.h>

#include <string>

namespace storpool::env {
namespace {

std::string SentenceFor(const std::string& reason) {
  EtcdMember member;
  member.address = "127.0.0.1:2379";
  member.certificate_path = "daemon.pem";
  const grpc::Status said(
      grpc::StatusCode::UNAVAILABLE,
      "failed to connect to all addresses; last error: UNAVAILABLE: ipv4:127.0.0.1:2379: " +
          reason);
  return std::string(member.Error(said).message());
}

TEST(EtcdMemberTest, AHangUpReadsTheSameHoweverItWasNoticed) {
  for (const char* reason :
       {"Socket closed", "Endpoint read failed", "Connection reset by peer", "Broken pipe"}) {
    EXPECT_EQ(SentenceFor(reason),
              "etcd at 127.0.0.1:2379: it closed the connection; it probably refuses daemon.pem");
  }
}

TEST(EtcdMemberTest, NoCertificateIsBlamedWhereNobodyListens) {
  EXPECT_EQ(SentenceFor("Connection refused"),
            "etcd at 127.0.0.1:2379: no connection: Connection refused");
}

TEST(EtcdMemberTest, NoCertificateIsBlamedForAHostWithoutPower) {
  for (const char* reason :
       {"Failed to connect to remote host: Connection reset by peer", "tcp handshaker shutdown"}) {
    EXPECT_EQ(SentenceFor(reason),
              "etcd at 127.0.0.1:2379: no connection: its host does not answer");
  }
}

}  // namespace
}  // namespace storpool::env
