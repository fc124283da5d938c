#include "cli/machine/shares.h"

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "absl/strings/str_cat.h"
#include "lib/base/size.h"

namespace storpool::cli {
namespace {

enum ShareFile : uint8_t {
  kSlice,
  kMetadataUnit,
  kNodeUnit,
  kNodesUnit,
  kClientUnit,
  kGuests,
  kSystem,
  kUsers,
  kInit,
  kManager
};

// One for the thread of each daemon.
constexpr size_t kCoresUsual = 3;
constexpr uint64_t kSystemParts = 16;  // the system keeps one of so many of the memory
constexpr uint64_t kSystemBytesMin = 512u << 20;
constexpr char kMadeBy[] =
    "# Made by 'storpoolctl cg conf'; 'storpoolctl cg remove' takes it away.\n";

void AddVersion2(MachineShare& share) {
  absl::StrAppend(&share.files[kShareFiles[kSlice]], "AllowedCPUs=", FormatCpus(share.ours),
                  "\nCPUWeight=10000\nMemoryMin=", share.memory_bytes, "\nMemorySwapMax=0\n");
  if (share.others.empty()) return;
  const std::string cpus = absl::StrCat("AllowedCPUs=", FormatCpus(share.others), "\n");
  for (const ShareFile file : {kGuests, kSystem, kUsers})
    share.files[kShareFiles[file]] = "[Slice]\n" + cpus;
  share.files[kShareFiles[kInit]] = "[Scope]\n" + cpus;
}

// There systemd has no cpuset, so cores are given by affinity, which processes inherit.
void AddVersion1(MachineShare& share) {
  share.files[kShareFiles[kSlice]] += "CPUWeight=10000\n";
  for (const ShareFile file : {kMetadataUnit, kNodeUnit, kNodesUnit, kClientUnit}) {
    absl::StrAppend(&share.files[kShareFiles[file]], "CPUAffinity=", FormatCpus(share.ours), "\n");
  }
  if (share.others.empty()) return;
  share.files[kShareFiles[kManager]] =
      absl::StrCat("[Manager]\nCPUAffinity=", FormatCpus(share.others), "\n");
  share.files[kShareFiles[kGuests]] = "[Slice]\n";
}

}  // namespace

absl::StatusOr<MachineShare> PlanShare(const Machine& machine, const ShareWish& wish) {
  const std::vector<Cpus> cores = machine.Cores();
  const size_t count = !wish.is_converged ? cores.size()
                       : wish.cores != 0  ? wish.cores
                                          : std::min(kCoresUsual, cores.size() / 2);
  if (count == 0 || (wish.is_converged && count >= cores.size())) {
    return absl::InvalidArgumentError(absl::StrCat(
        "this machine has ", cores.size(),
        " cores, and one must remain for other processes: specify fewer, or use dedicated"));
  }
  const uint64_t total_bytes = machine.MemoryBytes("MemTotal");
  const uint64_t shared_bytes =
      total_bytes - std::min(total_bytes, std::max(kSystemBytesMin, total_bytes / kSystemParts));
  if (wish.is_converged && wish.memory_bytes >= shared_bytes) {
    return absl::InvalidArgumentError(absl::StrCat(
        FormatSize(wish.memory_bytes), " of memory leave nothing of ", FormatSize(total_bytes),
        " for guests and the system: specify less, or use dedicated"));
  }
  MachineShare share;
  // The last ones: much of the system sticks to the first.
  for (size_t i = 0; i < cores.size(); ++i) {
    (i + count >= cores.size() ? share.ours : share.others)
        .insert(cores[i].begin(), cores[i].end());
  }
  share.memory_bytes = wish.is_converged ? wish.memory_bytes : shared_bytes;
  share.files[kShareFiles[kSlice]] =
      "[Unit]\nDescription=libstorpool: the share of its daemons\n\n[Slice]\n";
  for (const ShareFile file : {kMetadataUnit, kNodeUnit, kNodesUnit, kClientUnit}) {
    share.files[kShareFiles[file]] = "[Service]\nSlice=storpool.slice\n";
  }
  machine.has_cgroup_v2() ? AddVersion2(share) : AddVersion1(share);
  // Memory cannot be promised, only kept from those who would take it.
  if (wish.is_converged) {
    absl::StrAppend(&share.files[kShareFiles[kGuests]],
                    "MemoryMax=", shared_bytes - share.memory_bytes, "\n");
  }
  for (auto& [path, text] : share.files) text.insert(0, kMadeBy);
  return share;
}

absl::Status WriteShare(const Machine& machine, const std::map<std::string, std::string>& files) {
  for (const char* name : kShareFiles) {
    const std::filesystem::path path = machine.root() / name;
    const auto file = files.find(name);
    std::error_code error;
    if (file == files.end()) {
      std::filesystem::remove(path, error);
    } else {
      std::filesystem::create_directories(path.parent_path(), error);
      if (!error && !(std::ofstream(path) << file->second << std::flush))
        error.assign(errno, std::generic_category());
    }
    if (error) {
      return absl::PermissionDeniedError(absl::StrCat("cannot change ", path.string(), ": ",
                                                      error.message(), "; this needs root"));
    }
  }
  return absl::OkStatus();
}

}  // namespace storpool::cli
