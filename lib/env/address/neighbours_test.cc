// An address moves between two machines, and a third one notices: each is a network namespace that
// the test makes, joined with the others by a bridge.
#include <arpa/inet.h>
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sched.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <functional>
#include <memory>
#include <string>
#include <thread>

#include "absl/strings/str_cat.h"
#include "lib/env/address/announcement.h"
#include "lib/env/address/interface_addresses.h"
#include "lib/env/address/rights.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/socket_address.h"

namespace storpool::env {
namespace {

std::string Ip(const std::string& words) {
  const std::unique_ptr<FILE, int (*)(FILE*)> output(popen(("ip " + words + " 2>&1").c_str(), "r"),
                                                     pclose);
  std::string text;
  std::array<char, 4096> piece;
  while (size_t got = fread(piece.data(), 1, piece.size(), output.get())) {
    text.append(piece.data(), got);
  }
  return text;
}

bool Has(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

bool BecomesTrue(const std::function<bool()>& condition) {
  for (int i = 0; i < 100; ++i) {
    if (condition()) return true;
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  }
  return false;
}

// This process is root in the first, whoever it was before.
absl::Status EnterNamespaces() {
  const uid_t user = getuid();
  const gid_t group = getgid();
  if (unshare(CLONE_NEWUSER | CLONE_NEWNET) != 0) return absl::ErrnoToStatus(errno, "unshare");
  std::ofstream("/proc/self/setgroups") << "deny";
  std::ofstream("/proc/self/uid_map") << "0 " << user << " 1";
  std::ofstream("/proc/self/gid_map") << "0 " << group << " 1";
  const std::string said = Ip("link add lan type bridge");
  return said.empty() ? absl::OkStatus() : absl::UnavailableError(said);
}

class Machine {
 public:
  // Joined with the bridge of `third`, or that one itself.
  Machine(const Machine* third, int number) {
    if (third != nullptr) unshare(CLONE_NEWNET);
    file_ = std::make_unique<Descriptor>(open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC));
    Ip("link set lo up");
    if (third != nullptr) {
      const std::string own = absl::StrCat("/proc/", getpid(), "/fd/", file_->fd());
      third->Enter();
      Ip(absl::StrCat("link add port", number, " type veth peer name lan address ",
                      Hardware(number), " netns ", own));
      Ip(absl::StrCat("link set port", number, " master lan up"));
      Enter();
    }
    Ip(absl::StrCat("address add 10.9.8.", number, "/24 dev lan"));
    Ip(absl::StrCat("address add fd09::", number, "/64 dev lan nodad"));
    Ip("link set lan up");
  }

  // What this thread does from now on happens there.
  void Enter() const { ASSERT_EQ(setns(file_->fd(), CLONE_NEWNET), 0) << strerror(errno); }

  static std::string Hardware(int number) { return absl::StrCat("02:00:00:00:00:0", number); }

 private:
  std::unique_ptr<Descriptor> file_;
};

class NeighboursTest : public testing::Test {
 protected:
  static void SetUpTestSuite() {
    const absl::Status entered = EnterNamespaces();
    if (!entered.ok()) why_not_ = entered.ToString();
  }
  void SetUp() override {
    if (!why_not_.empty()) GTEST_SKIP() << "no network namespaces can be made here: " << why_not_;
    if (third_ == nullptr) {
      third_ = new Machine(nullptr, 3);
      one_ = new Machine(third_, 1);
      two_ = new Machine(third_, 2);
    }
    third_->Enter();
  }

  static InterfaceAddress Parse(const std::string& text) { return *InterfaceAddress::Parse(text); }

  static void Take(const Machine& machine, const InterfaceAddress& address) {
    machine.Enter();
    const absl::StatusOr<int> interface = HoldAddress(address);
    ASSERT_TRUE(interface.ok()) << interface.status();
    const absl::Status told = AnnounceAddress(address, *interface);
    EXPECT_TRUE(told.ok()) << told;
    third_->Enter();
  }

  // Sends something there, so that the kernel has to know the neighbour.
  static void Talk(const InterfaceAddress& address) {
    SocketAddress to = *SocketAddress::Parse(address.WithPort("9"));
    const Descriptor socket(::socket(address.family(), SOCK_DGRAM | SOCK_CLOEXEC, 0));
    EXPECT_EQ(sendto(socket.fd(), "x", 1, 0, to.raw(), to.size_bytes), 1) << strerror(errno);
  }

  static void MovesAndIsNoticed(const InterfaceAddress& address) {
    const auto is_known_at = [&](int number) {
      return Has(Ip("neighbour show " + address.Host()), Machine::Hardware(number));
    };
    Take(*one_, address);
    EXPECT_TRUE(BecomesTrue([&] {
      Talk(address);
      return is_known_at(1);
    })) << Ip("neighbour show");
    // The first one still has it, as if its process had been killed.
    Take(*two_, address);
    EXPECT_TRUE(BecomesTrue([&] { return is_known_at(2); })) << Ip("neighbour show");
    for (const Machine* machine : {one_, two_}) {
      machine->Enter();
      EXPECT_TRUE(Has(Ip("address show lan"), address.ToString()));
      EXPECT_TRUE(ReleaseAddress(address).ok());
      EXPECT_FALSE(Has(Ip("address show lan"), address.ToString()));
      EXPECT_TRUE(ReleaseAddress(address).ok());
    }
  }

