// An image file or block device on this machine. Errors name its path.
//
// Invariant: a new file gets its name only when it is complete and durable, and replaces nothing.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "cli/image/sparse_copy.h"
#include "lib/env/posix/descriptor.h"

namespace storpool::cli {

// "raw", "qcow2", "vmdk" or "vhdx"; empty for any other extension.
std::string FormatByExtension(const std::string& path);

class ImageFile final : public RawImage {
 public:
  // For reading. A partial last sector is padded with zeros.
  static absl::StatusOr<std::unique_ptr<ImageFile>> Open(const std::string& path);
  // An empty file for its owner only, which is removed again unless it is published.
  static absl::StatusOr<std::unique_ptr<ImageFile>> Create(const std::string& path);
  ~ImageFile() override;

  // By its first bytes. An error for known formats that are not supported.
  absl::StatusOr<std::string> DetectFormat();
  absl::Status Resize(uint64_t size_bytes);
  absl::Status Publish();
  // Where it is now. Absolute, so that qemu-img cannot take it for an option or a protocol.
  std::string location() const;

  uint64_t size_bytes() const override;
  absl::StatusOr<std::vector<block::Extent>> Map(uint64_t offset_bytes) override;
  absl::Status Read(uint64_t offset_bytes, std::span<uint8_t> target) override;
  absl::Status Write(uint64_t offset_bytes, std::span<const uint8_t> bytes) override;

 private:
  ImageFile(std::string path, int fd) : path_(std::move(path)), file_(fd) {}

  const std::string path_;
  env::Descriptor file_;
  std::string partial_directory_;
  std::string partial_path_;  // until it is published
  uint64_t file_bytes_ = 0;
};

}  // namespace storpool::cli
