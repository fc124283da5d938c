// The remedy that a pod prints for a used drive, run as printed.
#include "lib/host/plan.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include "absl/strings/str_split.h"
#include "lib/embed/disks/disk_init.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/remedy/refusal.h"

namespace storpool::host {
namespace {

bool Shell(const std::string& command) {
  return std::system(("PATH=/usr/sbin:/usr/bin; " + command).c_str()) == 0;  // NOLINT
}

embed::DriveVerdict VerdictOf(const std::string& place) {
  return embed::Judge(embed::ReadDriveContents(embed::PlaceOf(place)), {});
}

std::string RemedyOfPod(const std::string& place) {
  HostPlan plan;
  HostDisk& disk = plan.disks.emplace_back();
  disk.path = place;
  disk.verdict = VerdictOf(place);
  Host::Enrollment enrollment;
  enrollment.add_disks(101);
  Runner pod;
  pod.set_kind(Runner::STORAGE_POD);
  const absl::Status refusal =
      remedy::RenderForCaller(TakeEnrollment(enrollment, /*erase=*/false, plan), pod);
  EXPECT_EQ(remedy::RemediesOf(refusal).size(), 1) << refusal;
  return remedy::RemediesOf(refusal).at(0).text();
}

void RunRemedyOfPod(const std::string& place) {
  const std::vector<std::string> parts = absl::StrSplit(RemedyOfPod(place), '\'');
  for (size_t quoted = 1; quoted < parts.size(); quoted += 2) ASSERT_TRUE(Shell(parts[quoted]));
}

TEST(PlanTest, APodsRemedyFreesARangeAndKeepsWhatIsBesideIt) {
  for (const bool is_in_swap : {false, true}) {
    const std::string drive = testing::TempDir() + "/drive", range = drive + "@8M+256M";
    std::ofstream(drive) << std::string(16 << 20, 'x');
    std::filesystem::resize_file(drive, 300 << 20);
    ASSERT_TRUE(!is_in_swap || Shell("mkswap -q " + drive));
    RunRemedyOfPod(range);
    EXPECT_TRUE(VerdictOf(range).is_blank()) << VerdictOf(range).Describe();
    EXPECT_EQ(std::ifstream(drive).seekg((8 << 20) - 1).get(), 'x');
  }
}

TEST(PlanTest, APodsRemedyErasesNothingBeyondItsRange) {
  const std::string drive = testing::TempDir() + "/larger";
  env::PosixEntropy entropy;
  const embed::DiskInitOptions other{
      .path = drive, .disk = DiskId(7), .cluster = {1}, .size_bytes = 128 << 20, .sparse = true};
  ASSERT_EQ(embed::InitDisk(other, entropy).status(), absl::OkStatus());
  const std::string remedy = RemedyOfPod(drive + "@0+64M");
  EXPECT_NE(remedy.find("name the whole device"), std::string::npos) << remedy;
  EXPECT_EQ(remedy.find("erase"), std::string::npos) << remedy;
  EXPECT_NE(RemedyOfPod(drive).find("disk erase " + drive + " force"), std::string::npos);
}

TEST(LayoutTest, OnlyTheOwnerOfADirectoryRunsItsDaemons) {
  const HostLayout layout = HostLayout::Of(testing::TempDir()).value();
  EXPECT_EQ(layout.CheckIsOwner(geteuid() + 1), absl::OkStatus());  // It is not set up yet.
  std::ofstream(layout.own_settings).flush();
  EXPECT_EQ(layout.CheckIsOwner(geteuid()), absl::OkStatus());
  EXPECT_TRUE(absl::IsFailedPrecondition(layout.CheckIsOwner(geteuid() + 1)));
}

}  // namespace
}  // namespace storpool::host
