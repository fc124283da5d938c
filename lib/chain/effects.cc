#include "lib/chain/effects.h"

#include <utility>

namespace storpool::chain {

Effects::Effects() = default;
Effects::Effects(Effects&& other) noexcept = default;
Effects& Effects::operator=(Effects&& other) noexcept = default;
Effects::~Effects() = default;

void Effects::Clear() { list_.clear(); }

template <class E>
void Effects::Add(E effect) {
  list_.emplace_back(std::in_place_type<E>, std::move(effect));
}

template void Effects::Add(Persist effect);
template void Effects::Add(SetCommitted effect);
template void Effects::Add(StoreRead effect);
template void Effects::Add(StoreExtent effect);
template void Effects::Add(StoreLastLayer effect);
template void Effects::Add(StoreNewBlocks effect);
template void Effects::Add(StoreScan effect);
template void Effects::Add(StoreListChunks effect);
template void Effects::Add(StorePendingAbove effect);
template void Effects::Add(Reserve effect);
template void Effects::Add(ReturnRoom effect);
template void Effects::Add(Send effect);
template void Effects::Add(AnswerWrite effect);
template void Effects::Add(AnswerRead effect);
template void Effects::Add(HintConfig effect);
template void Effects::Add(NameAgainst effect);
template void Effects::Add(NeedLine effect);
template void Effects::Add(OpenReady effect);
template void Effects::Add(LevelFailed effect);
template void Effects::Add(EpochEnds effect);
template void Effects::Add(Promotable effect);
template void Effects::Add(Raised effect);
template void Effects::Add(Alarm effect);

Alarm AlarmAbout(ChainId chain, DiskId disk, const std::string& what) {
  return {"chain " + ToString(chain) + ": disk " + std::to_string(disk.value()) + " " + what, disk};
}

}  // namespace storpool::chain
