#include "lib/server/listeners/leader_address.h"

#include <gtest/gtest.h>

#include "lib/env/posix/file_log.h"

namespace storpool::server {
namespace {

class LeaderAddressTest : public testing::Test {
 protected:
  // Where the API listens beside `http`; "" if nowhere.
  std::string Beside(const std::string& http) {
    http::ServerOptions options;
    options.log = log_.get();
    const auto server = ServeAt(address_, http, options);
    return server == nullptr ? "" : server->address();
  }

  const std::unique_ptr<env::FileLog> log_ = env::FileLog::ToStderr(env::LogLevel::kInfo);
  const env::InterfaceAddress address_ = *env::InterfaceAddress::Parse("127.0.0.9/8");
};

TEST_F(LeaderAddressTest, TheApiListensThereAtTheSamePort) {
  http::ServerOptions options;
  options.listen = "127.0.0.1:0";
  const auto server = http::Server::Start(options);
  ASSERT_TRUE(server.ok()) << server.status();
  const std::string http = (*server)->address();
  EXPECT_EQ(Beside(http), "127.0.0.9" + http.substr(http.find(':')));
}

TEST_F(LeaderAddressTest, WhatListensThereAnywayListensOnce) {
  EXPECT_EQ(Beside("127.0.0.9:7481"), "");
  EXPECT_EQ(Beside("0.0.0.0:7481"), "");
  EXPECT_EQ(Beside("[::]:7481"), "");
  EXPECT_TRUE(IsAt("127.0.0.9:81", address_));
  EXPECT_FALSE(IsAt("127.0.0.99:81", address_));
  EXPECT_FALSE(IsAt("127.0.0.1:81", address_));
  EXPECT_TRUE(IsAt("[fd00:0::9]:81", *env::InterfaceAddress::Parse("fd00::9/64")));
}

}  // namespace
}  // namespace storpool::server
