// Cuts a stream of bytes into messages. Pure.
//
// Always holds: no memory is asked for before a whole header is there, with its digest right and
// its length in bounds; a message is handed on only whole, with its data's digest right.
#pragma once

#include <array>
#include <cstdint>
#include <span>

#include "absl/status/statusor.h"
#include "lib/base/buffer.h"
#include "lib/frontends/iscsi/pdu.h"

namespace storpool::iscsi {

class PduReader {
 public:
  // An error of either ends the reading, and is what the reader returns.
  class Sink {
   public:
    virtual ~Sink() = default;
    // Where the data of a message that has some go: at the beginning of this.
    virtual absl::StatusOr<Buffer> PlaceFor(const Header& header) = 0;
    virtual absl::Status OnPdu(const Header& header, Buffer place) = 0;
  };

  PduReader(Sink& sink, uint32_t data_bytes_max) : sink_(sink), data_bytes_max_(data_bytes_max) {}
  // From the next message on.
  void Agree(Digests digests, uint32_t data_bytes_max);

  // As those of env::StreamHandler. Not again after an error.
  absl::Status OnBytes(std::span<const uint8_t> bytes);
  std::span<uint8_t> DirectTarget() const {
    return part_ == Part::kData ? missing_ : std::span<uint8_t>();
  }
  absl::Status OnFilled(size_t size_bytes);

 private:
  enum class Part { kHeader, kBehindHeader, kData, kBehindData };
  absl::Status Advance();
  void ExpectTrailer(Part part, size_t size_bytes, bool has_digest);
  bool MatchesTrailer(std::span<const uint8_t> before) const;

  Sink& sink_;
  uint32_t data_bytes_max_;
  Digests digests_;
  Header header_;
  Buffer place_;
  Part part_ = Part::kHeader;
  std::span<uint8_t> missing_ = header_.bytes;  // of that part
  std::array<uint8_t, 1024> trailer_;           // extensions of a header, or padding; then a digest
  size_t trailer_bytes_ = 0;                    // before that
};

}  // namespace storpool::iscsi
