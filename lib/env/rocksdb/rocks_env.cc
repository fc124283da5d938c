#include "lib/env/rocksdb/rocks_env.h"

#include <rocksdb/threadpool.h>

#include <cerrno>
#include <cstdarg>
#include <cstdio>
#include <cstring>
#include <string>

#include "absl/time/clock.h"
#include "absl/time/time.h"

namespace storpool::env {
namespace {

// Drops the lines that it cannot write.
class DiagnosticLog final : public rocksdb::Logger {
 public:
  explicit DiagnosticLog(FILE* file) : file_(file) {}
  ~DiagnosticLog() override { std::fclose(file_); }

  using Logger::Logv;
  void Logv(const char* format, va_list arguments) override {
    char text[4096];
    std::vsnprintf(text, sizeof(text), format, arguments);
    std::fprintf(file_, "%s %s\n", absl::FormatTime(absl::Now(), absl::UTCTimeZone()).c_str(),
                 text);
    std::fflush(file_);
  }
  void LogHeader(const char*, va_list) override {}  // hundreds of lines of options

 private:
  FILE* const file_;
};

class RocksEnv final : public rocksdb::EnvWrapper {
 public:
  RocksEnv() : EnvWrapper(Env::Default()) {}
  ~RocksEnv() override {
    flushes_->WaitForJobsAndJoinAllThreads();
    compactions_->WaitForJobsAndJoinAllThreads();
  }

  rocksdb::Status NewLogger(const std::string& path,
                            std::shared_ptr<rocksdb::Logger>* log) override {
    FILE* const file = std::fopen(path.c_str(), "we");
    if (file == nullptr) return rocksdb::Status::IOError(path, std::strerror(errno));
    *log = std::make_shared<DiagnosticLog>(file);
    return rocksdb::Status::OK();
  }

  void Schedule(void (*job)(void*), void* argument, Priority priority, void*,
                void (*)(void*)) override {
    (priority == HIGH ? flushes_ : compactions_)->SubmitJob([=] { job(argument); });
  }
  // A closing database then waits for its jobs, which notice that and return.
  int UnSchedule(void*, Priority) override { return 0; }
  int GetBackgroundThreads(Priority priority) override {
    return priority == HIGH || priority == LOW;
  }
  void IncBackgroundThreadsIfNeeded(int, Priority) override {}

 private:
  const std::unique_ptr<rocksdb::ThreadPool> flushes_{rocksdb::NewThreadPool(1)};
  const std::unique_ptr<rocksdb::ThreadPool> compactions_{rocksdb::NewThreadPool(1)};
};

}  // namespace

std::unique_ptr<rocksdb::Env> NewRocksEnv() { return std::make_unique<RocksEnv>(); }

}  // namespace storpool::env
