#include "lib/env/etcd/testing/etcd_cluster.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"

namespace storpool::env {
namespace {

constexpr char kProgram[] = "/usr/bin/etcd";
constexpr std::chrono::seconds kStartMax(20);

// Between fork and exec only what is safe in a process that has threads.
pid_t Spawn(const std::vector<std::string>& command, const std::string& log_path) {
  std::vector<char*> words;
  words.reserve(command.size() + 1);
  for (const std::string& word : command) words.push_back(const_cast<char*>(word.c_str()));
  words.push_back(nullptr);
  const int log = open(log_path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  SP_CHECK(log >= 0);
  const pid_t parent = getpid();
  const pid_t pid = fork();
  SP_CHECK(pid >= 0);
  if (pid == 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent) _exit(127);  // the test ended meanwhile
    dup2(log, STDOUT_FILENO);
    dup2(log, STDERR_FILENO);
    execv(words[0], words.data());
    _exit(127);
  }
  close(log);
  return pid;
}

// Leaves it to be waited for.
bool HasEnded(pid_t pid) {
  siginfo_t info = {};
  return waitid(P_PID, static_cast<id_t>(pid), &info, WEXITED | WNOHANG | WNOWAIT) != 0 ||
         info.si_pid == pid;
}

std::string TextOf(const std::string& path) {
  std::ifstream file(path);
  return {std::istreambuf_iterator<char>(file), {}};
}

}  // namespace

int ReservePort(std::vector<int>& sockets) {
  const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  const int on = 1;
  SP_CHECK(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0);
  sockaddr_in address = {};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t size = sizeof address;
  SP_CHECK(bind(fd, reinterpret_cast<const sockaddr*>(&address), size) == 0);
  SP_CHECK(getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size) == 0);
  sockets.push_back(fd);
  return ntohs(address.sin_port);
}

absl::StatusOr<std::unique_ptr<EtcdCluster>> EtcdCluster::Make(const std::string& folder,
                                                               int members,
                                                               const EtcdOptions& secured) {
  if (access(kProgram, X_OK) != 0) {
    return absl::NotFoundError(absl::StrCat(kProgram, " is missing: apt install etcd-server"));
  }
  if (!std::filesystem::create_directory(folder)) {
    return absl::AlreadyExistsError(absl::StrCat(folder, " is there already"));
  }
  std::unique_ptr<EtcdCluster> cluster(new EtcdCluster(folder, secured));
  cluster->members_.resize(static_cast<size_t>(members));
  cluster->SetCommands();
  for (int i = 0; i < members; ++i) cluster->Start(i);
  for (const Member& member : cluster->members_) {
    SP_RETURN_IF_ERROR(cluster->WaitUntilItServes(member));
  }
  return cluster;
}

EtcdCluster::EtcdCluster(std::string folder, EtcdOptions options)
    : folder_(std::move(folder)), options_(std::move(options)) {}

EtcdCluster::~EtcdCluster() {
  for (size_t i = 0; i < members_.size(); ++i) {
    if (members_[i].pid >= 0) Kill(static_cast<int>(i));
    for (const int fd : members_[i].reserved) close(fd);
  }
  std::filesystem::remove_all(folder_);
}

void EtcdCluster::SetCommands() {
  const bool secured = !options_.authority_path.empty();
  std::string all;
  for (size_t i = 0; i < members_.size(); ++i) {
    Member& member = members_[i];
    member.client_port = ReservePort(member.reserved);
    member.peer_port = ReservePort(member.reserved);
    member.log_path = absl::StrCat(folder_, "/", i, ".log");
    absl::StrAppend(&all, i == 0 ? "" : ",", i, "=http://127.0.0.1:", member.peer_port);
    options_.endpoints.push_back(absl::StrCat("127.0.0.1:", member.client_port));
  }
  for (size_t i = 0; i < members_.size(); ++i) {
    const std::string client =
        absl::StrCat(secured ? "https://" : "http://", options_.endpoints[i]);
    const std::string peer = absl::StrCat("http://127.0.0.1:", members_[i].peer_port);
    members_[i].command = {kProgram,
                           absl::StrCat("--name=", i),
                           absl::StrCat("--data-dir=", folder_, "/", i),
                           "--listen-client-urls=" + client,
                           "--advertise-client-urls=" + client,
                           "--listen-peer-urls=" + peer,
                           "--initial-advertise-peer-urls=" + peer,
                           "--initial-cluster=" + all,
                           "--heartbeat-interval=50",
                           "--election-timeout=500"};
    if (!secured) continue;
    for (const std::string& flag :
         {"--trusted-ca-file=" + options_.authority_path,
          "--cert-file=" + options_.certificate_path, "--key-file=" + options_.key_path,
          std::string("--client-cert-auth")}) {
      members_[i].command.push_back(flag);
    }
  }
}

absl::Status EtcdCluster::WaitUntilItServes(const Member& member) const {
  const auto end = std::chrono::steady_clock::now() + kStartMax;
  while (TextOf(member.log_path).find("ready to serve client requests") == std::string::npos) {
    if (HasEnded(member.pid) || std::chrono::steady_clock::now() > end) {
      return absl::UnavailableError(absl::StrCat("etcd does not serve: ", TextOf(member.log_path)));
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
  return absl::OkStatus();
}

void EtcdCluster::Start(int member) {
  Member& started = members_.at(static_cast<size_t>(member));
  SP_CHECK(started.pid < 0);
  started.pid = Spawn(started.command, started.log_path);
}

void EtcdCluster::Kill(int member) {
  const pid_t pid = std::exchange(members_.at(static_cast<size_t>(member)).pid, -1);
  SP_CHECK(pid > 0 && kill(pid, SIGKILL) == 0);
  waitpid(pid, nullptr, 0);
}

// Its other threads go on until the one that takes the signal has had a core.
void EtcdCluster::Stop(int member) {
  const pid_t pid = members_.at(static_cast<size_t>(member)).pid;
  SP_CHECK(kill(pid, SIGSTOP) == 0);
  siginfo_t info = {};
  SP_CHECK(waitid(P_PID, static_cast<id_t>(pid), &info, WSTOPPED | WEXITED | WNOWAIT) == 0);
}

void EtcdCluster::Continue(int member) {
  SP_CHECK(kill(members_.at(static_cast<size_t>(member)).pid, SIGCONT) == 0);
}

}  // namespace storpool::env
