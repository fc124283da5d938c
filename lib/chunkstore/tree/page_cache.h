// Pages of tables in memory, as many as the budget leaves room for. Nobody waits in here: who
// misses a page has it fetched, and tries all again when it has come.
//
// Always holds: what a Hold has asked for stays until it is released, beyond the limit if need be,
// so each try gets further than the one before; a page never changes, since its table does not.
// Pages are found by linear hashing, with the buckets in the slabs: a table that is hashed anew as
// a whole would stop the store for the longer, the larger its budget is.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <vector>

#include "lib/chunkstore/format/format.h"

namespace storpool::chunkstore {

class PageCache {
 public:
  struct Frame {
    static constexpr uint64_t kNoPage = UINT64_MAX;
    uint8_t* bytes = nullptr;  // kPageBytes, aligned for the device
    uint64_t page = kNoPage;   // table * kTablePagesMax + its number in that
    Frame* next = nullptr;     // in the bucket of its page
    uint32_t holds = 0;
    bool loaded = false;
    bool used = false;  // since the hand has passed
  };

  class Source {
   public:
    virtual ~Source() = default;
    // Fills the frame, checks it, and calls Loaded, later.
    virtual void Load(const TableRow& table, uint32_t page, Frame* frame) = 0;
    // How much memory the cache may have now.
    virtual uint64_t CacheBytes() const = 0;
  };

  // The pages that one piece of work has looked at or waits for.
  class Hold {
   public:
    enum class Misses : uint8_t { kFetch, kIgnore };
    explicit Hold(PageCache& cache, Misses misses = Misses::kFetch)
        : cache_(cache), misses_(misses) {}
    Hold(const Hold&) = delete;
    Hold& operator=(const Hold&) = delete;
    ~Hold() { Release(); }

    // nullptr: it is not there yet.
    const uint8_t* Page(const TableRow& table, uint32_t page);
    // Whether some page is still on its way.
    bool waits();
    void Release();

   private:
    PageCache& cache_;
    const Misses misses_;
    std::vector<Frame*> held_;
    size_t loaded_ = 0;  // so many of them are known to be
  };

  explicit PageCache(Source& source) : source_(source) {}

  static void Loaded(Frame* frame);
  // A table that has just been written: its pages are kept where that pushes no others out.
  void Offer(const TableRow& table, const uint8_t* bytes);
  void Forget(const TableRow& table);
  // Gives memory back, a bounded piece, if there is more than the source allows.
  void Shrink();
  uint64_t memory_bytes() const { return slabs_.size() * kSlabBytes; }

 private:
  static constexpr size_t kSlabFrames = 32;
  struct alignas(kBlockBytes) SlabBytes {
    uint8_t bytes[kSlabFrames * kPageBytes];
  };
  using Buckets = std::array<Frame*, kSlabFrames>;
  struct Slab {
    std::unique_ptr<SlabBytes> memory;
    Frame frames[kSlabFrames];
    Buckets buckets = {};
  };
  // With what the allocator loses by alignment, and the list of spare frames while it doubles.
  static constexpr uint64_t kSlabBytes =
      sizeof(SlabBytes) + kBlockBytes + sizeof(Slab) + 3 * kSlabFrames * sizeof(void*);

  static uint64_t NameOf(const TableRow& table, uint32_t page) {
    return table.number * kTablePagesMax + page;
  }
  Frame*& BucketOf(uint64_t page);
  Frame* Find(uint64_t page);
  void Link(Frame* frame);
  void Unlink(const Frame* frame);
  void LinkAnew(const Buckets& buckets);
  Frame* TakeSpare();
  Frame* Evict();
  void Grow();

  Source& source_;
  std::vector<std::unique_ptr<Slab>> slabs_;
  std::vector<Frame*> spare_;
  size_t hand_ = 0;
};

}  // namespace storpool::chunkstore
