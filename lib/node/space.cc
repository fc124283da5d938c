#include "lib/node/space.h"

#include <utility>

#include "lib/node/chain_host.h"
#include "lib/node/chain_table.h"
#include "lib/node/disk_host.h"
#include "lib/node/lines.h"
#include "lib/node/reports.h"

namespace storpool::node {
namespace {

constexpr int kLayersPerAnswer = 2000;
constexpr Duration kLookForLine = Duration::Millis(5);
constexpr Duration kLookForPages = Duration::Micros(100);  // of the index, from the device
constexpr Duration kPatience = Duration::Seconds(10);      // metadata's

}  // namespace

Space::Space(Services& services, const ChainTable& chains, Lines& lines, Reports& reports)
    : services_(services),
      chains_(chains),
      lines_(lines),
      reports_(reports),
      timer_(services.reactor, [this] { OnTurn(); }) {}

void Space::OnOrder(const SpaceOrder& order) {
  Count& count = orders_.emplace_back();
  count.id = order.id();
  count.until = services_.reactor.Now() + kPatience;
  std::vector<LineageId> missing;
  for (int i = 0; i < order.lineages_size(); ++i) {
    Part part;
    part.lineage = LineageId(order.lineages(i));
    // An older metadata daemon says none: then any will do.
    if (i < order.versions_size()) part.version = LineVersion(order.versions(i));
    if (LineOf(part) == nullptr) missing.push_back(part.lineage);
    for (DiskHost* disk : chains_.disks()) {
      part.disk = disk->id();
      count.left.push_back(part);
    }
  }
  lines_.Refresh(missing);
  timer_.StartIn(Duration());
}

const model::Line* Space::LineOf(const Part& part) const {
  const model::Line* line = lines_.Find(part.lineage);
  return line == nullptr || line->version < part.version ? nullptr : line;
}

void Space::OnTurn() {
  Count& count = orders_.front();
  const model::Line* line = count.left.empty() ? nullptr : LineOf(count.left.front());
  if (line != nullptr) CountOn(count, *line);
  if (count.left.empty()) Answer(count);
  if (count.left.empty() || services_.reactor.Now() >= count.until) orders_.pop_front();
  if (orders_.empty()) return;
  const bool waits =
      !orders_.front().left.empty() && LineOf(orders_.front().left.front()) == nullptr;
  const Duration pause = orders_.front().counter.waits ? kLookForPages : Duration();
  timer_.StartIn(waits ? kLookForLine : pause);
}

void Space::CountOn(Count& count, const model::Line& line) {
  DiskHost* disk = chains_.DiskHere(count.left.front().disk);
  chunkstore::LayerCounter& counter = count.counter;
  // Of a disk that has failed, or is being opened anew, the chains go on elsewhere.
  counter.at_end = line.dropped || disk == nullptr || disk->failed();
  if (!counter.at_end && counter.line == nullptr) {
    counter.lineage = line.lineage;
    counter.line = line.view;
    for (const auto& [chain, host] : disk->chains()) {
      if (host->is_tail()) counter.chains.push_back(chain);
    }
  }
  if (!counter.at_end) disk->store().CountLayers(&counter);
  if (!counter.at_end) return;
  for (const auto& [layer, found] : counter.counts) {
    chunkstore::LayerCount& sum = count.counts[{counter.lineage, layer}];
    sum.stored_blocks += found.stored_blocks;
    sum.freed_blocks += found.freed_blocks;
  }
  counter = {};
  count.left.pop_front();
}

void Space::Answer(const Count& count) {
  ToMetadata message;
  SpaceAnswer& answer = *message.mutable_space();
  answer.set_id(count.id);
  for (const auto& [key, found] : count.counts) {
    if (answer.layers_size() >= kLayersPerAnswer) {
      answer.set_more(true);
      reports_.Send(message);
      answer.clear_layers();
      answer.set_more(false);
    }
    LayerSpace& layer = *answer.add_layers();
    layer.set_lineage(key.first.value());
    layer.set_layer(key.second.value());
    layer.set_stored_bytes(found.stored_blocks * kBlockBytes);
    layer.set_freed_bytes(found.freed_blocks * kBlockBytes);
  }
  reports_.Send(message);
}

}  // namespace storpool::node
