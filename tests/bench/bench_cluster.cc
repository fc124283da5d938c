#include "tests/bench/bench_cluster.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <future>
#include <random>
#include <thread>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/embed/cluster_file.h"
#include "lib/env/posix/file_log.h"
#include "nlohmann/json.hpp"

namespace storpool::bench {
namespace {

// A TCP port of loopback that is free, and that the kernel gives to nobody who asks for any: else
// another's connection could have it before the daemon that it is for.
absl::StatusOr<uint16_t> FreePort() {
  uint32_t first_of_kernel = 32768;
  std::ifstream("/proc/sys/net/ipv4/ip_local_port_range") >> first_of_kernel;
  first_of_kernel = std::clamp(first_of_kernel, 4096u, 65535u);
  const uint32_t lowest = std::min(10000u, first_of_kernel - 2000);
  std::random_device random;
  for (int tries = 0; tries < 1000; ++tries) {
    const auto port = static_cast<uint16_t>(lowest + random() % (first_of_kernel - lowest));
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    sockaddr_in address = {};
    address.sin_family = AF_INET;
    address.sin_port = htons(port);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    const auto* raw = reinterpret_cast<const sockaddr*>(&address);
    const bool good = fd >= 0 && bind(fd, raw, sizeof address) == 0;
    if (fd >= 0) close(fd);
    if (good) return port;
  }
  return absl::ResourceExhaustedError("no TCP port of loopback is free");
}

}  // namespace

absl::StatusOr<std::unique_ptr<BenchCluster>> BenchCluster::Start(const ClusterOptions& options) {
  std::unique_ptr<BenchCluster> cluster(new BenchCluster(options));
  const absl::Status started = cluster->StartAll();
  if (started.ok()) return cluster;
  const absl::Status ended = cluster->Check();  // says more
  return ended.ok()
             ? started
             : absl::Status(started.code(), absl::StrCat(started.message(), "\n", ended.message()));
}

BenchCluster::~BenchCluster() {
  client_.reset();
  daemons_.clear();
  if (a_disk_fd_ >= 0) close(a_disk_fd_);
}

absl::Status BenchCluster::StartAll() {
  absl::StatusOr<std::unique_ptr<ScratchFolder>> folder = ScratchFolder::Make(options_.folder);
  if (!folder.ok()) return folder.status();
  folder_ = *std::move(folder);
  for (const auto step : {&BenchCluster::MakeDisks, &BenchCluster::StartDaemons,
                          &BenchCluster::StartClient, &BenchCluster::MakeVolume}) {
    const absl::Status done = (this->*step)();
    if (!done.ok()) return done;
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> BenchCluster::PathOf(const std::string& program) const {
  if (options_.programs.empty()) return ProgramPath(program);
  return options_.programs + program.substr(program.rfind('/'));
}

std::vector<int> BenchCluster::DisksOf(int first_node, int last_node) const {
  std::vector<int> disks;
  for (int node = first_node; node <= last_node; ++node) {
    for (int i = 1; i <= options_.disks_per_node; ++i) disks.push_back(100 * node + i);
  }
  return disks;
}

std::string BenchCluster::DiskPath(int disk) const {
  return absl::StrCat(options_.folder, "/disk", disk);
}

absl::StatusOr<std::string> BenchCluster::Control(std::vector<std::string> words) const {
  words.insert(words.begin(), {storpoolctl_, absl::StrCat("--metadata=", metadata_address_)});
  return RunToEnd({std::move(words), {}});
}

// What the file holds stays.
absl::Status BenchCluster::TakeSpace(const std::string& path, uint64_t bytes) {
  const int fd = open(path.c_str(), O_RDWR | O_CLOEXEC);
  if (fd < 0) return absl::ErrnoToStatus(errno, path);
  const int failed = posix_fallocate(fd, 0, static_cast<off_t>(bytes));
  close(fd);
  return failed == 0 ? absl::OkStatus() : absl::ErrnoToStatus(failed, "no space for " + path);
}

absl::Status BenchCluster::MakeDisks() {
  const absl::StatusOr<std::string> program = PathOf("cli/storpoolctl");
  if (!program.ok()) return program.status();
  storpoolctl_ = *program;
  const absl::StatusOr<uint16_t> port = FreePort();
  if (!port.ok()) return port.status();
  metadata_address_ = absl::StrCat("127.0.0.1:", *port);
  const auto made = Control({"metadata", "init", options_.folder + "/metadata"});
  if (!made.ok()) return made.status();
  const std::string key = options_.folder + "/disk-key";
  if (options_.encrypts_disks) {
    const auto generated = Control({"disk", "key", "generate", key});
    if (!generated.ok()) return generated.status();
    options_.node_environment.push_back("STORPOOL_NODE_DISK_KEY=" + key);
  }
  const std::string size = absl::StrCat(options_.disk_bytes >> 20, "M");
  for (const int id : AllDisks()) {
    std::vector<std::string> words = {"disk", "init", DiskPath(id), "id",         absl::StrCat(id),
                                      "size", size,   "cluster",    ClusterFile()};
    if (options_.encrypts_disks) words.insert(words.end(), {"key", key});
    const auto disk = Control(words);
    if (!disk.ok()) return disk.status();
    if (options_.preallocate) {
      const absl::Status taken = TakeSpace(DiskPath(id), options_.disk_bytes);
      if (!taken.ok()) return taken;
    }
  }
  return absl::OkStatus();
}

absl::Status BenchCluster::StartDaemon(const std::string& name, const std::string& program,
                                       std::vector<std::string> words) {
  const absl::StatusOr<std::string> path = PathOf(program);
  if (!path.ok()) return path.status();
  words.insert(words.begin(), *path);
  std::vector<std::string> environment = options_.node_environment;
  // Not a flag, which the client of an older release would reject.
  environment.push_back("STORPOOL_CLIENT_VHOST=" + vhost_folder());
  auto child = Child::Start({std::move(words), std::move(environment)},
                            absl::StrCat(options_.folder, "/", name, ".log"));
  if (child.ok()) daemons_.emplace_back(name, *std::move(child));
  return child.status();
}

absl::Status BenchCluster::StartDaemons() {
  absl::Status started = StartDaemon("metadata", "daemons/metadata/storpool_metadata",
                                     {"--folder=" + options_.folder + "/metadata",
                                      "--listen=" + metadata_address_, "--http=none"});
  // A starting node asks for the feature level to decide on its reactors.
  if (started.ok()) started = WaitForServices(0);
  for (int node = 1; node <= options_.nodes && started.ok(); ++node) {
    std::vector<std::string> disks;
    for (const int id : DisksOf(node, node)) disks.push_back(DiskPath(id));
    started =
        StartDaemon(absl::StrCat("node", node), "daemons/node/storpool_node",
                    {absl::StrCat("--id=", node), "--cluster=" + ClusterFile(),
                     "--metadata=" + metadata_address_, "--disks=" + absl::StrJoin(disks, ",")});
  }
  if (!started.ok()) return started;
  const absl::Status ready = WaitForServices(options_.nodes);
  a_disk_fd_ = open(DiskPath(AllDisks().front()).c_str(), O_RDONLY | O_CLOEXEC);
  a_disk_ = absl::StrCat("/proc/", getpid(), "/fd/", a_disk_fd_);
  // The nodes hold their disks open: without a name they go with the nodes.
  for (const int id : AllDisks()) unlink(DiskPath(id).c_str());
  return ready;
}

absl::Status BenchCluster::StartClient() {
  const auto cluster = embed::LoadClusterFile(ClusterFile());
  if (!cluster.ok()) return cluster.status();
  log_ = env::FileLog::ToStderr(env::LogLevel::kError);
  embed::ClientServerOptions options;
  options.id = ClientId(1);
  options.cluster = *cluster;
  options.metadata = {metadata_address_};
  options.nbd = "";
  options.encryption = options_.encryption;
  options.log = log_.get();
  if (options_.is_restricted) {  // A conversion keeps the id.
    options.host = "restricted";
    SP_ASSIGN_OR_RETURN(client_, embed::ClientServer::Start(options));
    SP_RETURN_IF_ERROR(client_->AwaitRegistered(Duration::Seconds(30)));
    client_.reset();
    SP_ASSIGN_OR_RETURN(const std::string rekey, Control({"-j", "host", options.host, "rekey"}));
    const std::string token = nlohmann::json::parse(rekey)["data"]["token"];
    const std::string path = options_.folder + "/host";
    std::filesystem::copy_file(ClusterFile(), path);
    SP_RETURN_IF_ERROR(Control({"cluster", "join", token, "file", path}).status());
    SP_ASSIGN_OR_RETURN(options.cluster, embed::LoadClientFile(path));
  }
  auto client = embed::ClientServer::Start(options);
  if (!client.ok()) return client.status();
  client_ = *std::move(client);
  return WaitForServices(options_.nodes + 1);
}

absl::Status BenchCluster::StartClientDaemon() {
  if (!client_daemons().empty()) return absl::OkStatus();
  for (std::string* address : {&nbd_address_, &iscsi_address_}) {
    const absl::StatusOr<uint16_t> port = FreePort();
    if (!port.ok()) return port.status();
    *address = absl::StrCat("127.0.0.1:", *port);
  }
  SP_RETURN_IF_ERROR(StartDaemon(
      "client", "daemons/client/storpool_client",
      {absl::StrCat("--id=", kDaemonClient), "--cluster=" + ClusterFile(),
       "--metadata=" + metadata_address_, "--nbd=" + nbd_address_, "--iscsi=" + iscsi_address_}));
  return WaitForServices(options_.nodes + 2);
}

// A node is up a little before its disks are known.
bool BenchCluster::AllKnown(size_t services, absl::Status* last) const {
  const absl::StatusOr<std::string> list = Control({"-j", "service", "list"});
  const absl::StatusOr<std::string> disks = Control({"-j", "disk", "list"});
  *last = list.ok() ? disks.status() : list.status();
  if (!last->ok()) return false;
  size_t up = 0;
  const auto known = nlohmann::json::parse(*list);
  for (const auto& service : known["data"]) {
    if (service["kind"] != "metadata" && service["up"].get<bool>()) ++up;
  }
  return services == 0 ||
         (up >= services && nlohmann::json::parse(*disks)["data"].size() == AllDisks().size());
}

absl::Status BenchCluster::WaitForServices(size_t count) {
  absl::Status last;
  for (int tries = 0; tries < 300; ++tries) {
    const absl::Status running = Check();
    if (!running.ok()) return running;
    if (AllKnown(count, &last)) return absl::OkStatus();
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
  }
  return absl::DeadlineExceededError(
      absl::StrCat("metadata does not know all services after 30 s; ", last.message()));
}

absl::Status BenchCluster::MakeVolume() {
  std::vector<std::string> group = {"placementGroup", "default", "create"};
  for (const int id : AllDisks()) {
    group.insert(group.end(), {"addDisk", absl::StrCat(id)});
  }
  SP_RETURN_IF_ERROR(Control(group).status());
  SP_RETURN_IF_ERROR(
      Control({"template", "t", "create", "replication", absl::StrCat(options_.replicas)})
          .status());
  for (const std::string& volume : options_.volumes) SP_RETURN_IF_ERROR(AddVolume(volume, 1));
  return absl::OkStatus();
}

absl::Status BenchCluster::AddVolume(const std::string& name, int client) {
  const std::string size = absl::StrCat(options_.volume_bytes >> 20, "M");
  SP_RETURN_IF_ERROR(Control({"volume", name, "create", "size", size, "template", "t"}).status());
  if (client == 0) return absl::OkStatus();
  return Control({"attach", "volume", name, "client", absl::StrCat(client)}).status();
}

absl::StatusOr<std::string> BenchCluster::GlobalIdOf(const std::string& volume) const {
  const absl::StatusOr<std::string> info = Control({"-j", "volume", volume, "info"});
  if (!info.ok()) return info.status();
  return nlohmann::json::parse(*info)["data"]["globalId"].get<std::string>();
}

absl::StatusOr<uint64_t> BenchCluster::UsableBytes() const {
  for (int tries = 0; tries < 300; ++tries) {
    const absl::StatusOr<std::string> capacity = Control({"-j", "capacity"});
    if (!capacity.ok()) return capacity.status();
    const auto usable_bytes = nlohmann::json::parse(*capacity)["data"]["usable"].get<uint64_t>();
    // Less: a disk has not sent its first heartbeat yet.
    if (usable_bytes > (AllDisks().size() - 1) * options_.disk_bytes) return usable_bytes;
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
  }
  return absl::DeadlineExceededError("not all disks have reported their space after 30 s");
}

void BenchCluster::OnReactor(const std::function<void(block::BlockDevice&)>& fn) {
  // Shared: the reactor may still be inside set_value when this thread goes on.
  const auto done = std::make_shared<std::promise<void>>();
  client_->WithDevice(options_.volumes[0], [&fn, done](embed::ClientServer::Device device) {
    SP_CHECK(device != nullptr);  // attached, and nobody detaches it
    fn(*device);
    done->set_value();
  });
  done->get_future().wait();
}

absl::StatusOr<embed::ClientServer::Device> BenchCluster::Await(const std::string& name) {
  embed::ClientServer::Device found;
  const absl::Status status =
      client_->AwaitDevice(name, Duration::Seconds(30),
                           [&found](embed::ClientServer::Device device) { found = device; });
  if (!status.ok()) return status;
  return found;
}

void BenchCluster::Run(const std::function<void()>& fn) {
  client_->Run([&fn] { fn(); });
}

std::vector<pid_t> BenchCluster::metadata_and_nodes() const {
  std::vector<pid_t> pids;
  for (int i = 0; i <= options_.nodes; ++i) pids.push_back(daemons_[i].second.pid());
  return pids;
}

std::vector<pid_t> BenchCluster::client_daemons() const {
  if (daemons_.back().first != "client") return {};
  return {daemons_.back().second.pid()};
}

std::vector<pid_t> BenchCluster::nodes() const {
  const std::vector<pid_t> all = metadata_and_nodes();
  return {all.begin() + 1, all.end()};
}

absl::Status BenchCluster::Check() {
  for (auto& [name, child] : daemons_) {
    if (child.Running()) continue;
    return absl::InternalError(
        absl::StrCat(name, " ended:\n", TailOf(absl::StrCat(options_.folder, "/", name, ".log"))));
  }
  return absl::OkStatus();
}

}  // namespace storpool::bench
