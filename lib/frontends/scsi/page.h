// The bytes of an answer, put together field by field; numbers in network order.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <span>
#include <string_view>
#include <vector>

namespace storpool::scsi {

class Page {
 public:
  Page& Add(std::span<const uint8_t> bytes) {
    bytes_.insert(bytes_.end(), bytes.begin(), bytes.end());
    return *this;
  }
  Page& Bytes(std::initializer_list<uint8_t> bytes) { return Add({bytes.begin(), bytes.size()}); }
  Page& Text(std::string_view text) {
    return Add({reinterpret_cast<const uint8_t*>(text.data()), text.size()});
  }
  Page& Number(int width_bytes, uint64_t value) {
    while (width_bytes-- > 0) bytes_.push_back(static_cast<uint8_t>(value >> 8 * width_bytes));
    return *this;
  }
  // `rest`, behind its length.
  Page& Counted(int width_bytes, const Page& rest) {
    return Number(width_bytes, rest.bytes_.size()).Add(rest.bytes_);
  }
  Page& ZeroesUpTo(size_t size_bytes) {
    bytes_.resize(size_bytes);
    return *this;
  }

  std::span<const uint8_t> bytes() const { return bytes_; }

 private:
  std::vector<uint8_t> bytes_;
};

}  // namespace storpool::scsi
