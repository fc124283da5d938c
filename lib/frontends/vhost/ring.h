// The device's side of a split virtqueue. Anything malformed is reported to GuestMemory::Fail.
//
// Invariant: requests are returned in the order in which they were taken. All state is therefore in
// guest memory: any process on any host resumes at the used index (design 9.13).
#pragma once

#include <cstdint>
#include <set>
#include <span>
#include <vector>

#include "lib/base/types.h"
#include "lib/frontends/vhost/guest_memory.h"

namespace storpool::vhost {

// Buffers in guest memory, seen as one run of bytes. Accesses must be within size_bytes().
class ScatterList {
 public:
  void Clear();  // keeps its capacity, unless that is unusually large
  void Append(uint64_t address, uint32_t size_bytes);
  uint64_t size_bytes() const { return size_bytes_; }
  void Read(GuestMemory& memory, uint64_t offset, std::span<uint8_t> target) const;
  void Write(GuestMemory& memory, uint64_t offset, std::span<const uint8_t> bytes) const;

 private:
  struct Segment {
    uint64_t address;
    uint32_t size_bytes;
  };
  template <class Byte, class Copy>
  void Visit(uint64_t offset, std::span<Byte> bytes, Copy copy) const;

  std::vector<Segment> segments_;
  uint64_t size_bytes_ = 0;
};

struct DescriptorChain {
  uint16_t head = 0;
  uint32_t descriptors = 0;
  ScatterList readable;
  ScatterList writable;
};

class Ring {
 public:
  // `memory` outlives the ring.
  Ring(GuestMemory& memory, const RingLayout& layout, bool event_index);

  // False while the hypervisor replaces a region that holds the ring.
  bool IsMapped() const;

  // Whether a request waits to be taken. If not, the guest will kick for the next one.
  bool HasRequest();
  // Reads the waiting request into an empty chain, and leaves it in the ring.
  void Peek(DescriptorChain& chain);
  // Records in the ring, until it is returned, that `writer` has started this request.
  void MarkWriter(ClientId writer);
  void Take() { ++taken_; }
  // The marks on requests that wait to be taken.
  std::set<ClientId> FormerWriters();

  // Returns the oldest request taken. The guest sees it after Publish.
  void Return(const UsedEntry& entry);
  // Whether the guest is to be interrupted.
  bool Publish();
  uint16_t used_index() const { return published_; }

 private:
  void LoadAvailable();

  GuestMemory& memory_;
  const RingLayout layout_;
  const bool event_index_;
  // In ascending order, modulo 2^16.
  uint16_t published_;
  uint16_t returned_ = published_;
  uint16_t taken_ = published_;
  uint16_t available_ = published_;
};

}  // namespace storpool::vhost
