// Where a repository keeps its objects: a directory or a bucket. Calls block.
//
// Contract: an object appears whole and durable or not at all, and every later Get and List sees
// it. Errors say what can be done: kUnavailable may pass by itself, kResourceExhausted is a full
// target, and kNotFound always means the object, never the store.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>

#include "absl/status/statusor.h"

namespace storpool::backup {

// Get fails with kDataLoss for a larger one.
inline constexpr size_t kStoredBytesMax = size_t{65} << 20;

class ObjectStore {
 public:
  using OnObject = std::function<void(const std::string& name, uint64_t size_bytes)>;

  virtual ~ObjectStore() = default;

  virtual absl::Status Put(const std::string& name, const std::string& bytes) = 0;
  virtual absl::StatusOr<std::string> Get(const std::string& name) = 0;
  // `prefix` ends with a slash. In any order, and perhaps with leftovers of unfinished puts.
  virtual absl::Status List(const std::string& prefix, const OnObject& on_object) = 0;
  // Succeeds if there is no such object.
  virtual absl::Status Delete(const std::string& name) = 0;

  // These let a store overlap transfers. Flush waits for every PutLater, also after an error.
  virtual absl::Status PutLater(const std::string& name, std::string&& bytes) {
    return Put(name, bytes);
  }
  virtual absl::Status Flush() { return absl::OkStatus(); }
  virtual void Prefetch(const std::string& /*name*/) {}
};

}  // namespace storpool::backup
