// Rules that hold for every row of the table of methods.
#include "lib/api/admin_methods.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace storpool::api {
namespace {

using Access = AdminMethod::Access;

TEST(AdminMethods, ExactlyTheMethodsNamedAsQueriesAreQueries) {
  const auto is_named_as_query = testing::Matches(testing::ContainsRegex(
      "(Backup|Buckets|Changes|Describe|Disks|DryRun|Info|Level|List|Read|Report|Status|WhatIf)$"));
  for (const AdminMethod& method : AllAdminMethods()) {
    SCOPED_TRACE(method.name);
    // The Go client relies on the names.
    EXPECT_EQ(method.is_query(), is_named_as_query(std::string(method.name)));
    EXPECT_NE(method.access, Access::kNobody);
    if (method.is_query()) {
      EXPECT_EQ(method.resend, AdminMethod::Resend::kAlways);
    } else {
      EXPECT_NE(method.access, Access::kRead);
    }
  }
}

TEST(AdminMethods, AChangeThatNeedsItsIdRecordsItInTheLog) {
  for (const AdminMethod& method : AllAdminMethods()) {
    if (method.resend != AdminMethod::Resend::kWithId) continue;
    EXPECT_NE(method.effect, AdminMethod::Effect::kDirect) << method.name;
  }
}

TEST(AdminMethods, AnUnknownRequestGetsTheSafeDefaults) {
  EXPECT_EQ(MethodOf(VolumeListRequest()).name, "VolumeList");
  const AdminMethod unknown = MethodOf(ChangeAnswer());
  EXPECT_EQ(unknown.access, Access::kNobody);
  EXPECT_EQ(unknown.resend, AdminMethod::Resend::kNever);
  EXPECT_FALSE(unknown.is_query());
}

}  // namespace
}  // namespace storpool::api
