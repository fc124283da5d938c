// The rows and columns of overwrite_test.cc, and its tools for the files that stand for drives.
#pragma once

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdio>
#include <fstream>
#include <functional>
#include <map>
#include <string>

#include "lib/base/check.h"
#include "lib/chunkstore/format/journal.h"
#include "lib/env/posix/descriptor.h"
#include "lib/host/daemons.h"

namespace storpool::embed {

// What it takes to overwrite a drive.
enum Needs { kNothing, kForce, kNever };

struct Content {
  const char* name;
  Needs to_format, to_set_up, to_erase;
  std::function<void(std::string& path)> make;  // on a blank file; it may append a range
  bool is_own_disk = false;                     // then a host may also keep it
  bool is_open = false;                         // in another program, by another path
  Needs to_salvage = to_format;
};

struct Way {
  const char* name;
  Needs Content::*needs;  // nullptr: it must refuse every content
  bool has_force;
  std::function<absl::Status(const std::string& path, bool force)> run;
  bool takes_ranges = true;
  const char* refusal = "";  // a part of each, so that it does not fail for another reason
  bool takes_own_disks = needs == &Content::to_set_up;
};

inline std::string FileOf(const std::string& path) { return path.substr(0, path.find('@')); }

// The blocks that are not zero, by offset, and an empty one at the end.
inline std::map<off_t, std::string> BytesOf(const std::string& path) {
  const std::string zeroes(64 << 10, '\0');
  const env::Descriptor file(open(FileOf(path).c_str(), O_RDONLY | O_CLOEXEC));
  std::map<off_t, std::string> parts = {{lseek(file.fd(), 0, SEEK_END), ""}};
  for (off_t at = 0; (at = lseek(file.fd(), at, SEEK_DATA)) >= 0;) {
    const off_t end = lseek(file.fd(), at, SEEK_HOLE);
    at -= at % std::ssize(zeroes);
    for (std::string block = zeroes; at < end; at += std::ssize(block)) {
      SP_CHECK(pread64(file.fd(), block.data(), block.size(), at) == std::ssize(block));
      if (block != zeroes) parts[at] = block;
    }
  }
  return parts;
}

inline std::string ReadAt(const std::string& path, uint64_t offset_bytes, size_t size_bytes) {
  std::string bytes(size_bytes, '\0');
  std::ifstream(path)
      .seekg(static_cast<std::streamoff>(offset_bytes))
      .read(bytes.data(), static_cast<std::streamsize>(size_bytes));
  return bytes;
}

inline void WriteAt(const std::string& path, uint64_t offset_bytes, const std::string& bytes) {
  std::fstream(path).seekp(static_cast<std::streamoff>(offset_bytes)) << bytes;
}

inline absl::Status DiskTool(const std::string& words) {
  FILE* const tool = popen(("cli/disk/storpool_disk " + words + " 2>&1").c_str(), "r");
  std::string said;
  for (int c = 0; (c = std::fgetc(tool)) != EOF;) said += static_cast<char>(c);
  const int status = pclose(tool);
  EXPECT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) <= 1) << said;
  return status == 0 ? absl::OkStatus() : absl::UnknownError(said);
}

// As release 0.2.0 writes a journal, without its cluster.
inline void RemoveCluster(const std::string& path) {
  for (const uint64_t copy : {0u, chunkstore::kJournalCopyBytes}) {
    chunkstore::JournalHeader header;
    ReadAt(path, copy, sizeof header).copy(reinterpret_cast<char*>(&header), sizeof header);
    const uint64_t rows = header.generation == 0 ? 0 : header.slots;
    WriteAt(path, copy + sizeof header + 4 * rows, std::string(20, '\0'));
  }
}

inline void WritePartitionTable(const std::string& path) {
  WriteAt(path, 446, {"\0\0\0\0\x83\0\0\0\0\x08\0\0\0\0\x01\0", 16});
  WriteAt(path, 510, "\x55\xaa");
}

// Setup ends here, once it has formatted its disks.
class NoDaemons final : public host::HostDaemons {
  absl::Status Start(const host::HostConfig&) override { return absl::CancelledError("formatted"); }
  absl::Status Check() override { return absl::OkStatus(); }
};

}  // namespace storpool::embed
