// Crosses every kind of drive content with every command and call that formats or erases. A refusal
// must leave every byte as it was.
#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "cli/commands/run.h"
#include "lib/appliance/appliance.h"
#include "lib/base/check.h"
#include "lib/base/reasons.h"
#include "lib/chunkstore/format/journal.h"
#include "lib/embed/disks/disk_init.h"
#include "lib/embed/disks/disk_key.h"
#include "lib/embed/disks/drive_contents.h"
#include "lib/env/nvme/any_disk.h"
#include "lib/env/posix/file_log.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/host/growth.h"
#include "lib/json/json.h"
#include "lib/remedy/refusal.h"
#include "lib/rpc/channel.h"
#include "lib/server/config/settings.h"
#include "tests/integration/bad_sector.h"
#include "tests/integration/overwrite_tools.h"

namespace storpool::embed {
namespace {

constexpr uint64_t kMib = 1 << 20, kDriveBytes = 64 * kMib;
constexpr uint16_t kServingDisk = 101;
constexpr ClusterUuid kOtherCluster = {7};

class OverwriteTest : public testing::TestWithParam<size_t> {
 protected:
  void SetUp() override {
    std::filesystem::create_directory(folder_);
    ASSERT_EQ(CreateKeyFileIfMissing(key_, entropy_), absl::OkStatus());
    const appliance::ApplianceOptions options = OptionsOf({Blank(4 * kDriveBytes)});
    auto host = appliance::Appliance::OpenHost(options, NewHost());
    ASSERT_EQ(host.status(), absl::OkStatus());
    host_ = *std::move(host);
    layout_ = host::HostLayout::Of(options.directory).value();
    const host::HostConfig config = host::LoadHostConfig(layout_).value();
    cluster_ = config.cluster.uuid;
    serving_disk_ = config.disks.front();
    ASSERT_EQ(Ctl("cluster token"), absl::OkStatus());
    token_ = json::Json::parse(said_)["data"]["token"].get<std::string>();
  }

  void TearDown() override {
    host_.reset();
    std::filesystem::remove_all(folder_);
  }

  std::string NewPath() { return absl::StrCat(folder_, "/", ++paths_); }

  std::string Blank(uint64_t size_bytes = kDriveBytes) {
    const std::string path = NewPath();
    std::ofstream(path).flush();
    std::filesystem::resize_file(path, size_bytes);
    return path;
  }

  // Each has a loopback address in a network that this run has drawn.
  host::HostSetupOptions NewHost() {
    host::HostSetupOptions setup;
    setup.name = absl::StrCat("host", ++hosts_);
    setup.address = absl::StrCat(network_, hosts_);
    setup.front_ends = false;
    setup.on_step = [](const std::string&) {};
    return setup;
  }

  appliance::ApplianceOptions OptionsOf(const HostDrive& drive) {
    appliance::ApplianceOptions options;
    options.directory = NewPath();
    options.disks = {drive};
    options.log = log_.get();
    return options;
  }

  absl::Status Ctl(const std::string& words, bool force = false) {
    std::istringstream in;
    std::ostringstream out, err;
    cli::World world{.in = in,
                     .out = out,
                     .err = err,
                     .settings = server::LoadSettings(layout_.settings, "host1").value().values,
                     .entropy = entropy_,
                     .connect = std::ref(redialer_),
                     .now_seconds = [] { return int64_t{time(nullptr)}; },
                     .sleep = nullptr,
                     .open_editor = nullptr,
                     .run_apart = nullptr};
    const int code =
        cli::Run(absl::StrSplit("-Bj " + words + (force ? " force yes" : ""), ' '), world);
    said_ = out.str();
    return code == 0 ? absl::OkStatus() : absl::UnknownError(said_ + err.str());
  }

