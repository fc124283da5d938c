// Asks nodes and clients for their part of a bug report.
//
// Invariants: an answer counts only from the peer that was asked, and is kept only while somebody
// waits for it. So at most kOpenMax answers of kBytesMax are in memory.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>

#include "absl/status/statusor.h"
#include "lib/metadata/leader/core/context.h"

namespace storpool::metadata {

class ReportOrders {
 public:
  static constexpr size_t kBytesMax = size_t{512} << 10;
  static constexpr size_t kOpenMax = 32;
  static constexpr uint32_t kReportLevel = 6;

  struct Question {
    PeerKind kind = PeerKind::kUnknown;
    uint32_t id = 0;
    std::optional<DaemonReport> answer = std::nullopt;
  };

  explicit ReportOrders(const Context& context) : context_(context) {}

  // The question is open while the caller holds it.
  absl::StatusOr<std::shared_ptr<const Question>> Ask(PeerKind kind, uint32_t id);
  void OnAnswer(const PeerState& peer, const ReportOrder& message);

 private:
  const Context& context_;
  std::map<uint64_t, std::weak_ptr<Question>> open_;  // by the id of the order
  uint64_t next_order_ = 1;
};

}  // namespace storpool::metadata
