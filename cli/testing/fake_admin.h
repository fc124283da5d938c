// An Admin service with a small cluster of fixed content, which writes down what it is asked.
// Names say what goes wrong: "missing", "taken", "busy", "large".
#pragma once

#include <string>
#include <vector>

#include "cli/testing/fake_objects.h"
#include "lib/rpc/unary_service.h"

namespace storpool::cli {

class FakeAdmin final : public rpc::UnaryService {
 public:
  FakeAdmin();

  static constexpr int64_t kNowSeconds = kFakeNowSeconds;

  // "VolumeCreate name: \"v1\"", in order; forgets them.
  std::vector<std::string> TakeRequests();

  bool healthy = true;
  int unreachable_times = 0;   // so many calls, except ClusterLevel, end as if the link broke
  bool older_release = false;  // knows no call
  bool leaderless = false;     // nobody can be asked through it
  int busy_times = 0;          // how many calls after the lost ones are refused for now
  bool metadata_is_alone = false;
  // How many more calls of a status find work under way; then that it is over: well, or not.
  int work_times = 0;
  bool ends_well = true;
  std::string blocked;      // why some of what is to move cannot
  std::string not_counted;  // why not everything stored is counted
  std::string warning;      // of a cluster that is healthy
  int alarms = 0;           // so many, the last one `alarm_minutes` ago, and as long between them
  int alarm_minutes = 1;
  uint32_t alarm_repeats = 0;

 private:
  template <class Request, class Answer>
  void Serve(const char* method, rpc::UnaryCall& call);
  void AddBackup();
  // Writes the request down; an error if `named` asks for one.
  grpc::Status Asked(const char* method, const google::protobuf::Message& request,
                     const std::string& named = "");

  std::vector<std::string> requests_;
  bool asked_level_ = false;  // by the last of them
};

}  // namespace storpool::cli