  absl::Status SetUpWith(const std::string& path, bool erase, std::optional<std::string> token) {
    host::HostSetupOptions setup = NewHost();
    setup.disks = {{path}};
    setup.erase = erase;
    setup.token = std::move(token);
    NoDaemons daemons;
    const absl::Status done =
        host::SetUpHost(host::HostLayout::Of(NewPath()).value(), setup, daemons).status();
    EXPECT_EQ(rpc::HasReason(done, host::kDiskOfOtherCluster),
              absl::StrContains(done.message(), "another cluster"));
    return absl::IsCancelled(done) ? absl::OkStatus() : done;
  }

  // Returns the path of the disk.
  std::string Make(DiskInitOptions options) {
    if (options.path.empty()) {
      options.path = NewPath();
      options.size_bytes = kDriveBytes;
      options.sparse = true;
    }
    if (options.disk == DiskId()) options.disk = DiskId(--last_disk_);
    EXPECT_EQ(InitDisk(options, entropy_).status(), absl::OkStatus());
    return options.path;
  }

  std::vector<Content> BlankAndForeign() {
    const auto bad_sector = [](uint64_t at) {
      return [at](std::string& path) { WriteAt(path, at, std::string(kBadSector)); };
    };
    return {
        {"blank", kNothing, kNothing, kForce, [](auto&) {}},
        {"unknown data", kForce, kForce, kNever, [](auto& path) { WriteAt(path, 9000, "notes"); }},
        {"a RAID member", kForce, kForce, kNever,
         [](auto& path) { WriteAt(path, kDriveBytes - (64 << 10), "\xfc\x4e\x2b\xa9"); }},
        {"a range of a partitioned drive", kForce, kForce, kNever,
         [](auto& path) {
           std::filesystem::resize_file(path, 2 * kDriveBytes);
           WritePartitionTable(path);
           path += "@64M+64M";
         }},
        {"a partition with a disk", kForce, kForce, kForce,
         [this](auto& path) {
           std::filesystem::resize_file(path, 2 * kDriveBytes);
           Make({.path = path + "@1M+64M", .cluster = kOtherCluster});
           WritePartitionTable(path);
         }},
        {.name = "unknown data in the last MiB",
         .to_format = kNothing,
         .to_set_up = kNothing,
         .to_erase = kForce,
         .make = [](auto& path) { WriteAt(path, kDriveBytes - 9000, "notes"); },
         .to_salvage = kNever},
        {"an unreadable header", kForce, kForce, kNever, bad_sector(0)},
        {"an unreadable sector near the end", kForce, kNever, kNever,
         bad_sector(kDriveBytes - kMib / 2)},
        {"open in another program", kNever, kNever, kNever, [](auto&) {}, false, true},
    };
  }

  std::vector<Content> Disks() {
    const auto disk = [this](const ClusterUuid& cluster, const std::string& key = "") {
      return [=, this](std::string& path) { Make({.path = path, .cluster = cluster, .key = key}); };
    };
    const uint64_t last = chunkstore::SuperblockOffset(kDriveBytes, 1);
    return {
        {"a forgotten disk", kForce, kForce, kNothing, disk(cluster_), true},
        {"a forgotten encrypted disk", kForce, kForce, kNothing, disk(cluster_, key_), true},
        {"a disk that the cluster has", kForce, kForce, kForce,
         [this](auto& path) {
           std::filesystem::resize_file(path, 4 * kDriveBytes);
           WriteAt(path, 0, ReadAt(serving_disk_, 0, chunkstore::kSuperblockBytes));
         },
         true},
        {"another cluster's disk", kForce, kForce, kForce, disk(kOtherCluster)},
        {"another cluster's encrypted disk", kForce, kForce, kForce, disk(kOtherCluster, key_)},
        {"a disk without its first header", kForce, kForce, kForce,
         [=](auto& path) {
           disk(kOtherCluster)(path);
           WriteAt(path, 0, std::string(chunkstore::kSuperblockBytes, '\0'));
         }},
        {"a grown encrypted disk without its first header", kForce, kForce, kForce,
         [=, this](auto& path) {
           disk(kOtherCluster, key_)(path);
           WriteAt(path, 0, std::string(chunkstore::kSuperblockBytes, '\0'));
           std::filesystem::resize_file(path, kDriveBytes + 8 * kMib);
         }},
        {"a disk with both headers damaged", kForce, kForce, kForce,
         [=](auto& path) {
           disk(kOtherCluster)(path);
           for (const uint64_t at : {uint64_t{0}, last}) WriteAt(path, at + 24, "damage");
         }},
        {"a disk of a newer release", kForce, kNever, kForce,
         [=](auto& path) {
           disk(kOtherCluster)(path);
           std::string block = ReadAt(path, 0, chunkstore::kSuperblockBytes);
           const std::span bytes(reinterpret_cast<uint8_t*>(block.data()), block.size());
           chunkstore::Superblock superblock;
           ASSERT_EQ(chunkstore::DecodeSuperblock(bytes, &superblock), absl::OkStatus());
           superblock.format_version = chunkstore::kFormatVersionMax + 1;
           chunkstore::EncodeSuperblock(superblock, bytes);
           WriteAt(path, 0, block);
         }},
    };
  }

