// Claims among the threads of one process.
//
// Always holds: nobody waits for one.
#pragma once

#include <mutex>
#include <set>
#include <string>

#include "lib/csi/driver.h"

namespace storpool::csi {

class ThreadClaims final : public Claims {
 public:
  bool Take(const std::string& subject) override {
    const std::lock_guard lock(mutex_);
    return taken_.insert(subject).second;
  }
  void Release(const std::string& subject) override {
    const std::lock_guard lock(mutex_);
    taken_.erase(subject);
  }

 private:
  std::mutex mutex_;
  std::set<std::string> taken_;  // guarded by mutex_
};

}  // namespace storpool::csi
