#include "lib/frontends/vhost/guest_memory.h"

#include <algorithm>
#include <atomic>
#include <cstring>
#include <utility>

namespace storpool::vhost {

absl::Status GuestMemory::Add(const Region& region, PassedFile& file) {
  if (region.size_bytes == 0 || region.size_bytes > UINT64_MAX - region.guest_address) {
    return absl::InvalidArgumentError("a memory region is empty or wraps around");
  }
  uint64_t free_bytes = kBytesMax;
  for (const Mapped& mapped : regions_) free_bytes -= mapped.region.size_bytes;
  if (regions_.size() == kRegionsMax || region.size_bytes > free_bytes) {
    return absl::ResourceExhaustedError("guest memory exceeds 256 regions or 16 TiB");
  }
  auto memory = file.Map(region.file_offset, region.size_bytes);
  if (!memory.ok()) return memory.status();
  regions_.push_back({region, *std::move(memory)});
  return absl::OkStatus();
}

absl::Status GuestMemory::Remove(const Region& region) {
  const size_t removed = std::erase_if(regions_, [&](const Mapped& mapped) {
    return mapped.region.guest_address == region.guest_address &&
           mapped.region.size_bytes == region.size_bytes;
  });
  return removed > 0 ? absl::OkStatus() : absl::NotFoundError("no such memory region");
}

std::optional<uint64_t> GuestMemory::GuestAddress(uint64_t hypervisor_address) const {
  for (const Mapped& mapped : regions_) {
    const uint64_t offset = hypervisor_address - mapped.region.hypervisor_address;
    if (offset < mapped.region.size_bytes) return mapped.region.guest_address + offset;
  }
  return std::nullopt;
}

absl::Status GuestMemory::SetLog(const LogArea& area, PassedFile& file) {
  constexpr uint64_t kLogBytesMax =
      (uint64_t{1} << 52) / kLogPageBytes / 8;  // any physical address
  if (area.size_bytes == 0 || area.size_bytes > kLogBytesMax) {
    return absl::InvalidArgumentError("the dirty log is empty or too large");
  }
  auto log = file.Map(area.file_offset, area.size_bytes);
  if (!log.ok()) return log.status();
  log_ = *std::move(log);
  return absl::OkStatus();
}

const GuestMemory::Mapped* GuestMemory::Find(uint64_t address) const {
  for (const Mapped& mapped : regions_) {
    if (address - mapped.region.guest_address < mapped.region.size_bytes) return &mapped;
  }
  return nullptr;
}

// Calls access(piece, bytes before it) for each region that the range touches.
template <class Access>
void GuestMemory::Visit(uint64_t address, uint64_t size_bytes, Access access) {
  for (uint64_t done = 0; done < size_bytes && ok();) {
    const Mapped* mapped = Find(address + done);
    if (mapped == nullptr) return Fail("an address is outside guest memory");
    const auto rest =
        mapped->memory->bytes().subspan(address + done - mapped->region.guest_address);
    const uint64_t count = std::min<uint64_t>(rest.size(), size_bytes - done);
    access(rest.first(count), done);
    if (mapped->memory->lost()) Fail("the file of guest memory was truncated");
    done += count;
  }
}

template <class Access>
void GuestMemory::VisitIndex(uint64_t address, Access access) {
  Visit(address, sizeof(uint16_t), [&](std::span<uint8_t> piece, uint64_t) {
    if (piece.size() != sizeof(uint16_t) || reinterpret_cast<uintptr_t>(piece.data()) % 2 != 0) {
      return Fail("a ring is misaligned");
    }
    access(std::atomic_ref<uint16_t>(*reinterpret_cast<uint16_t*>(piece.data())));
  });
}

void GuestMemory::Check(uint64_t address, uint64_t size_bytes) {
  Visit(address, size_bytes, [](std::span<uint8_t>, uint64_t) {});
}

void GuestMemory::Read(uint64_t address, std::span<uint8_t> target) {
  Visit(address, target.size(), [&](std::span<uint8_t> piece, uint64_t done) {
    std::memcpy(target.data() + done, piece.data(), piece.size());
  });
  // The compiler must not read the guest's bytes again in place of the copy.
  std::atomic_signal_fence(std::memory_order_seq_cst);
}

void GuestMemory::Write(uint64_t address, std::span<const uint8_t> bytes) {
  Visit(address, bytes.size(), [&](std::span<uint8_t> piece, uint64_t done) {
    std::memcpy(piece.data(), bytes.data() + done, piece.size());
  });
  MarkDirty(address, bytes.size());
}

uint16_t GuestMemory::Load(uint64_t address) {
  uint16_t value = 0;
  VisitIndex(address, [&](std::atomic_ref<uint16_t> index) { value = index.load(); });
  return value;
}

void GuestMemory::Store(uint64_t address, uint16_t value) {
  VisitIndex(address, [&](std::atomic_ref<uint16_t> index) { index.store(value); });
  MarkDirty(address, sizeof value);
}

// After the write: the hypervisor clears a bit and then copies the page.
void GuestMemory::MarkDirty(uint64_t address, uint64_t size_bytes) {
  if (!logging_ || size_bytes == 0 || !ok()) return;
  const uint64_t last = (address + size_bytes - 1) / kLogPageBytes;
  const std::span<uint8_t> bits = log_ == nullptr ? std::span<uint8_t>() : log_->bytes();
  if (last / 8 >= bits.size()) return Fail("the dirty log does not cover guest memory");
  for (uint64_t page = address / kLogPageBytes; page <= last; ++page) {
    std::atomic_ref<uint8_t>(bits[page / 8]).fetch_or(static_cast<uint8_t>(1 << page % 8));
  }
  if (log_->lost()) Fail("the file of the dirty log was truncated");
}

}  // namespace storpool::vhost