  std::vector<Content> Journals() {
    const auto journal = [this](const DiskInitOptions& disk, bool is_released = false) {
      return [=, this](std::string& path) {
        DiskInitOptions options = disk;
        options.journal = path;
        Make(options);
        if (is_released) RemoveCluster(path);
      };
    };
    const DiskInitOptions own{.cluster = cluster_}, other{.cluster = kOtherCluster};
    const DiskInitOptions namesake{.disk = DiskId(kServingDisk), .cluster = kOtherCluster};
    return {
        {"a forgotten disk's journal", kForce, kForce, kNothing, journal(own)},
        {"a forgotten disk's encrypted journal", kForce, kForce, kNothing,
         journal({.cluster = cluster_, .key = key_})},
        {"another cluster's journal", kForce, kForce, kForce, journal(other)},
        {"another cluster's encrypted journal", kForce, kForce, kForce,
         journal({.cluster = kOtherCluster, .key = key_})},
        {"a journal without cluster", kForce, kForce, kForce, journal(other, true)},
        {"the same, of a disk with an id of ours", kForce, kForce, kForce, journal(namesake, true)},
        {"the same, that our disk no longer has", kForce, kForce, kNothing,
         [this](auto& path) {
           const chunkstore::JournalHeader header{.slots = 31,
                                                  .id = DiskAt(serving_disk_).id ^ 1,
                                                  .generation = 1,
                                                  .segment_bytes = 2 * kMib,
                                                  .disk = kServingDisk};
           WriteAt(path, 0, {reinterpret_cast<const char*>(&header), sizeof header});
         }},
    };
  }

  // What another program has written over a forgotten disk or journal, and what only looks so.
  std::vector<Content> Reused() {
    using Change = std::function<void(std::string&)>;
    const auto over = [this](bool is_journal, const std::string& key, const Change& change) {
      return [=, this](std::string& path) {
        Make({.path = is_journal ? "" : path,
              .cluster = cluster_,
              .journal = is_journal ? path : "",
              .key = key});
        change(path);
      };
    };
    const Change swap = [](std::string& path) {
      WriteAt(path, 0, std::string(4086, '\0') + "SWAPSPACE2");
      WriteAt(path, 1024, {"\x01\0\0\0\xff\x3f", 6});
    };
    const Change guest = [](std::string& path) {
      WriteAt(path, kMib, "\x0d\xd0\x01\xc0");
    };  // VMFS
    const Change raid = [](std::string& path) {
      WriteAt(path, kDriveBytes - (64 << 10), "\xfc\x4e\x2b\xa9" + std::string(4092, 0));
    };
    const Change range = [](std::string& path) {
      WritePartitionTable(path);
      std::filesystem::resize_file(path, 2 * kDriveBytes);
      path += "@64M+64M";
    };
    return {
        {"a partition table over a disk", kForce, kForce, kForce,
         over(false, "", WritePartitionTable)},
        {"swap over a disk", kForce, kForce, kForce, over(false, "", swap)},
        {"swap over an encrypted disk", kForce, kForce, kForce, over(false, key_, swap)},
        {"swap over a journal", kForce, kForce, kForce, over(true, "", swap)},
        {"swap over an encrypted journal", kForce, kForce, kForce, over(true, key_, swap)},
        {"a RAID member over a disk", kForce, kForce, kForce, over(false, "", raid), true},
        {"a range behind a partitioned disk", kForce, kForce, kNever, over(false, "", range)},
        {"a guest's signature in a disk", kForce, kForce, kNothing, over(false, "", guest), true},
        {"a guest's signature in a journal", kForce, kForce, kNothing, over(true, "", guest)},
    };
  }

