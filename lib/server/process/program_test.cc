#include "lib/server/process/program.h"

#include <gtest/gtest.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cstddef>
#include <cstdlib>

#include "absl/synchronization/mutex.h"
#include "lib/env/posix/file_log.h"

namespace storpool::server {
namespace {

TEST(TakeId, IsANumberInItsRange) {
  EXPECT_EQ(TakeId("0", 0, 63).value(), 0);
  EXPECT_EQ(TakeId("4095", 1, 4095).value(), 4095);
  for (const char* text : {"64", "-1", "seven", "99999999999", "1.5"}) {
    const std::string why(TakeId(text, 0, 63).status().message());
    EXPECT_EQ(why.find(std::string("--id=") + text + " is not in 0..63"), 0u) << why;
  }
}

TEST(TakeId, ThatIsMissingIsAskedFor) {
  EXPECT_EQ(TakeId("", 1, 4095).status().message(),
            "give --id, or SP_OURID in /etc/storpool.conf: 1..4095");
}

TEST(CheckGiven, NamesTheFlagAndItsSetting) {
  EXPECT_TRUE(CheckGiven("x", "storpool_node", "--cluster=FILE").ok());
  EXPECT_EQ(CheckGiven("", "storpool_node", "--cluster=FILE").message(),
            "give --cluster=FILE, or STORPOOL_NODE_CLUSTER in /etc/storpool.conf");
}

TEST(Split, AddressesAtCommasAndBlanksPathsAtCommas) {
  const std::vector<std::string> addresses = {"a:1", "b:2", "c:3"};
  EXPECT_EQ(SplitAddresses(" a:1,b:2 , c:3"), addresses);
  EXPECT_EQ(SplitAddresses("a:1 b:2\tc:3,"), addresses);
  EXPECT_EQ(SplitAddresses("a:1,\u00a0b:2 c:3"), addresses);
  EXPECT_TRUE(SplitAddresses(" , ").empty());
  EXPECT_EQ(SplitPaths("/dev/a, /dev/b,,/srv/my disk "),
            (std::vector<std::string>{"/dev/a", "/dev/b", "/srv/my disk"}));
}

TEST(Split, GivesAnAddressWithoutPortMetadatas) {
  EXPECT_EQ(
      SplitAddresses("10.0.0.1,host2 [::1] fe80::7"),
      (std::vector<std::string>{"10.0.0.1:7480", "host2:7480", "[::1]:7480", "[fe80::7]:7480"}));
  const std::vector<std::string> whole = {"[::1]:1", "unix:/run/m", "dns:///m:1"};
  EXPECT_EQ(SplitAddresses("[::1]:1 unix:/run/m dns:///m:1"), whole);
}

// The graph of locks would end the program here.
[[noreturn]] void LockInBothOrders() {
  std::string name = "daemon";
  char* words = name.data();
  ParseFlags(name, "", 1, &words);
  absl::Mutex a, b;
  for (const auto& [first, second] : {std::pair(&a, &b), std::pair(&b, &a)}) {
    const absl::MutexLock outer(first), inner(second);
  }
  _exit(42);
}

TEST(ParseFlags, ADaemonKeepsNoGraphOfItsLocks) {
  EXPECT_EXIT(LockInBothOrders(), testing::ExitedWithCode(42), "");
}

// What a daemon does whose log goes to a pipe, once nobody reads that any more.
[[noreturn]] void LogToNobody() {
  int ends[2];
  if (pipe(ends) != 0 || dup2(ends[1], STDERR_FILENO) < 0) _exit(2);
  Ending ending;
  close(ends[0]);
  env::FileLog::ToStderr(env::LogLevel::kInfo)->Log(env::LogLevel::kInfo, "daemon", "still here");
  ending.Fail("and it says why it ends");
  _exit(ending.Wait() == 1 ? 42 : 3);
}

TEST(Ending, ALogThatNobodyReadsEndsNoDaemon) {
  const pid_t child = fork();
  if (child == 0) LogToNobody();
  int status = 0;
  ASSERT_EQ(waitpid(child, &status, 0), child);
  ASSERT_TRUE(WIFEXITED(status)) << "ended by signal " << WTERMSIG(status);
  EXPECT_EQ(WEXITSTATUS(status), 42);
}

// Runs `daemon` in a process of its own, and returns what it has told systemd.
std::string ToldSystemd(const std::function<void()>& daemon) {
  const std::string name = "@storpool-program-test-" + std::to_string(getpid());
  sockaddr_un address = {};
  address.sun_family = AF_UNIX;
  name.copy(address.sun_path, sizeof(address.sun_path) - 1);
  address.sun_path[0] = '\0';  // what sd_notify(3) writes as @
  const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  EXPECT_EQ(bind(fd, reinterpret_cast<const sockaddr*>(&address),
                 static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + name.size())),
            0);
  const pid_t child = fork();
  if (child == 0) {
    setenv("NOTIFY_SOCKET", name.c_str(), 1);
    daemon();
    _exit(0);
  }
  EXPECT_EQ(waitpid(child, nullptr, 0), child);
  std::string said(100, '\0');
  const ssize_t size = recv(fd, said.data(), said.size(), MSG_DONTWAIT);
  close(fd);
  return said.substr(0, static_cast<size_t>(std::max<ssize_t>(size, 0)));
}

TEST(Ending, SystemdIsToldThatTheDaemonServes) {
  const auto daemon = [] {
    Ending ending;
    ending.Fail("the end of this test's daemon");
    ending.Wait();
  };
  EXPECT_EQ(ToldSystemd(daemon), "READY=1");
}

// A daemon that never gets ready. It is stopped when it logs a line of `level`.
class NeverReady : public env::LogSink {
 public:
  explicit NeverReady(env::LogLevel level) : level_(level) {}
  void operator()() {
    Ending().Wait([] { return false; }, [] { return absl::UnavailableError("no answer"); }, *this,
                  Duration::Millis(30));
  }
  bool Enabled(env::LogLevel) const override { return true; }
  void Log(env::LogLevel level, std::string_view, std::string_view text) override {
    if (level == level_ && text.ends_with(": no answer")) Ending::Stop(text);
  }

 private:
  env::LogLevel level_;
};

TEST(Ending, SystemdIsNotToldWhileTheStartWaits) {
  EXPECT_EQ(ToldSystemd(NeverReady(env::LogLevel::kInfo)), "");
}

TEST(Ending, AStartThatTakesTooLongEndsWithAWarning) {
  EXPECT_EQ(ToldSystemd(NeverReady(env::LogLevel::kWarning)), "READY=1");
}

}  // namespace
}  // namespace storpool::server
