// A volume or snapshot that is attached to a client in this process, as a raw image.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "cli/image/sparse_copy.h"
#include "lib/embed/client_server.h"

namespace storpool::cli {

class VolumeImage final : public RawImage {
 public:
  // `volume` was opened at `client` as `name`.
  VolumeImage(embed::ClientServer& client, std::string name, embed::ClientServer::Volume volume)
      : client_(client),
        name_(std::move(name)),
        volume_(std::move(volume)),
        size_bytes_(volume_.size_bytes()) {}

  uint64_t size_bytes() const override { return size_bytes_; }
  absl::StatusOr<std::vector<block::Extent>> Map(uint64_t offset_bytes) override;
  absl::Status Read(uint64_t offset_bytes, std::span<uint8_t> target) override {
    return volume_.Read(offset_bytes, target);
  }
  absl::Status Write(uint64_t offset_bytes, std::span<const uint8_t> bytes) override {
    return volume_.Write(offset_bytes, bytes);
  }

 private:
  embed::ClientServer& client_;
  const std::string name_;
  embed::ClientServer::Volume volume_;
  const uint64_t size_bytes_;
};

}  // namespace storpool::cli