  std::vector<Content> LostHeaders() {
    const auto journal = [this](const std::string& key, size_t lost_bytes, const char* range) {
      return [=, this](std::string& path) {
        Make({.cluster = kOtherCluster, .journal = path, .key = key});
        WriteAt(path, 0, std::string(lost_bytes, '\0'));
        if (*range != 0) std::filesystem::resize_file(path, 2 * kDriveBytes);
        path += range;
      };
    };
    return {
        {"a journal without its first block", kForce, kForce, kForce, journal("", 4096, "")},
        {"the same, encrypted", kForce, kForce, kForce, journal(key_, 4096, "")},
        {"the same, without any mark", kForce, kForce, kForce, journal(key_, kMib, "")},
        {"a range in the first", kNever, kNever, kNever, journal("", 4096, "@4M+64M")},
        {"a range in the second", kNever, kNever, kNever, journal(key_, 4096, "@4M+64M")},
        {"a range in the third", kForce, kForce, kNever, journal(key_, kMib, "@4M+64M")},
    };
  }

  // Of a drive that has a journal at 16M+32M and a disk at 48M+64M, both of another cluster.
  std::vector<Content> Ranges() {
    const auto range = [this](const char* name) {
      return [=, this](std::string& path) {
        std::filesystem::resize_file(path, 112 * kMib + kDriveBytes);
        Make({.path = path + "@48M+64M", .cluster = kOtherCluster, .journal = path + "@16M+32M"});
        path += name;
      };
    };
    return {
        {"a journal and a disk", kForce, kForce, kForce, range("@0+112M")},
        {"the range of a disk", kForce, kForce, kForce, range("@48M+64M")},
        {"a range that cuts a journal", kNever, kNever, kNever, range("@32M+80M")},
        {"a range that cuts a disk", kNever, kNever, kNever, range("@0+80M")},
        {"a blank range beside them", kNothing, kNothing, kForce, range("@112M+64M")},
    };
  }

  std::vector<Way> Commands() {
    return {
        {"disk init", &Content::to_format, true,
         [this](auto& path, bool force) { return Ctl("disk init " + path + " id 9", force); }},
        {"disk init ... journal", &Content::to_format, true,
         [this](auto& path, bool force) {
           return Ctl("disk init " + NewPath() + " id 9 size 64M sparse journal " + path, force);
         }},
        {"disk journal set", &Content::to_format, true,
         [this](auto& path, bool force) {
           return Ctl("disk journal set " + Make({.cluster = cluster_}) + " " + path, force);
         }},
        {"disk erase", &Content::to_erase, true,
         [this](auto& path, bool force) { return Ctl("disk erase " + path, force); }},
        {"storpool_disk salvage", &Content::to_salvage, false,
         [source = Make({.cluster = cluster_})](auto& path, bool) {
           return DiskTool("salvage " + source + " " + path);
         },
         /*takes_ranges=*/false},
    };
  }

