#include "lib/frontends/vhost/ring.h"

#include <algorithm>

#include "lib/base/check.h"

namespace storpool::vhost {
namespace {

// A request's entry in the used ring is the device's until the used index passes it. With this in
// place of a head it holds a client id. Other releases read it after a migration.
constexpr uint32_t kWriterMark = 0x57505301;

constexpr size_t kSegmentsKept = 1024;

}  // namespace

void ScatterList::Clear() {
  if (segments_.capacity() > kSegmentsKept) segments_ = std::vector<Segment>();
  segments_.clear();
  size_bytes_ = 0;
}

void ScatterList::Append(uint64_t address, uint32_t size_bytes) {
  segments_.push_back({address, size_bytes});
  size_bytes_ += size_bytes;
}

template <class Byte, class Copy>
void ScatterList::Visit(uint64_t offset, std::span<Byte> bytes, Copy copy) const {
  SP_CHECK(offset <= size_bytes_ && bytes.size() <= size_bytes_ - offset);
  for (auto segment = segments_.begin(); !bytes.empty(); ++segment) {
    const uint64_t skipped = std::min<uint64_t>(offset, segment->size_bytes);
    const uint64_t count = std::min<uint64_t>(segment->size_bytes - skipped, bytes.size());
    if (count > 0) copy(segment->address + skipped, bytes.first(count));
    offset -= skipped;
    bytes = bytes.subspan(count);
  }
}

void ScatterList::Read(GuestMemory& memory, uint64_t offset, std::span<uint8_t> target) const {
  Visit(offset, target, [&](uint64_t address, auto piece) { memory.Read(address, piece); });
}

void ScatterList::Write(GuestMemory& memory, uint64_t offset,
                        std::span<const uint8_t> bytes) const {
  Visit(offset, bytes, [&](uint64_t address, auto piece) { memory.Write(address, piece); });
}

Ring::Ring(GuestMemory& memory, const RingLayout& layout, bool event_index)
    : memory_(memory),
      layout_(layout),
      event_index_(event_index),
      published_(memory.Load(layout.used_index())) {}

bool Ring::IsMapped() const {
  return memory_.Contains(layout_.descriptors) && memory_.Contains(layout_.available) &&
         memory_.Contains(layout_.used);
}

void Ring::LoadAvailable() {
  available_ = memory_.Load(layout_.available_index());
  const auto outstanding = static_cast<uint16_t>(available_ - published_);
  if (outstanding > layout_.size || outstanding < static_cast<uint16_t>(taken_ - published_)) {
    memory_.Fail("the available index is outside the ring");
  }
}

bool Ring::HasRequest() {
  if (taken_ == available_) LoadAvailable();
  if (taken_ == available_ && event_index_) {
    memory_.Store(layout_.available_event(), taken_);
    LoadAvailable();  // The guest does not kick for a request that came before the store.
  }
  return taken_ != available_ && memory_.ok();
}

void Ring::Peek(DescriptorChain& chain) {
  chain.head = memory_.Load(layout_.available_entry(taken_));
  uint64_t table = layout_.descriptors;
  uint64_t table_size = layout_.size;
  bool indirect = false;
  uint16_t index = chain.head;
  // A chain that is longer than its table has a loop.
  for (uint64_t steps_left = table_size; memory_.ok();) {
    if (index >= table_size) return memory_.Fail("a descriptor index is outside its table");
    if (steps_left-- == 0) return memory_.Fail("a descriptor chain loops");
    RingDescriptor descriptor;
    ++chain.descriptors;
    memory_.Read(table + index * sizeof descriptor, WritableBytesOf(descriptor));
    memory_.Check(descriptor.address, descriptor.size_bytes);
    const bool has_next = (descriptor.flags & kHasNext) != 0;
    if ((descriptor.flags & kIndirect) != 0) {
      if (indirect || has_next || descriptor.size_bytes % sizeof descriptor != 0) {
        return memory_.Fail("an indirect descriptor is malformed");
      }
      indirect = true;
      table = descriptor.address;
      steps_left = table_size =
          std::min<uint64_t>(descriptor.size_bytes / sizeof descriptor, kTableSizeMax);
      index = 0;
      continue;
    }
    const bool writable = (descriptor.flags & kDeviceWrites) != 0;
    if (!writable && chain.writable.size_bytes() > 0) {
      return memory_.Fail("a readable descriptor follows a writable one");
    }
    (writable ? chain.writable : chain.readable).Append(descriptor.address, descriptor.size_bytes);
    if (!has_next) return;
    index = descriptor.next;
  }
}

void Ring::MarkWriter(ClientId writer) {
  memory_.Write(layout_.used_entry(taken_), BytesOf(UsedEntry{kWriterMark, writer.value()}));
}

std::set<ClientId> Ring::FormerWriters() {
  LoadAvailable();
  std::set<ClientId> writers;
  for (uint16_t position = taken_; position != available_ && memory_.ok(); ++position) {
    UsedEntry entry;
    memory_.Read(layout_.used_entry(position), WritableBytesOf(entry));
    if (entry.head == kWriterMark) writers.emplace(static_cast<uint16_t>(entry.written_bytes));
  }
  return writers;
}

void Ring::Return(const UsedEntry& entry) {
  memory_.Write(layout_.used_entry(returned_++), BytesOf(entry));
}

bool Ring::Publish() {
  if (returned_ == published_) return false;
  const uint16_t before = published_;
  published_ = returned_;
  memory_.Store(layout_.used_index(), published_);
  if (event_index_) return PassedEvent(memory_.Load(layout_.used_event()), before, published_);
  return (memory_.Load(layout_.available) & kNoInterrupt) == 0;
}

}  // namespace storpool::vhost
