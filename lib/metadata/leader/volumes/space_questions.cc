#include "lib/metadata/leader/volumes/space_questions.h"

#include <iterator>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"

namespace storpool::metadata {

void SpaceQuestions::Ask(const std::set<uint64_t>& lineages, Done done, Caller caller) {
  Question question;
  question.deadline = context_.Now() + context_.options.space_time;
  question.done = std::move(done);
  question.caller = std::move(caller);
  std::map<uint32_t, std::set<uint64_t>> by_node;
  std::string& missing = question.space.missing;
  for (uint64_t lineage : lineages) {
    const Line* line = state_.FindLine(lineage);
    if (line == nullptr) continue;
    for (uint32_t raw : state_.ChainsOfTable(line->table())) {
      const ChainConfig& named = state_.FindChain(raw)->config().named();
      uint32_t tail = 0;
      for (const ChainMember& m : named.members()) {
        if (m.role() == CHAIN_ROLE_SERVING) tail = m.disk();
      }
      const DiskRecord* disk = state_.FindDisk(tail);
      if (!named.opened() || disk == nullptr) {
        missing = "some chains are not open";
      } else {
        by_node[disk->disk().node()].insert(lineage);
      }
    }
  }
  const uint64_t id = context_.options.term << 32 | next_question_++;
  for (const auto& [node, wanted] : by_node) {
    PeerState* peer = context_.peers.Find(PeerKind::kNode, node);
    if (peer == nullptr) {
      missing = absl::StrCat("node ", node, " is not connected");
      continue;
    }
    FromMetadata message;
    message.mutable_space()->set_id(id);
    for (uint64_t lineage : wanted) {
      message.mutable_space()->add_lineages(lineage);
      message.mutable_space()->add_versions(state_.FindLine(lineage)->version());
    }
    question.waits_for.insert(node);
    peer->link->Send(message);
  }
  questions_.emplace(id, std::move(question));
  context_.changed();
}

void SpaceQuestions::OnAnswer(uint32_t node, const SpaceAnswer& message) {
  const auto it = questions_.find(message.id());
  if (it == questions_.end() || !it->second.waits_for.contains(node)) return;
  for (const LayerSpace& layer : message.layers()) {
    LayerSpace& sum = it->second.space.layers[{layer.lineage(), layer.layer()}];
    sum.set_stored_bytes(sum.stored_bytes() + layer.stored_bytes());
    sum.set_freed_bytes(sum.freed_bytes() + layer.freed_bytes());
  }
  if (!message.more()) it->second.waits_for.erase(node);
  context_.changed();
}

void SpaceQuestions::Finish() {
  std::vector<Question> finished;
  for (auto it = questions_.begin(); it != questions_.end();) {
    Question& question = it->second;
    const bool late = context_.Now() >= question.deadline;
    std::erase_if(question.waits_for, [&](uint32_t node) {
      if (!late && context_.peers.Find(PeerKind::kNode, node) != nullptr) return false;
      question.space.missing = absl::StrCat("node ", node, " did not answer");
      return true;
    });
    const bool over = question.waits_for.empty() || question.caller.gone();
    if (over) finished.push_back(std::move(question));
    it = over ? questions_.erase(it) : std::next(it);
  }
  for (Question& question : finished) {
    if (question.caller.gone()) {
      question.done(absl::CancelledError("the caller has gone"));
    } else {
      question.done(std::move(question.space));
    }
  }
}

}  // namespace storpool::metadata