  // They write only to a new file, or to what they recognize as theirs.
  std::vector<Way> Refusers() {
    const auto output = [this](const char* command) {
      const auto run = [=, this](auto& path, bool) {
        return Ctl(absl::StrCat(command, " ", FileOf(path)));
      };
      return Way{command, nullptr, false, run, false, "exists"};
    };
    const std::string disk = Make({.cluster = cluster_}), key = NewPath(), link = NewPath();
    EXPECT_EQ(CreateKeyFileIfMissing(key, entropy_), absl::OkStatus());
    std::filesystem::create_symlink(Blank(), link);
    const std::string journaled = Make({.cluster = cluster_, .journal = link});
    return {
        output("metadata backup"),
        output("secret rotate start"),
        output("disk key generate"),
        {"storpool_disk export", nullptr, false,
         [=](auto& path, bool) { return DiskTool("export 1 " + FileOf(path) + " " + disk); }, false,
         "exists"},
        {"storpool_disk summary", nullptr, false,
         [=](auto& path, bool) { return DiskTool("summary " + FileOf(path) + " " + disk); }, false,
         "exists"},
        {"disk key change, with a wrong key", nullptr, false,
         [=, this](auto& path, bool) {
           return Ctl("disk key change " + path + " " + key + " key " + key);
         },
         true, "\"error\""},
        {"disk journal remove, where the journal was", nullptr, true,
         [=, this](auto& path, bool force) {
           std::filesystem::remove(link);
           std::filesystem::create_symlink(FileOf(path), link);
           return Ctl("disk journal remove " + journaled, force);
         },
         false, "its journal"},
        {"disk add", nullptr, false,
         [this](auto& path, bool) { return Ctl("disk add " + path + " server 1"); }, true,
         folder_.c_str(), /*takes_own_disks=*/true},
    };
  }

  // What setup, pods and the C API call. They come last, because a host keeps its own disks.
  std::vector<Way> Calls() {
    return {
        {"cluster create", &Content::to_set_up, true,
         [this](auto& path, bool erase) { return SetUpWith(path, erase, std::nullopt); }},
        {"cluster join", &Content::to_set_up, true,
         [this](auto& path, bool erase) { return SetUpWith(path, erase, token_); }},
        {"a pod's new drive", &Content::to_set_up, false,
         [this](auto& path, bool) { return host::AddHostDisk(layout_, {path}, [](auto&) {}); }},
        {"Appliance::Open", &Content::to_set_up, false,
         [this](auto& path, bool) {
           return appliance::Appliance::Open(OptionsOf({path})).status();
         }},
        {"Appliance::Open, as journal", &Content::to_format, false,
         [this](auto& path, bool) {
           return appliance::Appliance::Open(OptionsOf({Blank(), 0, path})).status();
         }},
        {"Appliance::AddDisk", &Content::to_set_up, false,
         [this](auto& path, bool) { return host_->AddDisk({path}).status(); }},
        {"Appliance::AddDisk, as journal", &Content::to_format, false,
         [this](auto& path, bool) {
           return host_->AddDisk({Blank(), 0, path}).status();
         }},
    };
  }

  // On a copy of `sample`: without force, and then with force unless that has overwritten it.
  void Try(const Content& content, const std::string& sample, const Way& way) {
    const auto before = BytesOf(sample);
    const std::string file = Blank(static_cast<uint64_t>(before.rbegin()->first));
    for (const auto& [at, bytes] : before) WriteAt(file, static_cast<uint64_t>(at), bytes);
    const std::string path = file + sample.substr(FileOf(sample).size());
    const std::string alias = NewPath();
    if (content.is_open) std::filesystem::create_hard_link(file, alias);
    const auto held = content.is_open ? env::nvme::OpenAnyDevice(reactor_, alias).value() : nullptr;
    const bool may_write = way.needs != nullptr && (way.takes_ranges || path == file);
    const Needs needs = may_write ? content.*way.needs : kNever;
    const uint64_t store = DiskAt(path).id;
    for (const bool force : {false, true}) {
      if (force && !way.has_force) break;
      const absl::Status status = way.run(path, force);
      SCOPED_TRACE(absl::StrCat(way.name, force ? " by force: " : ": ", content.name));
      if (content.is_own_disk && way.takes_own_disks && !force && status.ok()) {
        EXPECT_EQ(DiskAt(path).id, store);
        break;
      }
      const bool is_allowed = needs == kNothing || (needs == kForce && force);
      EXPECT_EQ(status.ok(), is_allowed) << status;
      EXPECT_TRUE(content.is_open || absl::StrContains(status.message(), way.refusal)) << status;
      const bool erases_blank = way.needs == &Content::to_erase && content.to_salvage == kNothing;
      EXPECT_EQ(BytesOf(path) != before, is_allowed && !erases_blank);
      if (status.ok()) break;
    }
    std::filesystem::remove(file);
  }

