// Writes a report as a ustar archive in gzip, a file at a time. One thread; blocks.
//
// Invariants: only its owner can read it. It appears complete or not at all, and replaces nothing
// but an earlier report or an empty file.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "google/protobuf/io/gzip_stream.h"
#include "google/protobuf/io/zero_copy_stream_impl_lite.h"
#include "lib/env/posix/durable_file.h"

namespace storpool::report {

class Archive final : private google::protobuf::io::CopyingOutputStream {
 public:
  // All files are in one directory, which is named after `now_seconds`.
  static absl::StatusOr<std::unique_ptr<Archive>> Begin(const std::string& path,
                                                        int64_t now_seconds);

  // `name` has at most 100 bytes after its last slash, and 100 before it. Finish reports errors.
  void Add(const std::string& name, std::string_view content);
  absl::Status Finish();

  uint64_t content_bytes() const { return content_bytes_; }
  uint64_t file_bytes() const { return file_bytes_; }

 private:
  Archive(std::unique_ptr<env::DurableFile> file, int64_t now_seconds);
  bool Write(const void* buffer, int size) override;
  void Put(std::string_view bytes);

  const std::unique_ptr<env::DurableFile> file_;
  const int64_t now_seconds_;
  uint64_t content_bytes_ = 0, file_bytes_ = 0;
  absl::Status written_;
  google::protobuf::io::CopyingOutputStreamAdaptor output_{this};
  google::protobuf::io::GzipOutputStream gzip_{&output_};
};

}  // namespace storpool::report
