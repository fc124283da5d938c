#include "lib/server/listeners/host_keyring.h"

#include <filesystem>
#include <thread>

#include "gtest/gtest.h"
#include "lib/api/keys.h"
#include "lib/env/posix/durable_file.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/env/tls/identity.h"
#include "lib/rpc/key.h"
#include "lib/server/listeners/restricted_keyring.h"

namespace storpool::server {
namespace {

class HostKeyringTest : public testing::Test {
 protected:
  HostKeyringTest() {
    std::filesystem::remove_all(folder);
    std::filesystem::create_directories(folder);
    both.next_secret = embed::DrawSecret(entropy);
    Install(both);
  }
  void Install(const embed::ClusterFile& file) {
    ASSERT_TRUE(env::WriteFileDurably(path, embed::FormatClusterFile(file)).ok());
  }
  std::shared_ptr<HostKeyring> Start() {
    return std::make_shared<HostKeyring>(embed::LoadClusterFile(path).value(),
                                         HostKeyring::Options{folder});
  }
  // A change of the encryption setting also makes it read its files at once.
  static SecurityOrder Order(SecretRotation::Phase phase, WireEncryption wire = {}) {
    SecurityOrder order;
    order.mutable_rotation()->set_phase(phase);
    order.mutable_rotation()->set_number(2);
    order.set_wire(wire);
    return order;
  }
  // "used+other".
  static std::string Numbers(const Keyring& keyring) {
    const ClusterKeys keys = keyring.keys();
    return std::to_string(keys.used.number) +
           (keys.also_accepted ? "+" + std::to_string(keys.also_accepted->number) : "");
  }

  const std::string folder = testing::TempDir() + "/keyring", path = folder + "/cluster";
  env::PosixEntropy entropy;
  const embed::ClusterFile old =
      embed::DrawClusterFile("sofia.one", entropy, embed::Doors::kLocked);
  embed::ClusterFile both = old;
};

TEST_F(HostKeyringTest, EachPhaseOutlastsARestartAndAnOlderOrder) {
  const auto keyring = Start();
  for (const auto& [phase, numbers] : {std::pair(SecretRotation::ADD, "1+2"),
                                       {SecretRotation::SWITCH, "2+1"},
                                       {SecretRotation::RETIRE, "2"}}) {
    EXPECT_EQ(keyring->keys().retirements, 0u);
    keyring->Follow(Order(phase));
    keyring->Follow(SecurityOrder());
    EXPECT_EQ(Numbers(*keyring), numbers);
    EXPECT_EQ(Numbers(*Start()), numbers);
  }
  EXPECT_EQ(keyring->keys().retirements, 1u);
}

TEST_F(HostKeyringTest, AHostThatGetsTheFileLateFollowsThen) {
  Install(old);
  const auto keyring = Start();
  keyring->Follow(Order(SecretRotation::RETIRE));
  EXPECT_EQ(Numbers(*keyring), "1");
  Install(both);
  keyring->Follow(Order(SecretRotation::RETIRE, WIRE_ENCRYPTION_OUTGOING));
  EXPECT_EQ(Numbers(*keyring), "2");
}

TEST_F(HostKeyringTest, TheOldFileOrAForeignOneChangesNothing) {
  const auto keyring = Start();
  keyring->Follow(Order(SecretRotation::RETIRE));
  Install(old);
  keyring->Follow(Order(SecretRotation::RETIRE, WIRE_ENCRYPTION_OUTGOING));
  embed::ClusterFile foreign = embed::DrawClusterFile("sofia.two", entropy, embed::Doors::kLocked);
  foreign.secret_number = 2;
  Install(foreign);
  keyring->Follow(Order(SecretRotation::RETIRE, WIRE_ENCRYPTION_REQUIRED));
  EXPECT_EQ(keyring->keys().used, embed::KeysOf(both).back());
  EXPECT_EQ(keyring->keys().retirements, 1u);
}

TEST_F(HostKeyringTest, EncryptionOutlastsARestartAndNeverFallsBelowTheHostsSetting) {
  Start()->Follow(Order(SecretRotation::NONE, WIRE_ENCRYPTION_REQUIRED));
  EXPECT_EQ(Start()->keys().wire, WireMode::kRequired);
  HostKeyring keyring(old, {folder, WireMode::kOutgoing});
  keyring.Follow(SecurityOrder());
  EXPECT_EQ(keyring.keys().wire, WireMode::kOutgoing);
  EXPECT_EQ(keyring.Report().wire(), WIRE_ENCRYPTION_OFF);
}

TEST_F(HostKeyringTest, TheFileIsSharedOnlyAfterTheRetirementAndWithoutTheOldSecret) {
  const auto keyring = Start();
  for (const auto phase : {SecretRotation::ADD, SecretRotation::SWITCH}) {
    keyring->Follow(Order(phase));
    EXPECT_FALSE(LoadClusterFileToShare(path, *keyring).ok());
  }
  keyring->Follow(Order(SecretRotation::RETIRE));
  const std::string shared =
      embed::FormatClusterFile(LoadClusterFileToShare(path, *keyring).value());
  EXPECT_EQ(embed::KeysOf(embed::ParseClusterFile(shared, "").value()),
            std::vector{embed::KeysOf(both).back()});
}

TEST_F(HostKeyringTest, AServerOfTheOldCaNeverGetsTheNewWord) {
  const auto keyring = Start();
  keyring->Follow(Order(SecretRotation::SWITCH));
  const rpc::Key key = rpc::Key::OfMember(keyring);
  const auto word_for_server_with = [&key](const ClusterKey& secret) {
    const env::ListenerSubject server{"metadata", {rpc::kHostForMembers}, 3600};
    return key.WordFor(env::MakeListenerIdentity(secret.key, server, 0)->certificate);
  };
  const std::vector<ClusterKey> keys = embed::KeysOf(both);
  EXPECT_EQ(word_for_server_with(keys[0]), api::MemberWord(keys[0].key));
  EXPECT_TRUE(word_for_server_with(keys[1]).ends_with(api::MemberWord(keys[1].key)));
}

TEST_F(HostKeyringTest, ARestrictedHostReportsASecretOnlyOnceARestartWouldTrustIt) {
  const std::vector<ClusterKey> secrets = embed::KeysOf(both);
  embed::ClusterFile file = {.name = "sofia.one",
                             .secret = "",
                             .host = {7, "sphost_1", env::ListenerAuthorityKey(secrets[0].key)}};
  HostKey given;
  given.set_key(std::string(32, 'k'));
  for (const ClusterKey& secret : secrets) {
    given.add_fingerprints(secret.fingerprint());
    given.add_authority_keys(env::ListenerAuthorityKey(secret.key));
  }
  const auto trusted_after_restart = [&] {
    const std::string all = RestrictedKeyring(file, folder).KeyForMetadata().CurrentAuthority();
    return all.find("BEGIN") == all.rfind("BEGIN") ? 1 : 2;
  };
  RestrictedKeyring unwritable(file, path + "/no folder"), keyring(file, folder);
  unwritable.Follow(given);
  keyring.Follow(given);
  EXPECT_EQ(trusted_after_restart(), 1);
  while (keyring.Report().also_accepted() != secrets[1].fingerprint()) {
    EXPECT_EQ(unwritable.Report().also_accepted(), 0u);
    std::this_thread::yield();
  }
  EXPECT_EQ(trusted_after_restart(), 2);
  file.host.token = "sphost_2";
  EXPECT_EQ(trusted_after_restart(), 1) << "a rekey forgets what was pushed before";
}

}  // namespace
}  // namespace storpool::server