  const std::string folder_ = absl::StrCat(testing::TempDir(), "overwrite", getpid());
  const std::string key_ = folder_ + "/key";
  const std::unique_ptr<env::FileLog> log_ = env::FileLog::ToStderr(env::LogLevel::kError);
  env::PosixEntropy entropy_;
  const std::string network_ =
      absl::StrCat("127.", 1 + entropy_.Next() % 254, ".", entropy_.Next() % 256, ".");
  env::PosixReactor reactor_;
  rpc::Redialer redialer_;
  int paths_ = 0, hosts_ = 0;
  uint16_t last_disk_ = kDiskIdMax;
  std::unique_ptr<appliance::Appliance> host_;
  host::HostLayout layout_;
  ClusterUuid cluster_ = {};
  std::string serving_disk_, token_, said_;
};

// The parameter chooses a group of contents, so that the groups can run side by side.
TEST_P(OverwriteTest, EveryContentWithEveryWay) {
  const std::vector<Way> ways[] = {Commands(), Refusers(), Calls()};
  const std::vector<Content> groups[] = {BlankAndForeign(), Disks(),  Journals(),
                                         Ranges(),          Reused(), LostHeaders()};
  for (const Content& content : groups[GetParam()]) {
    std::string sample = Blank();
    content.make(sample);
    for (const std::vector<Way>& some : ways) {
      for (const Way& way : some) Try(content, sample, way);
    }
  }
}

using ApplianceRefusalTest = OverwriteTest;

TEST_F(ApplianceRefusalTest, ARefusedJournalChangesNoDriveAndSaysWhy) {
  const std::string taken = Blank(), first = Blank(), second = Blank(), shared = Blank();
  Make({.cluster = kOtherCluster, .journal = taken});
  const auto mistyped = OptionsOf({first + ".new/disk", kDriveBytes, taken + ".missing"});
  EXPECT_TRUE(absl::IsNotFound(appliance::Appliance::OpenHost(mistyped, NewHost()).status()));
  for (const std::string& journal : {taken, shared}) {
    for (const bool is_host : {false, true}) {
      appliance::ApplianceOptions options = OptionsOf({first, 0, shared});
      options.disks.push_back({second, 0, journal});
      const absl::Status status = is_host
                                      ? appliance::Appliance::OpenHost(options, NewHost()).status()
                                      : appliance::Appliance::Open(options).status();
      EXPECT_EQ(ErrorObjects(status), (std::vector<NamedObject>{{kinds::kDrive, journal}}))
          << status;
      EXPECT_EQ(ErrorReason(status) == reasons::kDiskOfOtherCluster, journal == taken) << status;
      EXPECT_EQ(remedy::RemediesOf(status).empty(), journal != taken) << status;
      EXPECT_FALSE(absl::StrContains(status.message(), "force")) << status;
      for (const std::string& path : {first, second, shared}) EXPECT_EQ(BytesOf(path).size(), 1u);
    }
  }
}

INSTANTIATE_TEST_SUITE_P(Groups, OverwriteTest, testing::Range<size_t>(0, 6));

}  // namespace
}  // namespace storpool::embed
