#include "lib/base/buffer.h"

#include <cstdlib>
#include <cstring>

#include "lib/base/check.h"
#include "lib/base/limits.h"

namespace storpool {

struct Buffer::Block {
  BufferPool* pool;
  uint8_t* memory;
  Block* next_free;
  uint32_t references;
  int size_class;  // -1: larger than every class
  size_t capacity;
};

Buffer::Buffer(Block* block, uint8_t* data, size_t size_bytes)
    : block_(block), data_(data), size_(size_bytes) {}

Buffer::Buffer(const Buffer& other) : block_(other.block_), data_(other.data_), size_(other.size_) {
  if (block_ != nullptr) ++block_->references;
}

void Buffer::Release(Block* block) {
  SP_CHECK(block->references > 0);
  if (--block->references == 0) block->pool->Return(block);
}

Buffer Buffer::Slice(size_t offset, size_t size_bytes) const {
  SP_CHECK(offset <= size_ && size_bytes <= size_ - offset);
  if (block_ != nullptr) ++block_->references;
  return Buffer(block_, data_ + offset, size_bytes);
}

BufferPool::BufferPool() = default;

BufferPool::~BufferPool() {
  SP_CHECK(blocks_in_use_ == 0);
  FreeIdleBlocks(0);
}

void BufferPool::FreeIdleBlocks(uint64_t keep_bytes) {
  for (int c = kClasses - 1; c >= 0; --c) {
    while (free_[c] != nullptr && bytes_idle_ > keep_bytes) {
      Buffer::Block* block = std::exchange(free_[c], free_[c]->next_free);
      bytes_idle_ -= block->capacity;
      IsFromArena(c) ? arenas_->give_back(block->memory, block->capacity)
                     : std::free(block->memory);
      delete block;
    }
  }
}

bool BufferPool::IsFromArena(int size_class) const {
  return arenas_ != nullptr && size_class >= 0 &&
         size_t{kBlockBytes} << size_class >= kArenaBlockBytesMin;
}

// Returns its first block. The others are idle.
Buffer::Block* BufferPool::TakeArena(int size_class) {
  static_assert(size_t{kBlockBytes} << (kClasses - 1) == ArenaSource::kArenaBytes);
  const size_t capacity = size_t{kBlockBytes} << size_class;
  uint8_t* const arena = arenas_->take();
  for (size_t at = capacity; at < ArenaSource::kArenaBytes; at += capacity) {
    free_[size_class] =
        new Buffer::Block{this, arena + at, free_[size_class], 0, size_class, capacity};
    bytes_idle_ += capacity;
  }
  return new Buffer::Block{this, arena, nullptr, 1, size_class, capacity};
}

int BufferPool::ClassOf(size_t size_bytes) {
  for (int c = 0; c < kClasses; ++c) {
    if (size_bytes <= size_t{kBlockBytes} << c) return c;
  }
  return -1;
}

Buffer BufferPool::Allocate(size_t size_bytes) {
  const int c = ClassOf(size_bytes);
  ++blocks_in_use_;
  Buffer::Block* block = c >= 0 ? free_[c] : nullptr;
  if (block != nullptr) {
    free_[c] = block->next_free;
    block->references = 1;
    bytes_in_use_ += block->capacity;
    bytes_idle_ -= block->capacity;
    return Buffer(block, block->memory, size_bytes);
  }
  // Otherwise each size class would keep its own peak for ever.
  FreeIdleBlocks(kIdleBytesMax);
  ++blocks_allocated_;
  if (IsFromArena(c)) {
    block = TakeArena(c);
    bytes_in_use_ += block->capacity;
    return Buffer(block, block->memory, size_bytes);
  }
  const size_t rounded = (size_bytes + kBlockBytes - 1) / kBlockBytes * kBlockBytes;
  const size_t capacity = c >= 0 ? size_t{kBlockBytes} << c : rounded;
  auto* memory = static_cast<uint8_t*>(std::aligned_alloc(kBlockBytes, capacity));
  SP_CHECK(memory != nullptr);
  bytes_in_use_ += capacity;
  return Buffer(new Buffer::Block{this, memory, nullptr, 1, c, capacity}, memory, size_bytes);
}

Buffer BufferPool::AllocateZeroed(size_t size_bytes) {
  Buffer buffer = Allocate(size_bytes);
  std::memset(buffer.data(), 0, size_bytes);
  return buffer;
}

Buffer BufferPool::Copy(std::span<const uint8_t> bytes) {
  Buffer buffer = Allocate(bytes.size());
  if (!bytes.empty()) std::memcpy(buffer.data(), bytes.data(), bytes.size());
  return buffer;
}

void BufferPool::Return(Buffer::Block* block) {
  --blocks_in_use_;
  bytes_in_use_ -= block->capacity;
  if (block->size_class < 0) {
    std::free(block->memory);
    delete block;
    return;
  }
  bytes_idle_ += block->capacity;
  block->next_free = free_[block->size_class];
  free_[block->size_class] = block;
}

}  // namespace storpool
