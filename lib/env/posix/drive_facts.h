// What Linux says of the drive that a disk lies on, for people who have to find it. Calls block;
// any thread.
//
// Invariants: nothing fails, what cannot be learnt is empty; all texts are printable ASCII.
#pragma once

#include <string>

namespace storpool::env {

struct DriveFacts {
  std::string device_class;  // "nvme", "ssd", "hdd", "file"
  std::string model;
  std::string serial;
  std::string kernel_name = {};  // "sda", also of its partitions
};

// Of a file or block device that is open. A file has a class only.
DriveFacts FactsOfDrive(int fd);

// Of the block device that has this folder in sysfs; of a partition those of its drive.
DriveFacts FactsInSysfs(const std::string& folder);

}  // namespace storpool::env
