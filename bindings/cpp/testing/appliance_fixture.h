// An appliance on files in a temporary directory, for tests of the public API.
#pragma once

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <storpool/appliance.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

namespace storpool::inline v1 {

using namespace literals;

MATCHER_P2(FailsWith, code, words, "") {
  if (arg.ok()) return false;
  *result_listener << static_cast<int>(arg.error().code()) << ": " << arg.error().what();
  return arg.error().code() == code &&
         std::string(arg.error().what()).find(words) != std::string::npos;
}

inline std::string OutputOf(const std::string& command) {
  FILE* pipe = popen(command.c_str(), "r");
  std::string output(4096, '\0');
  output.resize(std::fread(output.data(), 1, output.size(), pipe));
  EXPECT_EQ(pclose(pipe), 0) << command << '\n' << output;
  return output;
}

class ApplianceFixture : public testing::Test {
 protected:
  static constexpr uint64_t kDiskSize = 128_MiB;

  ~ApplianceFixture() override { std::filesystem::remove_all(root_); }

  std::string Path(const std::string& name) const { return root_ + "/" + name; }
  DiskPath NewDisk(const std::string& name) const { return {Path(name), kDiskSize}; }
  Result<Appliance> Open(const ApplianceOptions& options = {}) const {
    return Appliance::Open(Path("box"), {NewDisk("a"), NewDisk("b")}, options);
  }
  ConnectOptions Remote(const Appliance& box) const {
    return {.metadata = box.admin_address(), .cluster_file = Path("box/appliance/cluster")};
  }

  static Volume EnsureDb(const Appliance& box) {
    box.cluster().PutTemplate({.name = "mirror", .replication = 2}).value();
    return box.cluster().EnsureVolume("db", 64_MiB, "mirror").value();
  }
  static std::string Block(char fill) { return std::string(4_KiB, fill); }
  static std::string ReadBlock(const Image& image, uint64_t offset = 0) {
    std::string block = Block('?');
    image.Open({.read_only = true}).value().Read(offset, block).value();
    return block;
  }
  static std::string ReadFile(const std::string& path) {
    return (std::ostringstream() << std::ifstream(path).rdbuf()).str();
  }
  // The test's time limit bounds the wait.
  static void Await(const std::function<bool()>& condition) {
    while (!condition()) std::this_thread::sleep_for(std::chrono::milliseconds(20));
  }
  // Returns the wait status of a child process that runs `body`.
  static int InChild(const std::function<void()>& body) noexcept {
    const pid_t child = fork();
    if (child == 0) {
      body();
      _exit(HasFailure() ? 1 : 0);
    }
    int status = -1;
    waitpid(child, &status, 0);
    return status;
  }

 private:
  static std::string MakeRoot() {
    std::string path = testing::TempDir() + "appliance-XXXXXX";
    return mkdtemp(path.data());
  }

  const std::string root_ = MakeRoot();
};

}  // namespace storpool::inline v1
