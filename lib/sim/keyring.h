// The cluster file of a simulated host and its note of metadata's orders. Both survive a crash.
#pragma once

#include <vector>

#include "lib/control/key_choice.h"
#include "lib/control/security_report.h"

namespace storpool::sim {

class SimKeyring final : public Keyring {
 public:
  explicit SimKeyring(const ClusterKey& first) : secrets_{first}, keys_{first} {}

  ClusterKeys keys() const override { return keys_; }
  void Apply(const std::vector<ClusterKey>& secrets) {
    secrets_ = secrets;
    keys_ = control::ChooseKeys(secrets_, note_, keys_);
  }
  void Follow(const SecurityOrder& order) {
    note_ = control::WithOrder(note_, order);
    keys_ = control::ChooseKeys(secrets_, note_, keys_);
  }
  SecurityReport Report() const { return control::ReportOf(keys_, note_); }
  bool Accepts(const SimKeyring& other) const {
    return other.keys_.used == keys_.used || other.keys_.used == keys_.also_accepted;
  }

 private:
  std::vector<ClusterKey> secrets_;
  control::SecurityNote note_;
  ClusterKeys keys_;
};

}  // namespace storpool::sim
