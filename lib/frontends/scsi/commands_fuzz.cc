// Any commands with any lists, from four initiators at two ports of one disk: what passes lies
// within the device, and reservations stay as reservations.h says.
#include <algorithm>
#include <span>
#include <string>

#include "lib/base/check.h"
#include "lib/frontends/scsi/copy_list.h"
#include "lib/frontends/scsi/description.h"
#include "lib/frontends/scsi/reservations.h"

namespace storpool::scsi {
namespace {

constexpr block::BlockDeviceInfo kDevice{.size_bytes = 1 << 30, .compares = true};

void CheckWellFormed(const Reservations& all) {
  const auto holders = std::ranges::count(all.registrations, true, &Registration::holds);
  SP_CHECK(holders == (all.type == 0 ? 0 : all.type >= 7 ? std::ssize(all.registrations) : 1));
  SP_CHECK(all.type == 0 || holders > 0);
  for (const Registration& one : all.registrations) {
    SP_CHECK(one.key != 0);
    SP_CHECK(std::ranges::count(all.registrations, one.nexus, &Registration::nexus) == 1);
    SP_CHECK(!one.holds || all.Allow(one.nexus, Access::kWrites));
  }
  SP_CHECK(all.Allow({"stranger"}, Access::kWrites) == (all.type == 0));
}

void Serve(const Cdb& cdb, std::span<const uint8_t> list, const NexusName& by, Reservations& all) {
  const Command command = Decode(cdb, kDevice);
  if (!command.refusal.good() || list.size() < command.out_bytes) return;
  SP_CHECK(command.offset_bytes <= kDevice.size_bytes);
  SP_CHECK(command.size_bytes <= kDevice.size_bytes - command.offset_bytes);
  list = list.first(command.out_bytes);
  if (command.action == Action::kChangeReservations) {
    const Verdict verdict = ChangeReservations(all, by, {1, 2}, cdb, list);
    if (verdict.result.good()) all = verdict.next;
    return CheckWellFormed(all);
  }
  if (command.action == Action::kUnmap && CheckUnmapList(list, kDevice).good()) {
    for (size_t i = 0; i < RangesIn(list); ++i) SP_CHECK(IsWithin(RangeIn(list, i), kDevice));
  }
  if (command.action == Action::kCopy) SP_CHECK(ParseCopyList(list).sectors <= UINT16_MAX);
  if (command.action == Action::kModeSelect) CheckModeSelect(cdb, list);
  Page page;
  if (command.action == Action::kTellReservations) page = TellReservations(all, cdb);
  if (command.action >= Action::kInquiry)
    Describe(command.action, cdb, {Identity(), kDevice}, page);
  SP_CHECK(page.bytes().size() <= kTransferBytesMax);
}

// Each is who sends it, the length of its list, the command, and the list.
void Feed(std::span<const uint8_t> input) {
  Reservations all;
  Cdb cdb;
  while (input.size() >= 2 + cdb.size()) {
    const NexusName by{std::to_string(input[0] % 4), static_cast<uint16_t>(1 + input[0] / 128)};
    std::ranges::copy(input.subspan(2, cdb.size()), cdb.begin());
    const size_t list_bytes = std::min<size_t>(input[1], input.size() - 2 - cdb.size());
    Serve(cdb, input.subspan(2 + cdb.size(), list_bytes), by, all);
    input = input.subspan(2 + cdb.size() + list_bytes);
  }
}

}  // namespace
}  // namespace storpool::scsi

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  storpool::scsi::Feed({data, size});
  return 0;
}
