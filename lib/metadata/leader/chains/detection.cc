#include "lib/metadata/leader/chains/detection.h"

#include <algorithm>
#include <string>

namespace storpool::metadata {
namespace {

constexpr int kForgetsStalls = 10;  // after so many times their length

}  // namespace

void Detection::Start(Instant now) {
  started_ = now;
  last_tick_ = now;
}

Detection::Facts& Detection::Of(uint32_t node) {
  const auto [it, is_new] = nodes_.try_emplace(node);
  if (is_new) it->second.heard = started_;
  return it->second;
}

void Detection::Heard(uint32_t node, Instant now) {
  Facts& facts = Of(node);
  const Duration silence = now - facts.heard;
  facts.stalled = facts.stalled > silence / kForgetsStalls
                      ? facts.stalled - silence / kForgetsStalls
                      : Duration();
  if (!facts.link_down && silence >= ejection_ / 2) {
    facts.stalled = facts.stalled + std::min(silence, ejection_);
  }
  facts.heard = now;
  facts.met = true;
  facts.link_down = false;
  facts.refused = false;
}

void Detection::LinkDown(uint32_t node, bool refused) {
  Facts& facts = Of(node);
  facts.link_down = true;
  facts.refused = refused && facts.met;
}

void Detection::Suspected(uint32_t node, Instant now) { Of(node).suspected = now; }

bool Detection::Witnessed(const Facts& facts, Instant now) const {
  const bool complained = facts.suspected != Instant() && now - facts.suspected <= ejection_;
  return facts.link_down || complained;
}

bool Detection::StallsAgain(const Facts& facts, Instant now) const {
  const Duration silence = now - facts.heard;
  return silence >= ejection_ / 2 && facts.stalled + silence >= ejection_ * 3 / 2 &&
         Witnessed(facts, now);
}

bool Detection::IsOneSiteSilent(const std::set<uint32_t>& up, Instant now, const Sites& sites) {
  std::set<std::string> silent;
  bool hears_some = false;
  for (const uint32_t id : up) {
    if (Of(id).met && now - Of(id).heard < ejection_ / 2) {
      hears_some = true;
    } else {
      silent.insert(sites.OfNode(id));
    }
  }
  return hears_some && silent.size() == 1 && !silent.contains("");
}

std::vector<uint32_t> Detection::Tick(const std::set<uint32_t>& up, Instant now, const Sites& sites,
                                      bool is_cut_known) {
  // Stood still: what was said meanwhile was not heard, so all silences begin again (4.10).
  const bool stood_still = now - last_tick_ > ejection_ / 3;
  last_tick_ = now;
  if (stood_still) {
    started_ = now;
    for (auto& [id, facts] : nodes_) facts.heard = std::max(facts.heard, now);
  }
  std::vector<uint32_t> gone, silent;
  for (uint32_t id : up) {
    const Facts& facts = Of(id);
    const Duration silence = now - facts.heard;
    if (facts.refused) {
      gone.push_back(id);
    } else if (silence >= (Witnessed(facts, now) ? ejection_ : ejection_ * 2) ||
               StallsAgain(facts, now)) {
      silent.push_back(id);
    }
  }
  if (now - started_ < ejection_) silent.clear();
  if (!is_cut_known && silent.size() * 3 > up.size() && !IsOneSiteSilent(up, now, sites)) {
    std::erase_if(silent, [&](uint32_t id) { return now - Of(id).heard < ejection_ * 3; });
  }
  gone.insert(gone.end(), silent.begin(), silent.end());
  std::sort(gone.begin(), gone.end());
  return gone;
}

}  // namespace storpool::metadata
