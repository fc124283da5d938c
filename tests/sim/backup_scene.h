// A site with a target and a few small volumes, for tests that each tell one story.
#pragma once

#include <gmock/gmock.h>

#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "google/protobuf/text_format.h"
#include "lib/backup/state/jobs.h"
#include "tests/sim/backup_target.h"

namespace storpool::sim {

class BackupScene : public testing::Test {
 protected:
  static constexpr uint64_t kBytes = 512 << 10;
  static constexpr Duration kInterval = Duration::Seconds(60);

  BackupScene() {
    target_.Connect(site_, {});
    site_.Create("a", kBytes, {{"vc-policy", "often"}, {"nvm", "7"}});
  }

  template <class Request>
  static Request Parsed(const std::string& text) {
    Request request;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &request)) << text;
    return request;
  }
  template <class Request>
  static void Do(BackupSite& site, const std::string& text) {
    EXPECT_EQ(site.admin().Call(Parsed<Request>(text)).status(), absl::OkStatus()) << text;
  }

  // The error of the job, or else its results.
  static std::string Try(BackupSite& site, const std::string& request) {
    const BackupJob job = site.Run(Parsed<BackupJobCreateRequest>(request));
    return job.error().empty() ? "OK " + absl::StrJoin(job.results(), "\n") : job.error();
  }
  static BackupJob Run(BackupSite& site, const std::string& request) {
    BackupJob job = site.Run(Parsed<BackupJobCreateRequest>(request));
    EXPECT_EQ(backup::OutcomeOf(job), absl::OkStatus()) << request;
    return job;
  }
  // Submits it, and lets the bridge begin its transfer.
  static BackupJob Begin(BackupSite& site, const std::string& request) {
    BackupJob job =
        site.Call(Parsed<BackupJobCreateRequest>(request + " location: 'offsite'")).job();
    for (int step = 0; step < 100 && job.transferred_bytes() == 0; ++step) {
      site.Step();
      site.cluster().world().RunFor(Duration::Millis(250));
      job = site.JobNow(job);
    }
    EXPECT_TRUE(backup::IsActive(job)) << job.ShortDebugString();
    return job;
  }

  // Overwrites a range with data that does not compress, and returns the volume's content.
  static std::string Write(BackupSite& site, const std::string& name, uint64_t offset_bytes = 0,
                           uint64_t size_bytes = kBlockBytes) {
    std::string data(size_bytes, '\0');
    for (char& byte : data) byte = static_cast<char>(site.random().Next());
    Perform(site, name,
            {backup::Transfer::Op::kWrite, {offset_bytes, offset_bytes + size_bytes}, data.data()});
    return Read(site, name);
  }
  static std::string Read(BackupSite& site, const std::string& name) {
    std::string data(site.admin().Find(name).value().volume().size_bytes(), '\0');
    Perform(site, name, {backup::Transfer::Op::kRead, {0, data.size()}, data.data()});
    return data;
  }
  static void Perform(BackupSite& site, const std::string& name, const backup::Transfer& transfer) {
    const Volume volume = site.admin().Find(name).value().volume();
    const auto attached = backup::AttachedImage::Open(site.admin(), volume);
    EXPECT_EQ(attached.value()->image()({transfer}), absl::OkStatus());
  }

  static std::string BackUp(BackupSite& site, const std::string& name = "a") {
    return Run(site, "kind: BACKUP volumes: '" + name + "'").items(0).backup();
  }
  void SetSchedule(int keep_last, const std::string& location = "offsite") {
    auto request =
        Parsed<BackupScheduleChangeRequest>("schedule { name: 'often' interval_seconds: 60 }");
    request.mutable_schedule()->set_location(location);
    request.mutable_schedule()->mutable_retention()->set_last(keep_last);
    request.mutable_schedule()->set_created_seconds(site_.admin().now_seconds());
    site_.Call(request);
  }
  static void Pass(BackupSite& site, int intervals = 1) {
    for (int i = 0; i < intervals; ++i) {
      site.cluster().world().RunFor(kInterval);
      site.Work();
    }
  }

  // Of its backups, oldest first.
  static std::vector<std::string> Ids(BackupSite& site, const std::string& volume = "a") {
    return Listed(site, volume, [](const BackupInfo& info) { return info.id(); });
  }
  static std::vector<std::string> States(BackupSite& site, const std::string& volume = "a") {
    return Listed(site, volume, [](const BackupInfo& info) { return backup::StateText(info); });
  }
  static std::vector<std::string> Listed(BackupSite& site, const std::string& volume,
                                         std::string (*text_of)(const BackupInfo&)) {
    std::vector<std::string> texts;
    const BackupListAnswer list = site.Call(Parsed<BackupListRequest>("volume: '" + volume + "'"));
    for (const BackupInfo& info : list.backups()) texts.push_back(text_of(info));
    return texts;
  }

  BackupTarget target_{1};
  BackupSite site_{1, "aaaaaaaa-1", target_.objects()};
};

}  // namespace storpool::sim
