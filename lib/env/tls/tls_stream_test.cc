// Both ends in memory: the server's is ours, the client's is OpenSSL with a key of both.
#include <gtest/gtest.h>
#include <openssl/bio.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <fstream>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "lib/base/host_keys.h"
#include "lib/base/random.h"
#include "lib/env/memory/manual_reactor.h"
#include "lib/env/memory/memory_network.h"
#include "lib/env/tls/tls_network.h"

namespace storpool::env {
namespace {

constexpr char kKey[] = "0123456789abcdef";

std::span<const uint8_t> Bytes(std::string_view text) {
  return {reinterpret_cast<const uint8_t*>(text.data()), text.size()};
}

// Answers each byte with the next one, but the first "!", with which TLS begins.
class Server : public StreamHandler {
 public:
  void OnBytes(std::span<const uint8_t> bytes) override {
    received.append(bytes.begin(), bytes.end());
    if (received == "!") {
      started = stream->StartTls(Bytes("go"));
      return;
    }
    std::string answer(bytes.begin(), bytes.end());
    for (char& c : answer) ++c;
    stream->Send(Bytes(answer));
  }
  std::span<uint8_t> DirectTarget() override { return direct; }
  void OnFilled(size_t size_bytes) override { direct = direct.subspan(size_bytes); }
  void OnClosed(const absl::Status& reason) override { closed.push_back(reason); }

  std::unique_ptr<Stream> stream;
  std::string received;
  std::span<uint8_t> direct;
  absl::Status started = absl::UnavailableError("not asked for");
  std::vector<absl::Status> closed;
};

class Client : public StreamHandler {
 public:
  Client() : context_(SSL_CTX_new(TLS_client_method())), ssl_(SSL_new(context_)) {
    SSL_set_bio(ssl_, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    SSL_set_connect_state(ssl_);
    SSL_set_psk_client_callback(
        ssl_,
        [](SSL*, const char*, char* name, unsigned, unsigned char* key, unsigned) -> unsigned {
          std::string_view("guest").copy(name, 5);
          name[5] = 0;
          std::fill_n(key, 8, 0);
          for (int i = 0; i < 8; ++i) {
            key[i] =
                static_cast<unsigned char>(std::stoi(std::string(kKey + 2 * i, 2), nullptr, 16));
          }
          return 8;
        });
  }
  ~Client() override {
    SSL_free(ssl_);
    SSL_CTX_free(context_);
  }
  void OnBytes(std::span<const uint8_t> bytes) override {
    if (!secured) {
      plain.append(bytes.begin(), bytes.end());
      return;
    }
    sealed.insert(sealed.end(), bytes.begin(), bytes.end());
    BIO_write(SSL_get_rbio(ssl_), bytes.data(), static_cast<int>(bytes.size()));
    Pump();
  }
  void OnClosed(const absl::Status&) override { closed = true; }
  void Say(std::string_view text) {
    secured = true;
    unsaid_ += text;
    Pump();
  }
  // How many records have arrived since the last call.
  size_t TakeRecords() {
    size_t records = 0;
    for (size_t at = 0; at < sealed.size(); ++records) {
      at += SSL3_RT_HEADER_LENGTH + size_t{sealed.at(at + 3)} * 256 + sealed.at(at + 4);
    }
    sealed.clear();
    return records;
  }

  std::unique_ptr<Stream> stream;
  std::vector<uint8_t> sealed;
  std::string plain, received;
  bool secured = false, closed = false;

 private:
  void Pump() {
    char memory[5000];
    for (int size; (size = SSL_read(ssl_, memory, sizeof memory)) > 0;)
      received.append(memory, size);
    if (SSL_is_init_finished(ssl_) != 0 && !unsaid_.empty()) {
      EXPECT_EQ(SSL_write(ssl_, unsaid_.data(), static_cast<int>(unsaid_.size())),
                static_cast<int>(unsaid_.size()));
      unsaid_.clear();
    }
    for (int size; (size = BIO_read(SSL_get_wbio(ssl_), memory, sizeof memory)) > 0;) {
      stream->Send({reinterpret_cast<const uint8_t*>(memory), static_cast<size_t>(size)});
    }
  }

  SSL_CTX* context_;
  SSL* ssl_;
  std::string unsaid_;
};

class TlsStreamTest : public testing::Test {
 protected:
  void SetUp() override {
    std::ofstream(path_) << "guest:" << kKey << "\n";
    hub_.set_piece([this](size_t size) { return 1 + random_.Below(size); });
    auto listener = secured_.Listen("a:1", [this](std::unique_ptr<Stream> stream) {
      server_.stream = std::move(stream);
      return &server_;
    });
    ASSERT_TRUE(listener.ok()) << listener.status();
    listener_ = *std::move(listener);
    client_.stream = network_->Connect("a:1", &client_);
    Say("!");
  }
  void Say(std::string_view plain) {
    reactor_.AdvanceBy(Duration::Millis(1));
    client_.stream->Send(Bytes(plain));
    reactor_.AdvanceBy(Duration::Millis(1));
  }

