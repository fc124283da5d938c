// The names of devices below /dev. Where udev runs, it makes them, by 61-storpool.rules and a file
// for each device that is written here; what it does not make is made here, for containers and
// small systems. Calls block; any thread.
#pragma once

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "lib/frontends/kernel/driver.h"

namespace storpool::kernel {

class Links {
 public:
  struct Folders {
    std::string dev = "/dev";
    std::string sys = "/sys";
    std::string run = "/run";  // udev's and ours are below it
  };
  explicit Links(Folders folders) : folders_(std::move(folders)) {}

  // Before `node`, such as "nbd3", becomes a device of this volume: udev looks as soon as it does.
  absl::Status Announce(const std::string& node, const DeviceOrder& volume) const;
  // Returns when the device is found by this name, by its id and by its position, and by no former
  // one. A position may be taken by a device of StorPool's own driver, which keeps it.
  absl::Status Name(const std::string& node, const DeviceOrder& volume) const;
  // The device has ended.
  void Forget(const std::string& node) const;
  // In the way of FileName; empty if the device is not found by a name.
  std::string FileNameOf(const std::string& node) const;
  std::optional<uint32_t> PositionOf(const std::string& node) const;  // likewise
  // Of the volume that was announced for the device; empty if none was.
  std::string GlobalIdOf(const std::string& node) const;
  std::optional<uint32_t> FirstGenerationOf(const std::string& node) const;  // likewise

 private:
  std::string TextOf(const std::string& node) const;
  // By something that is no link.
  bool IsTaken(const std::string& link) const;
  bool LeadsTo(const std::string& node, const std::string& link) const;
  void Remove(const std::string& node, const std::string& link) const;
  absl::Status Make(const std::string& node, const std::string& link) const;
  void LetUdevLook(const std::string& node) const;

  const Folders folders_;
};

}  // namespace storpool::kernel
