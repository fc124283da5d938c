// A drive in memory behind the channel of an NvmeDevice: it answers in the turn after, in any
// order, and can lose sectors, fall silent or go.
#pragma once

#include <sys/eventfd.h>

#include <cstring>
#include <optional>
#include <utility>
#include <vector>

#include "lib/env/nvme/channel.h"
#include "lib/env/posix/descriptor.h"

namespace storpool::env::nvme {

struct FakeDrive {
  static constexpr uint32_t kSectorBytes = 512;
  std::vector<uint8_t> bytes;
  std::vector<Command> commands = {};  // all that it got
  uint64_t bad_sector = UINT64_MAX;
  bool is_silent = false;
  bool is_gone = false;
  std::optional<uint32_t> wrong_slot = std::nullopt;  // what it says instead of the right one
  absl::Status given_up = {};
  std::vector<uint32_t> failures = {};  // statuses of the next commands, from the back
};

class FakeChannel final : public Channel {
 public:
  explicit FakeChannel(FakeDrive& drive) : drive_(drive) {}

  uint8_t* DataOf(uint32_t slot) override { return data_.data() + size_t{slot} * kSlotBytes; }
  void Push(uint32_t slot, const Command& command, uint32_t) override {
    drive_.commands.push_back(command);
    pushed_.emplace_back(slot, command);
  }
  void Exchange() override {
    if (drive_.is_silent || drive_.is_gone) return;
    for (const auto& [slot, command] : std::exchange(sent_, {})) {
      const uint32_t status = Do(command, DataOf(slot));
      answers_.push_back({drive_.wrong_slot.value_or(slot), StatusOf(status), IsTransient(status)});
    }
    sent_ = std::exchange(pushed_, {});
    if (!sent_.empty()) eventfd_write(event_.fd(), 1);
  }
  std::optional<Answer> Take() override {
    if (answers_.empty()) return std::nullopt;
    Answer last = answers_.back();
    answers_.pop_back();
    return last;
  }
  int event_fd() const override { return event_.fd(); }
  absl::Status ended() const override { return drive_.given_up; }
  void Check() override {
    if (drive_.is_gone) GiveUp(absl::UnavailableError("the drive is gone"));
  }
  void GiveUp(const absl::Status& why) override { drive_.given_up.Update(why); }

 private:
  uint32_t Do(const Command& command, uint8_t* data) {
    constexpr uint32_t kUnrecoveredRead = 0x281, kOutOfRange = 0x4080;
    if (!drive_.failures.empty()) {
      const uint32_t status = drive_.failures.back();
      drive_.failures.pop_back();
      return status;
    }
    if (command.opcode == Opcode::kFlush) return 0;
    uint64_t first = uint64_t{command.dw11} << 32 | command.dw10;
    uint32_t sectors = (command.dw12 & 0xffff) + 1;
    if (command.opcode == Opcode::kDataSets) {
      std::memcpy(&sectors, data + 4, sizeof sectors);
      std::memcpy(&first, data + 8, sizeof first);
    }
    if ((first + sectors) * FakeDrive::kSectorBytes > drive_.bytes.size()) return kOutOfRange;
    uint8_t* const stored = drive_.bytes.data() + first * FakeDrive::kSectorBytes;
    const size_t size = size_t{sectors} * FakeDrive::kSectorBytes;
    if (command.opcode == Opcode::kDataSets) std::memset(stored, 0, size);
    if (command.opcode == Opcode::kWrite) std::memcpy(stored, data, size);
    if (command.opcode != Opcode::kRead) return 0;
    std::memcpy(data, stored, size);
    return drive_.bad_sector >= first && drive_.bad_sector < first + sectors ? kUnrecoveredRead : 0;
  }

  FakeDrive& drive_;
  const Descriptor event_{eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  std::vector<uint8_t> data_ = std::vector<uint8_t>(size_t{kSlots} * kSlotBytes);
  std::vector<std::pair<uint32_t, Command>> pushed_, sent_;
  std::vector<Answer> answers_;
};

}  // namespace storpool::env::nvme
