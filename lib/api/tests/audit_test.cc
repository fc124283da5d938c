#include "lib/api/audit.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "lib/env/memory/virtual_clock.h"
#include "storpool/v1/metadata.pb.h"

namespace storpool::api {
namespace {

TEST(AuditTest, EachLineHasItsOwnTime) {
  env::VirtualClock clock;
  std::vector<std::string> lines;
  Audit audit(clock, [&](std::string_view line) { lines.emplace_back(line); });
  VolumeDeleteRequest request;
  request.set_name("db1");
  const std::string asked = audit.Asked("anybody", metadata::Visitor(), request);
  clock.AdvanceTo(clock.Now() + Duration::Seconds(2));
  audit.Ended(asked, absl::OkStatus());

  const std::string rest =
      R"("who":"anybody","from":"","says":"","command":"VolumeDelete","request":"name: \"db1\""})"
      "\n";
  EXPECT_EQ(lines, (std::vector<std::string>{
                       R"({"time":"2023-11-14T22:13:21Z","result":"asked",)" + rest,
                       R"({"time":"2023-11-14T22:13:23Z","result":"done",)" + rest}));
}

}  // namespace
}  // namespace storpool::api
