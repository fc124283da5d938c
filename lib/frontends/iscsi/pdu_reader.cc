#include "lib/frontends/iscsi/pdu_reader.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/crc32c.h"

namespace storpool::iscsi {

void PduReader::Agree(Digests digests, uint32_t data_bytes_max) {
  digests_ = digests;
  data_bytes_max_ = data_bytes_max;
}

absl::Status PduReader::OnBytes(std::span<const uint8_t> bytes) {
  while (!bytes.empty()) {
    const size_t taken = std::min(bytes.size(), missing_.size());
    std::memcpy(missing_.data(), bytes.data(), taken);
    bytes = bytes.subspan(taken);
    SP_RETURN_IF_ERROR(OnFilled(taken));
  }
  return absl::OkStatus();
}

absl::Status PduReader::OnFilled(size_t size_bytes) {
  missing_ = missing_.subspan(size_bytes);
  while (missing_.empty()) SP_RETURN_IF_ERROR(Advance());
  return absl::OkStatus();
}

void PduReader::ExpectTrailer(Part part, size_t size_bytes, bool has_digest) {
  part_ = part;
  trailer_bytes_ = size_bytes;
  missing_ = std::span(trailer_).first(size_bytes + (has_digest ? sizeof(uint32_t) : 0));
}

bool PduReader::MatchesTrailer(std::span<const uint8_t> before) const {
  const uint32_t digest = Crc32c(std::span(trailer_).first(trailer_bytes_), Crc32c(before));
  return std::memcmp(&digest, &trailer_[trailer_bytes_], sizeof digest) == 0;
}

absl::Status PduReader::Advance() {
  const uint32_t data_bytes = header_.data_bytes();
  switch (part_) {
    case Part::kHeader:
      ExpectTrailer(Part::kBehindHeader, header_.extension_bytes(), digests_.header);
      return absl::OkStatus();
    case Part::kBehindHeader: {
      if (digests_.header && !MatchesTrailer(header_.bytes)) {
        return absl::DataLossError("header digest mismatch: check the network");
      }
      if (data_bytes == 0) break;
      if (data_bytes > data_bytes_max_) {
        return absl::InvalidArgumentError(absl::StrCat(
            "a message of ", data_bytes, " bytes, where ", data_bytes_max_, " are allowed"));
      }
      absl::StatusOr<Buffer> place = sink_.PlaceFor(header_);
      if (!place.ok()) return place.status();
      place_ = *std::move(place);
      SP_CHECK(place_.size() >= data_bytes);
      part_ = Part::kData;
      missing_ = place_.span().first(data_bytes);
      return absl::OkStatus();
    }
    case Part::kData:
      ExpectTrailer(Part::kBehindData, PaddingOf(data_bytes), digests_.data);
      return absl::OkStatus();
    case Part::kBehindData:
      if (digests_.data && !MatchesTrailer(place_.span().first(data_bytes))) {
        return absl::DataLossError("data digest mismatch: check the network");
      }
  }
  part_ = Part::kHeader;
  missing_ = header_.bytes;
  return sink_.OnPdu(header_, std::exchange(place_, {}));
}

}  // namespace storpool::iscsi