  const std::string path_ = testing::TempDir() + "/keys";
  Random random_{1};
  ManualReactor reactor_;
  MemoryNetwork hub_;
  std::unique_ptr<Network> network_ = hub_.Attach(reactor_, "a");
  TlsNetwork secured_{*network_, [this] { return TlsCredentials::Load(path_); },
                      TlsStream::Begins::kWhenTold};
  std::unique_ptr<Listener> listener_;
  Server server_;
  Client client_;
};

TEST_F(TlsStreamTest, BytesArriveWholeAndSecured) {
  ASSERT_TRUE(server_.started.ok()) << server_.started;
  EXPECT_EQ(client_.plain, "go");
  const std::string text(100'000, 'a');
  client_.Say(text);
  reactor_.AdvanceBy(Duration::Millis(1));
  EXPECT_EQ(server_.received, "!" + text);
  EXPECT_EQ(client_.received, std::string(100'000, 'b'));
  // Straight into the place that the handler has for them.
  std::vector<uint8_t> place(50'000);
  server_.direct = place;
  client_.Say(std::string(50'000, 'x') + "y");
  reactor_.AdvanceBy(Duration::Millis(1));
  EXPECT_TRUE(std::ranges::all_of(place, [](uint8_t c) { return c == 'x'; }));
  EXPECT_EQ(client_.received.back(), 'z');
  EXPECT_TRUE(server_.closed.empty());
  client_.stream->Close();
  reactor_.AdvanceBy(Duration::Millis(1));
  EXPECT_EQ(server_.closed.size(), 1u);
}

TEST_F(TlsStreamTest, TheSendsOfATurnFillTheFewestRecords) {
  constexpr size_t kRecord = SSL3_RT_MAX_PLAIN_LENGTH;
  client_.Say("a");
  reactor_.AdvanceBy(Duration::Millis(1));
  client_.TakeRecords();
  const std::vector<std::vector<size_t>> turns = {{1},
                                                  {140, 4096},
                                                  {kRecord},
                                                  {kRecord - 1, 1},
                                                  {1100, 1 << 20, 64},
                                                  std::vector<size_t>(64, 2118)};
  for (const std::vector<size_t>& sizes : turns) {
    std::string sent;
    for (const size_t size : sizes) {
      std::string piece(size, 0);
      for (char& c : piece) c = static_cast<char>(random_.Next());
      server_.stream->Send(Bytes(piece));
      sent += piece;
    }
    EXPECT_GE(server_.stream->unsent_bytes(), sent.size());
    client_.received.clear();
    reactor_.AdvanceBy(Duration::Millis(1));
    EXPECT_TRUE(client_.received == sent) << sent.size();
    EXPECT_EQ(client_.TakeRecords(), (sent.size() + kRecord - 1) / kRecord) << sent.size();
    EXPECT_EQ(server_.stream->unsent_bytes(), 0u);
  }
}

TEST_F(TlsStreamTest, WhoSpeaksNoTlsIsCutOff) {
  Say("a request that is not secured");
  EXPECT_EQ(server_.received, "!");
  ASSERT_EQ(server_.closed.size(), 1u);
  EXPECT_TRUE(absl::IsUnauthenticated(server_.closed[0])) << server_.closed[0];
  EXPECT_TRUE(client_.closed);
}

TEST_F(TlsStreamTest, FilesThatCannotBeUsedAreNamed) {
  std::ofstream(path_) << "# none\nguest:xyz\n";
  EXPECT_EQ(CredentialsAt(path_).status().message(),
            "TLS: " + path_ + ", line 2: a key is NAME:HEX, as psktool writes it");
}

struct End final : StreamHandler {
  void OnConnected() override { stream->Send(Bytes("a secret text")); }
  void OnBytes(std::span<const uint8_t> bytes) override {
    heard.append(bytes.begin(), bytes.end());
  }
  void OnClosed(const absl::Status& reason) override { closed = reason; }

  std::unique_ptr<Stream> stream;
  std::string heard;
  absl::Status closed;
};

class MembersTest : public TlsStreamTest {
 protected:
  using Credentials = std::shared_ptr<const TlsCredentials>;

  // What the server hears. A client without credentials speaks in the clear.
  std::string Meet(const Credentials& server, TlsStream::Begins begins, const Credentials& client) {
    TlsNetwork there(
        *network_, [&] { return server; }, begins);
    TlsNetwork here(
        *network_, [&] { return client; }, begins, client != nullptr);
    End accepted, connected;
    const auto listener = there.Listen("a:2", [&](std::unique_ptr<Stream> stream) {
      accepted.stream = std::move(stream);
      return &accepted;
    });
    connected.stream = here.Connect("a:2", &connected);
    reactor_.AdvanceBy(Duration::Millis(10));
    EXPECT_EQ(accepted.heard.empty(), !connected.closed.ok());
    key_name_ = accepted.stream->key_name();
    return accepted.heard;
  }

  std::string key_name_;  // as the server saw it

  const Credentials ours_ = TlsCredentials::OfMembers({{SecretKey("ours")}});
};

TEST_F(MembersTest, OnlyThoseOfOneSecretMeet) {
  using enum TlsStream::Begins;
  EXPECT_EQ(Meet(ours_, kAtOnce, ours_), "a secret text");
  EXPECT_EQ(Meet(ours_, kIfPeerDoes, nullptr), "a secret text");
  EXPECT_EQ(Meet(ours_, kAtOnce, nullptr), "");
  EXPECT_EQ(Meet(ours_, kIfPeerDoes, TlsCredentials::OfMembers({{SecretKey("theirs")}})), "");
  const auto certificate = ServerCertificate::Make(
      {.keyring = std::make_shared<FixedKeyring>(SecretKey("theirs")), .name = "x"});
  ASSERT_TRUE(certificate.ok());
  EXPECT_EQ(Meet(TlsCredentials::Showing(*certificate, ""), kAtOnce, ours_), "");
}

TEST_F(MembersTest, AHostKeyOpensOnlyUnderItsOwnName) {
  constexpr TlsStream::Begins kAtOnce = TlsStream::Begins::kAtOnce;
  const ClusterKey key{HostKeyOf({SecretKey("ours")}, {7, 100})};
  const Credentials host = TlsCredentials::OfMembers({.used = key, .host = {7, 100}});
  EXPECT_EQ(Meet(ours_, kAtOnce, host), "a secret text");
  EXPECT_EQ(key_name_, NameOfHostKey({7, 100}, 1));
  EXPECT_EQ(Meet(ours_, kAtOnce, TlsCredentials::OfMembers({.used = key, .host = {8, 100}})), "");
  EXPECT_EQ(Meet(ours_, kAtOnce, TlsCredentials::OfMembers({.used = key})), "");
  EXPECT_EQ(Meet(host, kAtOnce, ours_), "") << "it poses as a node";
}

}  // namespace
}  // namespace storpool::env
