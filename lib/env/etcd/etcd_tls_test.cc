// Both sides prove themselves to a real member by certificates.
#include <gtest/gtest.h>

#include <cstdlib>
#include <fstream>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/env/etcd/etcd_links.h"
#include "lib/env/etcd/etcd_store.h"
#include "lib/env/etcd/testing/etcd_cluster.h"
#include "lib/env/etcd/testing/operations.h"
#include "lib/env/posix/posix_reactor.h"

namespace storpool::env {
namespace {

std::string PathOf(const std::string& name) { return absl::StrCat(testing::TempDir(), "/", name); }

// An authority, and a certificate that it has signed, for members and clients on this machine.
EtcdOptions MakeCertificates(const std::string& name) {
  const std::string path = PathOf(name);
  const auto make = [&](const std::string& what, const std::string& options) {
    const std::string command = absl::StrCat(
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj "
        "/CN=",
        what, " -keyout ", path, "-", what, ".key -out ", path, "-", what, ".pem ", options, " 2>",
        path, ".log");
    EXPECT_EQ(std::system(command.c_str()), 0) << command;
  };
  make("authority", "");
  make("daemon", absl::StrCat("-CA ", path, "-authority.pem -CAkey ", path, "-authority.key",
                              " -addext subjectAltName=IP:127.0.0.1",
                              " -addext extendedKeyUsage=serverAuth,clientAuth",
                              " -addext basicConstraints=CA:FALSE"));
  EtcdOptions options;
  options.authority_path = path + "-authority.pem";
  options.certificate_path = path + "-daemon.pem";
  options.key_path = path + "-daemon.key";
  return options;
}

class EtcdTlsTest : public testing::Test {
 protected:
  void SetUp() override {
    auto cluster = EtcdCluster::Make(PathOf("etcd"), 1, ours_);
    ASSERT_TRUE(cluster.ok()) << cluster.status();
    cluster_ = *std::move(cluster);
  }
  std::string Ask(const EtcdOptions& files) {
    EtcdOptions options = files;
    options.endpoints = cluster_->options().endpoints;
    options.request_timeout = Duration::Seconds(5);  // includes the handshake, on a busy machine
    const auto store = EtcdStore::Make(reactor_, options);
    if (!store.ok()) return std::string(store.status().message());
    absl::Status status;
    bool answered = false;
    (*store)->Commit(Do({Read("a")}), [&](const absl::StatusOr<SharedStore::Result>& r) {
      status = r.status();
      answered = true;
    });
    EXPECT_TRUE(reactor_.RunUntil([&] { return answered; }, Duration::Seconds(10)));
    return std::string(status.message());
  }

  const EtcdOptions ours_ = MakeCertificates("ours");
  const EtcdOptions others_ = MakeCertificates("others");
  PosixReactor reactor_;
  std::unique_ptr<EtcdCluster> cluster_;
};

TEST_F(EtcdTlsTest, MetricsAreReadWithTheSameCertificates) {
  const std::string& member = cluster_->options().endpoints[0];
  EXPECT_TRUE(EtcdLinks(ours_).Ask(member).has_value());
  EXPECT_FALSE(EtcdLinks(others_).Ask(member).has_value());
}

TEST_F(EtcdTlsTest, MetricsThatCannotBeReadAreReported) {
  EtcdLinks links(others_);
  for (int i = 0; i < 200 && links.unknown().empty(); ++i) {
    links.Poll({{7, cluster_->options().endpoints[0]}});
    reactor_.RunUntil([] { return false; }, Duration::Millis(50));
  }
  EXPECT_TRUE(links.unknown().contains(7));
}

TEST_F(EtcdTlsTest, SaysInOneSentenceWhoseCertificateIsWrong) {
  EXPECT_EQ(Ask(ours_), "");
  const std::string member = "etcd at " + cluster_->options().endpoints[0];
  EtcdOptions wrong = ours_;
  wrong.authority_path = others_.authority_path;
  EXPECT_EQ(Ask(wrong),
            member + ": its certificate cannot be verified with " + wrong.authority_path);
  wrong = others_;
  wrong.authority_path = ours_.authority_path;
  EXPECT_EQ(Ask(wrong),
            member + ": it closed the connection; it probably refuses " + wrong.certificate_path);
  EXPECT_EQ(Ask({}), member + ": it closed the connection; it probably expects TLS");
}

TEST_F(EtcdTlsTest, NamesTheFileThatCannotBeUsed) {
  EtcdOptions wrong = ours_;
  wrong.key_path = others_.key_path;
  EXPECT_EQ(Ask(wrong), "etcd: " + wrong.key_path + " cannot be used: key values mismatch");
  wrong.key_path = PathOf("key");
  EXPECT_EQ(Ask(wrong), "etcd: " + wrong.key_path + " cannot be read");
  wrong.authority_path = PathOf("authority");
  std::ofstream(wrong.authority_path) << "rubbish";
  wrong.key_path = ours_.key_path;
  EXPECT_EQ(Ask(wrong),
            "etcd: " + wrong.authority_path + " cannot be used: no certificate or crl found");
}

}  // namespace
}  // namespace storpool::env
