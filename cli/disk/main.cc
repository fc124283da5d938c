// storpool_disk: disks whose node does not run.
#include <unistd.h>

#include <algorithm>
#include <array>
#include <iostream>
#include <string>
#include <string_view>
#include <vector>

#include "cli/disk/session.h"
#include "lib/env/nvme/binding.h"
#include "lib/env/nvme/protocol.h"
#include "lib/env/posix/drive_requests.h"
#include "lib/server/config/settings.h"
#include "lib/server/process/program.h"

namespace storpool::cli {
namespace {

constexpr char kUsage[] = R"(Inspects the disks of a stopped node. It never writes to them.

  storpool_disk [-j] info DISK...         show identity and space usage
  storpool_disk [-j] verify DISK...       read everything and report damage
  storpool_disk [-j] dump DISK [SEGMENT]  print batches and records
  storpool_disk [-j] saved DISK [DIR]     list the blocks that were replaced since
                                          mirrors differed; copy them to DIR
  storpool_disk [-j] list DISK...         list volumes and snapshots
  storpool_disk [-j] export WHAT FILE DISK...
                                          copy an image to a new raw file; WHAT is
                                          a volume id, or an image from list
  storpool_disk [-j] salvage DISK TARGET  make a repaired copy of a damaged disk,
                                          in a new file or on a blank device
  storpool_disk [-j] rebuild-metadata FOLDER DISK...
                                          rebuild metadata if it and all backups
                                          are lost; FOLDER has the cluster file
  storpool_disk [-j] summary FILE DISK... write a file that stands in for these
                                          disks in rebuild-metadata elsewhere

For the user-space NVMe driver, as root:
  storpool_disk [-j] bind ADDRESS         bind an unused drive to vfio-pci
  storpool_disk [-j] unbind ADDRESS       return it to the kernel driver
For udev and systemd:
  storpool_disk identify DEVICE           print STORPOOL_DISK=ID if it is a disk
  storpool_disk serve                     serve one drive request from a node

DISK is a file, a device or nvme:ADDRESS; a range of one is DISK@OFFSET+SIZE.
-j: JSON, one value per line.
--key=SOURCE: the key of encrypted disks: a file, credential:NAME or
  command:PROGRAM; default: STORPOOL_NODE_DISK_KEY.
Exit code 0: success; 1: failure; 2: usage error; 3: damaged or incomplete.
)";

DiskExit Serve(DiskSession&, const std::vector<std::string>&) {
  env::ServeDriveConnection(STDIN_FILENO, STDOUT_FILENO);
  return kAllWell;
}

template <bool binds>
DiskExit ChangeDriver(DiskSession& session, const std::vector<std::string>& words) {
  const absl::StatusOr<std::string> address =
      env::nvme::ParsePciAddress(words[0].starts_with("nvme:") ? words[0].substr(5) : words[0]);
  if (!address.ok()) return session.Complain(address.status(), kMisused);
  const env::nvme::Bindings bindings;
  const absl::Status status = binds ? bindings.Bind(*address) : bindings.Unbind(*address);
  if (!status.ok()) return session.Complain(status);
  session.Print({{"address", *address}, {"bound", binds}},
                binds ? "it is the disk nvme:" + *address + " now\n"
                      : *address + " is bound to the kernel driver\n");
  return kAllWell;
}

struct DiskCommand {
  std::string_view name;
  size_t words_min, words_max;
  DiskExit (*run)(DiskSession&, const std::vector<std::string>&);
};
constexpr std::array<DiskCommand, 13> kCommands = {
    {{"info", 1, SIZE_MAX, ShowDisks},
     {"verify", 1, SIZE_MAX, VerifyDisks},
     {"dump", 1, 2, DumpDisk},
     {"saved", 1, 2, ShowSavedBlocks},
     {"list", 1, SIZE_MAX, ListVolumes},
     {"export", 3, SIZE_MAX, ExportVolume},
     {"salvage", 2, 2, SalvageDisk},
     {"summary", 2, SIZE_MAX, SummarizeDisks},
     {"rebuild-metadata", 2, SIZE_MAX, RebuildMetadata},
     {"bind", 1, 1, ChangeDriver<true>},
     {"unbind", 1, 1, ChangeDriver<false>},
     {"identify", 1, 1, IdentifyDisk},
     {"serve", 0, 0, Serve}}};

DiskExit Misused(const std::string& why) {
  std::cerr << "storpool_disk: " << why << "; see storpool_disk --help\n";
  return kMisused;
}

std::string ConfiguredKey() {
  auto files = server::LoadSettings(server::SettingsPath(), server::HostName());
  server::Settings settings = files.ok() ? files->values : server::Settings();
  server::AddEnvironment(environ, settings);
  return settings["STORPOOL_NODE_DISK_KEY"];
}

DiskExit Run(std::vector<std::string> words) {
  constexpr std::string_view kKeyOption = "--key=";
  std::string key;
  std::erase_if(words, [&](const std::string& word) {
    if (word.starts_with(kKeyOption)) key += word.substr(kKeyOption.size()) + ",";
    return word.starts_with(kKeyOption);
  });
  const bool prints_json = std::erase(words, "-j") > 0;
  for (const std::string& word : words) {
    if (!word.starts_with('-')) continue;
    if (word == "--version") {
      std::cout << "storpool_disk " << server::kVersion << "\n";
    } else if (word == "--help" || word == "-h") {
      std::cout << kUsage;
    } else {
      return Misused("there is no option " + word);
    }
    return kAllWell;
  }
  if (words.empty()) return Misused("name a command");
  const auto* command = std::ranges::find(kCommands, words.front(), &DiskCommand::name);
  if (command == kCommands.end()) return Misused("there is no command " + words.front());
  words.erase(words.begin());
  if (words.size() < command->words_min || words.size() > command->words_max) {
    return Misused(std::string(command->name) + (words.size() < command->words_min
                                                     ? " needs more arguments"
                                                     : " takes fewer arguments"));
  }
  DiskSession session(prints_json, key.empty() ? ConfiguredKey() : key);
  const DiskExit code = command->run(session, words);
  return std::cout.flush() ? code : session.Complain(absl::UnknownError("cannot write the output"));
}

}  // namespace
}  // namespace storpool::cli

int main(int argc, char** argv) { return storpool::cli::Run({argv + 1, argv + argc}); }
