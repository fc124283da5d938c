#include "lib/metadata/leader/peers/report_orders.h"

#include "lib/metadata/state/errors.h"

namespace storpool::metadata {

absl::StatusOr<std::shared_ptr<const ReportOrders::Question>> ReportOrders::Ask(PeerKind kind,
                                                                                uint32_t id) {
  const PeerState* peer = context_.peers.Find(kind, id);
  if (peer == nullptr) return Busy("it is not connected to metadata");
  if (!peer->hello.takes_report_orders()) {
    return absl::UnimplementedError("its release cannot send its log and settings");
  }
  if (context_.state.cluster_level() < kReportLevel) {
    return absl::UnimplementedError("it sends its log and settings only from feature level 6");
  }
  std::erase_if(open_, [](const auto& one) { return one.second.expired(); });
  if (open_.size() >= kOpenMax)
    return BusyForNow("too many reports are being collected; try again");
  const auto question = std::make_shared<Question>(Question{kind, id});
  FromMetadata message;
  message.mutable_report()->set_id(next_order_++);
  open_[message.report().id()] = question;
  peer->link->Send(message);
  return question;
}

void ReportOrders::OnAnswer(const PeerState& peer, const ReportOrder& message) {
  const auto found = open_.find(message.id());
  if (found == open_.end() || message.ByteSizeLong() > kBytesMax) return;
  const std::shared_ptr<Question> question = found->second.lock();
  if (question == nullptr || !peer.Is(question->kind, question->id)) return;
  question->answer = message.report();
  context_.changed();
}

}  // namespace storpool::metadata
