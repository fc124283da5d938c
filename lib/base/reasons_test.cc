#include "lib/base/reasons.h"

#include <gtest/gtest.h>

#include "absl/strings/cord.h"

namespace storpool {
namespace {

TEST(ReasonsTest, ContextKeepsReasonObjectsAndOtherPayloads) {
  const NamedObject drive(kinds::kDrive, std::string("/a\nb\\n\0\xff", 8)), disk(kinds::kDisk, 7);
  absl::Status status = Because(reasons::kDiskSlow, About(drive, absl::UnavailableError("slow")));
  status.SetPayload("other", absl::Cord("kept"));
  status = WithContext("disk 7", About(drive, About(disk, status)));
  EXPECT_EQ(status.code(), absl::StatusCode::kUnavailable);
  EXPECT_EQ(status.message(), "disk 7: slow");
  EXPECT_EQ(ErrorReason(status), reasons::kDiskSlow);
  EXPECT_EQ(ErrorObjects(status), (std::vector{drive, disk}));
  EXPECT_EQ(status.GetPayload("other"), absl::Cord("kept"));
  EXPECT_EQ(ErrorReason(Because(reasons::kNodeSlow, status)), reasons::kNodeSlow);
}

TEST(ReasonsTest, SuccessHasNone) {
  const absl::Status ok = About({kinds::kDisk, 7}, Because(reasons::kDiskSlow, absl::OkStatus()));
  EXPECT_EQ(WithContext("disk 7", ok), absl::OkStatus());
  EXPECT_EQ(ErrorReason(ok), "");
  EXPECT_TRUE(ErrorObjects(ok).empty());
}

}  // namespace
}  // namespace storpool
