#include "lib/env/posix/run_program.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/stat.h>

#include <csignal>
#include <cstdlib>

#include "lib/env/posix/descriptor.h"

namespace storpool::env {
namespace {

ProgramResult Shell(const std::string& script, const ProgramOptions& options = {}) {
  const auto result = RunProgram({"/bin/sh", "-c", script}, options);
  EXPECT_TRUE(result.ok()) << result.status();
  return result.value_or(ProgramResult());
}

TEST(RunProgramTest, ReturnsTheExitCodeAndAllOutput) {
  for (const bool is_confined : {false, true}) {
    const ProgramResult result =
        Shell("echo out; echo err >&2; exit 3", {.is_confined = is_confined});
    EXPECT_EQ(result.exit_code, 3);
    EXPECT_EQ(result.output, "out\nerr\n");
  }
  EXPECT_EQ(Shell("echo out; echo err >&2", {.keeps_stderr = true}).output, "out\n");
  EXPECT_EQ(Shell("head -c 300000 /dev/zero").output.size(), 300000u);
  EXPECT_LT(Shell("kill -KILL $$").exit_code, 0);
}

TEST(RunProgramTest, OutputBeyondTheLimitIsDroppedAndDoesNotBlockTheProgram) {
  const ProgramResult result = Shell("head -c 300000 /dev/zero", {.output_bytes_max = 10});
  EXPECT_EQ(result.exit_code, 0);
  EXPECT_EQ(result.output.size(), 10u);
}

// The child holds the writing end of a pipe, which ends when it does.
TEST(RunProgramTest, TheChildrenOfAProgramThatTimesOutAreEnded) {
  const std::string pipe = testing::TempDir() + "/held";
  ASSERT_EQ(mkfifo(pipe.c_str(), 0600), 0);
  const Descriptor reader(open(pipe.c_str(), O_RDONLY | O_NONBLOCK));
  const auto has_begun = [](const std::string& output) {
    return output.empty() ? absl::OkStatus() : absl::DeadlineExceededError("");
  };
  const auto result =
      RunProgram({"/bin/sh", "-c", "exec 3>\"$0\"; sleep 600 & echo begun; wait", pipe},
                 {.is_confined = true, .watch = has_begun, .ends_children = true});
  EXPECT_TRUE(absl::IsDeadlineExceeded(result.status()));
  pollfd ended = {.fd = reader.fd(), .events = POLLIN, .revents = 0};
  EXPECT_EQ(poll(&ended, 1, 30'000), 1);
}

TEST(RunProgramTest, PassesWordsAndEnvironmentAsGiven) {
  EXPECT_EQ(RunProgram({"echo", "$HOME; a  b"}).value_or(ProgramResult()).output, "$HOME; a  b\n");
  setenv("RUN_PROGRAM", "inherited", 1);
  EXPECT_EQ(Shell("echo $RUN_PROGRAM").output, "inherited\n");
  EXPECT_EQ(Shell("echo $RUN_PROGRAM$A", {.environment = std::vector<std::string>{"A=a"}}).output,
            "a\n");
  EXPECT_TRUE(absl::IsNotFound(RunProgram({"no-such-program"}).status()));
}

TEST(RunProgramTest, DoesNotWaitForADaemonThatKeepsTheOutputOpen) {
  const int daemon = std::stoi(Shell("sleep 600 & echo $!").output);
  EXPECT_EQ(kill(daemon, SIGKILL), 0);
}

TEST(RunProgramTest, TheTimeLimitAndTheWatcherEndIt) {
  EXPECT_TRUE(absl::IsDeadlineExceeded(
      RunProgram({"sleep", "600"}, {.time_limit = Duration::Millis(50)}).status()));
  const auto cancel = [](const std::string& output) {
    return output.empty() ? absl::OkStatus() : absl::CancelledError(output);
  };
  const absl::Status status =
      RunProgram({"sh", "-c", "echo $$; exec sleep 600"}, {.watch = cancel}).status();
  ASSERT_TRUE(absl::IsCancelled(status)) << status;
  EXPECT_NE(kill(std::stoi(std::string(status.message())), 0), 0);
}

}  // namespace
}  // namespace storpool::env
