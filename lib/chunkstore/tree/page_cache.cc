#include "lib/chunkstore/tree/page_cache.h"

#include <algorithm>
#include <cstring>
#include <utility>

namespace storpool::chunkstore {

const uint8_t* PageCache::Hold::Page(const TableRow& table, uint32_t page) {
  const auto it = cache_.frames_.find(NameOf(table, page));
  Frame* frame = it == cache_.frames_.end() ? nullptr : it->second;
  if (frame == nullptr) {
    if (misses_ == Misses::kIgnore) return nullptr;
    frame = cache_.TakeSpare();
    if (frame == nullptr) frame = cache_.Evict();
    *frame = {.bytes = frame->bytes, .page = NameOf(table, page), .holds = 1};  // of the source
    cache_.frames_[frame->page] = frame;
    cache_.source_.Load(table, page, frame);
  } else {
    frame->used = true;
  }
  ++frame->holds;
  held_.push_back(frame);
  return frame->loaded ? frame->bytes : nullptr;
}

bool PageCache::Hold::waits() {
  while (loaded_ < held_.size() && held_[loaded_]->loaded) ++loaded_;
  return loaded_ < held_.size();
}

void PageCache::Hold::Release() {
  for (Frame* frame : held_) --frame->holds;
  held_.clear();
  loaded_ = 0;
}

void PageCache::Loaded(Frame* frame) {
  frame->loaded = true;
  --frame->holds;
}

void PageCache::Offer(const TableRow& table, const uint8_t* bytes) {
  for (uint32_t page = 0; page < table.pages; ++page) {
    Frame* frame = TakeSpare();
    if (frame == nullptr) return;
    *frame = {.bytes = frame->bytes, .page = NameOf(table, page), .loaded = true};
    std::memcpy(frame->bytes, bytes + size_t{page} * kPageBytes, kPageBytes);
    frames_[frame->page] = frame;
  }
}

// Those that somebody holds go like any that nobody asks for.
void PageCache::Forget(const TableRow& table) {
  for (uint32_t page = 0; page < table.pages; ++page) {
    const auto it = frames_.find(NameOf(table, page));
    if (it == frames_.end() || it->second->holds > 0) continue;
    it->second->page = Frame::kNoPage;
    spare_.push_back(it->second);
    frames_.erase(it);
  }
}

void PageCache::Shrink() {
  for (int i = 0; i < 8 && !slabs_.empty() && memory_bytes() > source_.CacheBytes(); ++i) {
    const std::span<Frame> last(slabs_.back()->frames);
    if (std::ranges::any_of(last, [](const Frame& f) { return f.holds > 0; })) return;
    for (Frame& frame : last) {
      if (frame.page == Frame::kNoPage) {
        std::erase(spare_, &frame);
      } else {
        frames_.erase(frame.page);
      }
    }
    slabs_.pop_back();
  }
}

PageCache::Frame* PageCache::TakeSpare() {
  if (spare_.empty() && memory_bytes() + kSlabBytes <= source_.CacheBytes()) Grow();
  if (spare_.empty()) return nullptr;
  Frame* frame = spare_.back();
  spare_.pop_back();
  return frame;
}

// A clock. A page counts as used from its second use on, so those that are read once go first.
PageCache::Frame* PageCache::Evict() {
  const size_t frames = slabs_.size() * kSlabFrames;
  for (size_t i = 0; i < 2 * frames; ++i) {
    hand_ = (hand_ + 1) % frames;
    Frame& frame = slabs_[hand_ / kSlabFrames]->frames[hand_ % kSlabFrames];
    if (frame.holds > 0 || std::exchange(frame.used, false)) continue;
    frames_.erase(frame.page);
    return &frame;
  }
  Grow();
  return TakeSpare();
}

void PageCache::Grow() {
  Slab& slab = *slabs_.emplace_back(std::make_unique<Slab>());
  slab.memory = std::make_unique_for_overwrite<SlabBytes>();
  for (size_t i = 0; i < kSlabFrames; ++i) {
    slab.frames[i].bytes = slab.memory->bytes + i * kPageBytes;
    spare_.push_back(&slab.frames[i]);
  }
}

}  // namespace storpool::chunkstore
