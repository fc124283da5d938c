#include "lib/metadata/leader/volumes/changed_block_queries.h"

#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/metadata/state/errors.h"
#include "lib/placement/locate.h"

namespace storpool::metadata {

void ChangedBlockQueries::Ask(const std::vector<MarksOrder>& orders, Done done, Caller caller) {
  Question& question = questions_.emplace_back();
  question.deadline = context_.Now() + context_.options.space_time;
  question.done = std::move(done);
  question.caller = std::move(caller);
  for (const MarksOrder& order : orders) question.failure.Update(Send(order, question));
  context_.changed();
}

absl::Status ChangedBlockQueries::Send(const MarksOrder& order, Question& question) {
  const State& state = context_.state;
  const Line& line = *state.FindLine(order.lineage());
  const std::vector<uint32_t> table = state.ChainsOfTable(line.table());
  std::set<uint32_t> chains;
  for (uint32_t chunk = order.first_chunk();
       chunk < order.end_chunk() && chains.size() < table.size(); ++chunk) {
    chains.insert(table[placement::Locate(LineageId(order.lineage()), ChunkIndex(chunk),
                                          static_cast<uint32_t>(table.size()))]);
  }
  std::map<uint32_t, MarksOrder> by_node;
  for (const uint32_t chain : chains) {
    const ChainConfig& named = state.FindChain(chain)->config().named();
    const DiskRecord* disk = nullptr;
    for (const ChainMember& member : named.members()) {
      if (member.role() == CHAIN_ROLE_SERVING) disk = state.FindDisk(member.disk());
    }
    if (!named.opened() || disk == nullptr) {
      return BusyForNow("some chains of the snapshot are not open; see status, and try again");
    }
    MarksOrder::Tail& tail =
        *by_node.try_emplace(disk->disk().node(), order).first->second.add_tails();
    tail.set_disk(disk->disk().id());
    tail.set_chain(chain);
    tail.set_epoch(named.epoch());
  }
  for (auto& [node, of_node] : by_node) {
    of_node.set_id(context_.options.term << 32 | next_order_++);
    of_node.set_version(line.version());
    question.waits_for[of_node.id()] = node;
    FromMetadata message;
    *message.mutable_marks() = std::move(of_node);
    context_.peers.Send(PeerKind::kNode, node, message);
  }
  return absl::OkStatus();
}

void ChangedBlockQueries::OnAnswer(const MarksAnswer& message) {
  for (Question& question : questions_) {
    if (question.waits_for.erase(message.id()) == 0) continue;
    if (!message.refusal().empty()) {
      question.failure.Update(BusyForNow(absl::StrCat(message.refusal(), "; try again")));
    }
    for (const auto& [place, mask] : message.marks()) question.answer.marks[place] |= mask;
    for (const auto& [chunk, sampled] : message.sample()) {
      if (sampled.blocks() > question.answer.sample[chunk].blocks())
        question.answer.sample[chunk] = sampled;
    }
    context_.changed();
  }
}

void ChangedBlockQueries::Finish() {
  for (Question& question : std::exchange(questions_, {})) {
    if (question.caller.gone())
      question.failure.Update(absl::CancelledError("the caller has gone"));
    for (const auto& [id, node] : question.waits_for) {
      if (context_.Now() >= question.deadline ||
          context_.peers.Find(PeerKind::kNode, node) == nullptr) {
        question.failure.Update(
            BusyForNow(absl::StrCat("node ", node, " did not answer; try again")));
      }
    }
    if (!question.failure.ok()) {
      question.done(question.failure);
    } else if (question.waits_for.empty()) {
      question.done(std::move(question.answer));
    } else {
      questions_.push_back(std::move(question));
    }
  }
}

}  // namespace storpool::metadata
