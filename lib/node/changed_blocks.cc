#include "lib/node/changed_blocks.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/node/chain_host.h"
#include "lib/node/chain_table.h"
#include "lib/node/disk_host.h"
#include "lib/node/lines.h"
#include "lib/node/reports.h"

namespace storpool::node {
namespace {

constexpr Duration kMarksWaitForLine = Duration::Millis(5);
constexpr Duration kMarksWaitForPages = Duration::Micros(100);  // of the index, from the device
constexpr Duration kMarksPatience = Duration::Seconds(10);      // metadata's

bool IsNamedTail(const DiskHost& disk, const MarksOrder& order) {
  return std::ranges::all_of(order.tails(), [&](const MarksOrder::Tail& tail) {
    if (tail.disk() != disk.id().value()) return true;
    const auto host = disk.chains().find(ChainId::FromRaw(tail.chain()));
    return host != disk.chains().end() && host->second->is_tail() &&
           host->second->epoch() == Epoch(tail.epoch()) &&
           host->second->replica().config().named.opened;
  });
}

}  // namespace

ChangedBlocks::ChangedBlocks(Services& services, const ChainTable& chains, Lines& lines,
                             Reports& reports)
    : services_(services),
      chains_(chains),
      lines_(lines),
      reports_(reports),
      timer_(services.reactor, [this] { OnTurn(); }) {}

void ChangedBlocks::OnOrder(const MarksOrder& order) {
  Search& search = searches_.emplace_back();
  search.order = order;
  search.until = services_.reactor.Now() + kMarksPatience;
  search.answer.set_id(order.id());
  for (const MarksOrder::Tail& tail : order.tails()) {
    search.left[DiskId(static_cast<uint16_t>(tail.disk()))].chains.push_back(
        ChainId::FromRaw(tail.chain()));
  }
  if (LineOf(order) == nullptr) lines_.Refresh({LineageId(order.lineage())});
  timer_.StartIn(Duration());
}

const model::Line* ChangedBlocks::LineOf(const MarksOrder& order) const {
  const model::Line* line = lines_.Find(LineageId(order.lineage()));
  return line == nullptr || line->version < LineVersion(order.version()) ? nullptr : line;
}

void ChangedBlocks::OnTurn() {
  Search& search = searches_.front();
  const Duration pause = search.left.empty() ? Duration() : GoOn(search);
  if (search.left.empty()) {
    ToMetadata message;
    *message.mutable_marks() = std::move(search.answer);
    reports_.Send(message);
  }
  if (search.left.empty() || services_.reactor.Now() >= search.until) searches_.pop_front();
  if (!searches_.empty()) timer_.StartIn(pause);
}

Duration ChangedBlocks::GoOn(Search& search) {
  const MarksOrder& order = search.order;
  const model::Line* line = LineOf(order);
  if (line == nullptr) return kMarksWaitForLine;
  auto& [id, counter] = *search.left.begin();
  DiskHost* disk = chains_.DiskHere(id);
  if (line->dropped || disk == nullptr || disk->failed() || !IsNamedTail(*disk, order)) {
    search.answer.set_refusal(absl::StrCat("the chains of disk ", id.value(), " are changing"));
    search.left.clear();
    return {};
  }
  if (counter.line == nullptr) {
    counter.lineage = line->lineage;
    counter.line = line->view;
    counter.next = ChunkIndex(order.first_chunk());
    std::ranges::sort(counter.chains);
    counter.marking = {LayerId(order.above_layer()), LayerId(order.up_to_layer()), order.holes(),
                       ChunkIndex(order.end_chunk()), order.priority_min()};
  }
  disk->store().CountLayers(&counter);
  if (!counter.at_end) return counter.waits ? kMarksWaitForPages : Duration();
  if (counter.marking.has_value()) {
    search.answer.mutable_marks()->insert(counter.marking->marks.begin(),
                                          counter.marking->marks.end());
    for (const auto& [chunk, one] : counter.marking->sample) {
      MarksAnswer::Sampled& sampled = (*search.answer.mutable_sample())[chunk.value()];
      sampled.set_blocks(one.blocks);
      sampled.set_priority(one.priority);
    }
  }
  search.left.erase(search.left.begin());
  return {};
}

}  // namespace storpool::node
