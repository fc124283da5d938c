#include "lib/frontends/scsi/inquiry.h"

#include <optional>
#include <string>

#include "absl/strings/escaping.h"
#include "absl/strings/str_format.h"
#include "lib/base/limits.h"

namespace storpool::scsi {
namespace {

constexpr char kVendor[] = "LIBSPOOL";
constexpr char kProduct[] = "volume          ";
constexpr char kRevision[] = "0001";
constexpr size_t kLongPageBytes = 60;

std::string SerialOf(const UnitName& name) {
  return absl::BytesToHexString({reinterpret_cast<const char*>(name.data()), name.size()});
}

Page NameString(const std::string& name) {
  return Page().Text(name).ZeroesUpTo((name.size() + 4) / 4 * 4);
}

Page Designators(const View& view) {
  const Identity& identity = view.identity;
  Page page;
  page.Bytes({0x01, 0x03, 0}).Counted(1, Page().Add(identity.name));
  page.Bytes({0x02, 0x01, 0}).Counted(1, Page().Text(kVendor).Text(SerialOf(identity.name)));
  page.Bytes({0x51, 0x94, 0, 4}).Number(4, view.port);
  page.Bytes({0x51, 0x95, 0, 4}).Number(4, view.port);  // Each port is a group of its own.
  page.Bytes({0x53, 0x98, 0})
      .Counted(1, NameString(absl::StrFormat("%s,t,0x%04x", identity.target, view.port)));
  return page.Bytes({0x53, 0xa8, 0}).Counted(1, NameString(identity.target));
}

Page BlockLimits(const View& view) {
  constexpr uint32_t kBlock = kBlockBytes / kSectorBytes,
                     kTransfer = kTransferBytesMax / kSectorBytes;
  Page page;
  // WRITE SAME wants a length; COMPARE AND WRITE takes one sector.
  page.Bytes({1}).Number(1, view.device.compares ? 1 : 0);
  page.Number(2, kBlock).Number(4, kTransfer).Number(4, kTransfer).Number(4, 0);
  page.Number(4, kUnmapSectorsMax).Number(4, kUnmapRangesMax).Number(4, kBlock);
  page.Number(4, 0x80000000);  // Blocks begin at sector 0.
  return page.Number(8, kFillSectorsMax).ZeroesUpTo(kLongPageBytes);
}

std::optional<Page> VitalData(uint8_t code, const View& view) {
  switch (code) {
    case 0x00:
      return Page().Bytes({0x00, 0x80, 0x83, 0x86, 0xb0, 0xb1, 0xb2});
    case 0x80:
      return Page().Text(SerialOf(view.identity.name));
    case 0x83:
      return Designators(view);
    case 0x86:  // Tasks may be simple, ordered, or head of queue.
      return Page().Bytes({0, 0x07}).ZeroesUpTo(kLongPageBytes);
    case 0xb0:
      return BlockLimits(view);
    case 0xb1:  // Nothing rotates.
      return Page().Number(2, 1).ZeroesUpTo(kLongPageBytes);
    case 0xb2:  // It is thin, all three commands unmap, and holes read as zeroes.
      return Page().Bytes({0, 0xe4, 0x02, 0});
    default:
      return std::nullopt;
  }
}

}  // namespace

Result Inquire(const Cdb& cdb, const View& view, Page& answer) {
  if ((cdb[1] & 1) != 0) {
    if (!view.is_there) return kNoSuchUnit;
    const std::optional<Page> page = VitalData(cdb[2], view);
    if (!page.has_value()) return kWrongField;
    answer.Bytes({0, cdb[2]}).Counted(2, *page);
    return kGood;
  }
  if (cdb[2] != 0) return kWrongField;
  // A disk of SPC-4 with implicit ALUA, copies, several ports and a queue.
  answer.Number(1, view.is_there ? 0 : 0x7f).Bytes({0, 0x06, 0x12, 96 - 5, 0x18, 0x10, 0x02});
  answer.Text(kVendor).Text(kProduct).Text(kRevision).ZeroesUpTo(58);
  // SAM-5, iSCSI, SPC-4, SBC-3.
  answer.Number(2, 0x00a0).Number(2, 0x0960).Number(2, 0x0460).Number(2, 0x04c0).ZeroesUpTo(96);
  return kGood;
}

}  // namespace storpool::scsi
