#include "lib/chunkstore/tree/page_cache.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <functional>
#include <span>
#include <utility>

namespace storpool::chunkstore {

const uint8_t* PageCache::Hold::Page(const TableRow& table, uint32_t page) {
  Frame* frame = cache_.Find(NameOf(table, page));
  if (frame == nullptr) {
    if (misses_ == Misses::kIgnore) return nullptr;
    frame = cache_.TakeSpare();
    if (frame == nullptr) frame = cache_.Evict();
    *frame = {.bytes = frame->bytes, .page = NameOf(table, page), .holds = 1};  // of the source
    cache_.Link(frame);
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
    Link(frame);
  }
}

// Those that somebody holds go like any that nobody asks for.
void PageCache::Forget(const TableRow& table) {
  for (uint32_t page = 0; page < table.pages; ++page) {
    Frame* frame = Find(NameOf(table, page));
    if (frame == nullptr || frame->holds > 0) continue;
    Unlink(frame);
    frame->page = Frame::kNoPage;
    spare_.push_back(frame);
  }
}

void PageCache::Shrink() {
  for (int i = 0; i < 8 && !slabs_.empty() && memory_bytes() > source_.CacheBytes(); ++i) {
    const std::span<Frame> last(slabs_.back()->frames);
    if (std::ranges::any_of(last, [](const Frame& f) { return f.holds > 0; })) return;
    for (const Frame& frame : last) {
      if (frame.page != Frame::kNoPage) Unlink(&frame);
    }
    std::erase_if(spare_, [&](const Frame* frame) {
      return std::less_equal()(&last.front(), frame) && std::less_equal()(frame, &last.back());
    });
    const Buckets buckets = slabs_.back()->buckets;
    slabs_.pop_back();
    LinkAnew(buckets);
  }
}

// The slabs up to the next power of two that are not there yet are stood in for by the first half.
PageCache::Frame*& PageCache::BucketOf(uint64_t page) {
  const uint64_t hash = page * 0x9e3779b97f4a7c15 >> 32;
  const size_t mask = std::bit_ceil(slabs_.size()) - 1;
  size_t slab = hash / kSlabFrames & mask;
  if (slab >= slabs_.size()) slab &= mask >> 1;
  return slabs_[slab]->buckets[hash % kSlabFrames];
}

PageCache::Frame* PageCache::Find(uint64_t page) {
  Frame* frame = slabs_.empty() ? nullptr : BucketOf(page);
  while (frame != nullptr && frame->page != page) frame = frame->next;
  return frame;
}

void PageCache::Link(Frame* frame) { frame->next = std::exchange(BucketOf(frame->page), frame); }

void PageCache::Unlink(const Frame* frame) {
  Frame** link = &BucketOf(frame->page);
  while (*link != frame) link = &(*link)->next;
  *link = frame->next;
}

void PageCache::LinkAnew(const Buckets& buckets) {
  for (Frame* frame : buckets) {
    while (frame != nullptr) Link(std::exchange(frame, frame->next));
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
    Unlink(&frame);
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
  const size_t added = slabs_.size() - 1;
  if (added > 0) LinkAnew(std::exchange(slabs_[added - std::bit_floor(added)]->buckets, {}));
}

}  // namespace storpool::chunkstore