  static inline std::string why_not_;
  static inline Machine *one_ = nullptr, *two_ = nullptr, *third_ = nullptr;
};

TEST_F(NeighboursTest, NoticeThatAnAddressMoves) { MovesAndIsNoticed(Parse("10.9.8.100/24")); }

TEST_F(NeighboursTest, NoticeThatAnAddressOfIPv6Moves) { MovesAndIsNoticed(Parse("fd09::99/64")); }

TEST_F(NeighboursTest, AProbeFindsOnlyAnotherMachineThatHasTheAddress) {
  one_->Enter();
  for (const auto& [taken, unused] :
       {std::pair{"10.9.8.2/24", "10.9.8.100/24"}, {"fd09::2/64", "fd09::99/64"}}) {
    const int interface = FindHome(Parse(taken))->interface;
    absl::Status found;
    // A link that has just come up may not carry multicast yet.
    EXPECT_TRUE(BecomesTrue([&, taken = taken] {
      found = ProbeAddress(Parse(taken), interface);
      return absl::IsAlreadyExists(found);
    })) << found;
    EXPECT_TRUE(Has(std::string(found.message()), Machine::Hardware(2))) << found;
    EXPECT_EQ(ProbeAddress(Parse(unused), interface), absl::OkStatus());
    // As after a crash of the process that held it.
    ASSERT_TRUE(HoldAddress(Parse(unused)).ok());
    EXPECT_EQ(ProbeAddress(Parse(unused), interface), absl::OkStatus());
    EXPECT_TRUE(ReleaseAddress(Parse(unused)).ok());
  }
}

TEST_F(NeighboursTest, AnAddressEndsUnlessItIsHeldAgain) {
  one_->Enter();
  for (const std::string text : {"10.9.8.100/24", "fd09::99/64"}) {
    ASSERT_TRUE(HoldAddress(Parse(text)).ok());
    ASSERT_TRUE(HoldAddress(Parse(text)).ok());
    EXPECT_TRUE(Has(Ip("address show to " + text), "valid_lft 10sec"))
        << Ip("address show to " + text);
    EXPECT_TRUE(ReleaseAddress(Parse(text)).ok());
  }
  // The routes of the machine's own addresses are as they were.
  EXPECT_TRUE(Has(Ip("-6 route show"), "fd09::/64 dev lan"));
  EXPECT_FALSE(Has(Ip("-6 route show"), "expires")) << Ip("-6 route show");
}

TEST_F(NeighboursTest, AConfiguredAddressIsLeftAlone) {
  one_->Enter();
  const absl::Status held = HoldAddress(Parse("10.9.8.1/24")).status();
  EXPECT_TRUE(absl::IsAlreadyExists(held)) << held;
  EXPECT_TRUE(Has(std::string(held.message()), "10.9.8.1 was put on lan")) << held;
  EXPECT_TRUE(absl::IsAlreadyExists(ReleaseAddress(Parse("10.9.8.1/24"))));
  EXPECT_TRUE(Has(Ip("address show lan"), "10.9.8.1/24"));
}

TEST_F(NeighboursTest, ANetworkThatIsNowhereNeedsAnInterface) {
  one_->Enter();
  const absl::Status nowhere = HoldAddress(Parse("10.7.7.9/24")).status();
  EXPECT_TRUE(absl::IsNotFound(nowhere)) << nowhere;
  EXPECT_TRUE(Has(std::string(nowhere.message()), "10.7.7.9/24@INTERFACE")) << nowhere;
  const absl::Status unknown = HoldAddress(Parse("10.7.7.9/24@eth7")).status();
  EXPECT_TRUE(absl::IsNotFound(unknown)) << unknown;
  ASSERT_TRUE(HoldAddress(Parse("10.7.7.9/24@lan")).ok());
  EXPECT_TRUE(Has(Ip("address show lan"), "10.7.7.9/24"));
  EXPECT_TRUE(ReleaseAddress(Parse("10.7.7.9/24")).ok());
  EXPECT_FALSE(Has(Ip("address show lan"), "10.7.7.9/24"));
}

TEST_F(NeighboursTest, WhoHasNoRightsIsToldWhich) {
  one_->Enter();
  const InterfaceAddress address = Parse("10.9.8.100/24");
  const absl::StatusOr<int> interface = HoldAddress(address);
  ASSERT_TRUE(interface.ok()) << interface.status();
  std::thread without([&] {
    LimitAddressRights(false);
    const absl::Status held = HoldAddress(address).status();
    EXPECT_TRUE(absl::IsPermissionDenied(held)) << held;
    EXPECT_TRUE(Has(std::string(held.message()), "CAP_NET_ADMIN")) << held;
    EXPECT_TRUE(absl::IsPermissionDenied(ReleaseAddress(address)));
    for (const InterfaceAddress& one : {address, Parse("fd09::1/64")}) {
      const absl::Status told = AnnounceAddress(one, *interface);
      EXPECT_TRUE(absl::IsPermissionDenied(told)) << told;
      EXPECT_TRUE(Has(std::string(told.message()), "CAP_NET_RAW")) << told;
    }
  });
  without.join();
  EXPECT_TRUE(ReleaseAddress(address).ok());
}

}  // namespace
}  // namespace storpool::env
