#include "lib/env/nvme/protocol.h"

#include <algorithm>
#include <cstring>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"

namespace storpool::env::nvme {
namespace {

constexpr uint32_t kTypeAndCode = 0x7ff, kOfTheMedium = 2, kDoNotRetry = 0x4000;

template <class Number>
Number NumberAt(Page page, size_t offset) {
  Number number;
  std::memcpy(&number, page.data() + offset, sizeof number);
  return number;
}

std::string TextAt(Page page, size_t offset, size_t size) {
  std::string text;
  for (const uint8_t byte : page.subspan(offset, size)) {
    if (absl::ascii_isprint(byte)) text += static_cast<char>(byte);
  }
  return std::string(absl::StripAsciiWhitespace(text));
}

}  // namespace

absl::StatusOr<uint32_t> OnlyNamespace(Page controller, std::optional<Page> active) {
  if (!active && NumberAt<uint32_t>(controller, 516) == 1) return 1;
  if (active && NumberAt<uint32_t>(*active, 0) != 0 && NumberAt<uint32_t>(*active, 4) == 0) {
    return NumberAt<uint32_t>(*active, 0);
  }
  return absl::FailedPreconditionError(
      "it must have exactly one namespace: otherwise use their devices in /dev");
}

absl::StatusOr<Identity> IdentityOf(Page controller, uint32_t number, Page name_space) {
  // The number of the format in use is in two pieces.
  const size_t chosen = (name_space[26] & 15) | (name_space[26] >> 1 & 48);
  const auto format = NumberAt<uint32_t>(name_space, 128 + 4 * chosen);
  const uint32_t shift = format >> 16 & 255;
  if ((format & 0xffff) != 0 || (shift != 9 && shift != 12)) {
    return absl::FailedPreconditionError(
        absl::StrCat("its sectors have 2^", shift, " bytes and ", format & 0xffff,
                     " of metadata; 'nvme format' gives it 512 or 4096 and none, and erases it"));
  }
  const auto sectors = NumberAt<uint64_t>(name_space, 0);
  if (sectors == 0 || sectors > UINT64_MAX >> shift) {
    return absl::FailedPreconditionError(absl::StrCat("it reports ", sectors, " sectors"));
  }
  Identity identity;
  DeviceInfo& info = identity.info;
  info.logical_sector_bytes = 1u << shift;
  const bool prefers = (name_space[24] & 16) != 0;
  const uint32_t preferred_bytes = (NumberAt<uint16_t>(name_space, 64) + 1u) << shift;
  info.sector_bytes = prefers && preferred_bytes >= 4096 ? 4096 : info.logical_sector_bytes;
  info.size_bytes = (sectors << shift) / info.sector_bytes * info.sector_bytes;
  // Whether a cache is present, enabled or not: unlike the setting, this cannot change.
  info.volatile_cache = (controller[525] & 1) != 0;
  info.can_discard = (controller[520] & 4) != 0;
  identity.facts = {"nvme", TextAt(controller, 24, 40), TextAt(controller, 4, 20)};
  identity.name_space = number;
  const int pages_shift = controller[77] == 0 ? 20 : std::min<int>(controller[77], 20);
  identity.transfer_bytes_max = uint64_t{kPageBytes} << pages_shift;
  // RTD3E, within the bounds that Linux applies.
  identity.shutdown_limit = std::clamp(Duration::Micros(NumberAt<uint32_t>(controller, 88)),
                                       identity.shutdown_limit, Duration::Seconds(60));
  return identity;
}

absl::Status StatusOf(uint32_t status) {
  status &= kTypeAndCode;
  if (status == 0) return absl::OkStatus();
  const std::string text = absl::StrCat("NVMe status 0x", absl::Hex(status));
  return status >> 8 == kOfTheMedium ? absl::DataLossError(text + ", of the medium")
                                     : absl::UnavailableError(text);
}

bool IsTransient(uint32_t status) {
  const uint32_t code = status & kTypeAndCode;
  return code != 0 && code >> 8 != kOfTheMedium && (status & kDoNotRetry) == 0;
}

// Those that Linux waits for. Drives that are slow where a command crosses 128 KiB need no line:
// none of ours does.
Duration PauseAfterReset(uint16_t vendor, uint16_t device) {
  constexpr uint32_t kSlow[] = {
      0x1bb10100,  // Seagate Nytro
      0x1c580003,  // HGST
      0x1c580023,  // WDC SN200
      0x1c5f0540,  // Memblaze PBlaze4
      0x144da821,  // Samsung PM1725
      0x144da822,  // Samsung PM1725a
  };
  const bool is_slow = std::ranges::count(kSlow, uint32_t{vendor} << 16 | device) > 0;
  return is_slow ? Duration::Millis(2300) : Duration();
}

absl::StatusOr<std::string> ParsePciAddress(const std::string& text) {
  std::string address = absl::AsciiStrToLower(text);
  if (std::ranges::count(address, ':') == 1) address.insert(0, "0000:");
  std::string shape = address;
  std::ranges::replace_if(
      shape, [](char c) { return absl::ascii_isxdigit(c); }, '0');
  // Behind Intel's VMD a domain has five digits.
  if (shape == "0000:00:00.0" || shape == "00000:00:00.0") return address;
  return absl::InvalidArgumentError(absl::StrCat(
      "\"", text, "\" is not a PCI address, such as 0000:41:00.0; lspci -D lists them"));
}

}  // namespace storpool::env::nvme
