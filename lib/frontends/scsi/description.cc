#include "lib/frontends/scsi/description.h"

#include <algorithm>

#include "lib/base/big_endian.h"
#include "lib/base/hex.h"
#include "lib/base/limits.h"
#include "lib/frontends/scsi/copy_list.h"
#include "lib/frontends/scsi/inquiry.h"

namespace storpool::scsi {
namespace {

constexpr uint8_t kAllModePages = 0x3f;

// Empty if there is no such page. All that is not said is off, also the cache for writes.
Page ModePage(uint8_t code) {
  switch (code) {
    case 0x01:  // recovery from errors
    case 0x1c:  // exceptions
      return Page().Bytes({code, 10}).ZeroesUpTo(12);
    case 0x08:  // caching
      return Page().Bytes({code, 18}).ZeroesUpTo(20);
    case 0x0a:  // Simple tasks run in any order, and it may be busy for ever.
      return Page().Bytes({code, 10, 0, 0x10, 0, 0, 0, 0, 0xff, 0xff, 0, 0});
    default:
      return {};
  }
}

Result ModeSense(const Cdb& cdb, const View& view, Page& answer) {
  enum Values { kChangeable = 1, kSaved = 3 };
  const int values = cdb[2] >> 6, wanted = cdb[2] & kAllModePages;
  if (values == kSaved) return kNothingIsSaved;
  Page pages;
  for (uint8_t code = 0; code < kAllModePages; ++code) {
    const Page page = ModePage(code);
    if (page.bytes().empty() || (wanted != code && wanted != kAllModePages)) continue;
    const size_t end = pages.bytes().size() + page.bytes().size();
    pages.Add(values == kChangeable ? page.bytes().first(2) : page.bytes()).ZeroesUpTo(end);
  }
  if (pages.bytes().empty() || (cdb[3] != 0 && cdb[3] != 0xff)) return kWrongField;
  const bool is_short = cdb[0] == 0x1a;
  Page rest;  // It takes DPO and FUA, and has no block descriptors.
  rest.Number(2, view.device.read_only ? 0x90 : 0x10).ZeroesUpTo(is_short ? 3 : 6);
  answer.Counted(is_short ? 1 : 2, rest.Add(pages.bytes()));
  return kGood;
}

void Capacity(const Cdb& cdb, const View& view, Page& answer) {
  const uint64_t last = view.device.size_bytes / kSectorBytes - 1;
  if (cdb[0] == 0x25) {
    answer.Number(4, std::min<uint64_t>(last, UINT32_MAX)).Number(4, kSectorBytes);
  } else {  // A block has 2^3 sectors; it is thin, and holes read as zeroes.
    answer.Number(8, last).Number(4, kSectorBytes).Bytes({0, 3, 0xc0}).ZeroesUpTo(32);
  }
}

// All are active and optimized.
Result PortGroups(const Cdb& cdb, const View& view, Page& answer) {
  const int format = cdb[1] >> 5;
  if (format > 1) return kWrongField;
  Page groups;
  if (format == 1) groups.Bytes({0x10, 0, 0, 0});
  for (const uint16_t port : view.identity.ports) {
    groups.Bytes({0, 1}).Number(2, port).Bytes({0, 0, 0, 1}).Number(4, port);
  }
  answer.Counted(4, groups);
  return kGood;
}

Page UsageOf(const Operation& operation) {
  return Page().Bytes({operation.code}).Text(ParseHex(operation.usage).value_or(""));
}

Result ReportOperations(const Cdb& cdb, const View& view, Page& answer) {
  enum Option { kAll = 0, kByCode = 1, kByServiceAction = 2, kByEither = 3 };
  const int option = cdb[2] & 7;
  Result wrong_option = kWrongField;
  wrong_option.wrong_byte = 2;  // Else the initiator takes the command for unknown.
  if (option > kByEither) return wrong_option;
  const bool with_times = (cdb[2] & 0x80) != 0;
  const Page times =
      with_times ? Page().Number(2, 10).ZeroesUpTo(12) : Page();  // None is promised.
  Page all;
  for (const Operation& one : Operations()) {
    if (!IsOffered(one, view.device)) continue;
    const bool has_actions = one.service_action != kNoServiceAction;
    all.Bytes({one.code, 0}).Number(2, has_actions ? one.service_action : 0);
    all.Number(2, (with_times ? 2 : 0) | (has_actions ? 1 : 0));
    all.Number(2, 1 + one.usage.size() / 2).Add(times.bytes());
    if (option == kAll || one.code != cdb[3]) continue;
    if (option == (has_actions ? kByCode : kByServiceAction)) return wrong_option;
    if (has_actions && one.service_action != LoadBig<uint16_t>(&cdb[4])) continue;
    answer.Number(2, with_times ? 0x83 : 0x03).Counted(2, UsageOf(one)).Add(times.bytes());
    return kGood;
  }
  option == kAll ? answer.Counted(4, all) : answer.Bytes({0, 1, 0, 0});
  return kGood;
}

}  // namespace

Result Describe(Action action, const Cdb& cdb, const View& view, Page& answer) {
  switch (action) {
    case Action::kInquiry:
      return Inquire(cdb, view, answer);
    case Action::kModeSense:
      return ModeSense(cdb, view, answer);
    case Action::kCapacity:
      Capacity(cdb, view, answer);
      return kGood;
    case Action::kLuns:  // There is LUN 0, and none of the well-known ones, which 1 asks for.
      cdb[2] == 1 ? answer.ZeroesUpTo(8) : answer.Number(4, 8).ZeroesUpTo(16);
      return cdb[2] > 2 ? kWrongField : kGood;
    case Action::kPortGroups:
      return PortGroups(cdb, view, answer);
    case Action::kOperations:
      return ReportOperations(cdb, view, answer);
    case Action::kCopyLimits:
      answer = CopyLimits();
      return kGood;
    default:
      return kUnknownCommand;
  }
}

Result CheckModeSelect(const Cdb& cdb, std::span<const uint8_t> list) {
  if (list.empty()) return kGood;
  const size_t head_bytes = cdb[0] == 0x15 ? 4 : 8;
  if (list.size() < head_bytes) return kWrongListLength;
  const size_t descriptor_bytes = head_bytes == 4 ? list[3] : LoadBig<uint16_t>(&list[6]);
  if (descriptor_bytes != 0) return kWrongFieldInList;
  list = list.subspan(head_bytes);
  while (!list.empty()) {
    const Page page = ModePage(list[0]);
    const size_t size = page.bytes().size();
    if (size > list.size()) return kWrongListLength;
    if (size == 0 || !std::ranges::equal(page.bytes(), list.first(size))) return kWrongFieldInList;
    list = list.subspan(size);
  }
  return kGood;
}

}  // namespace storpool::scsi
