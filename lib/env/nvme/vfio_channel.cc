#include "lib/env/nvme/vfio_channel.h"

#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/env/nvme/controller.h"
#include "lib/env/nvme/nvme_device.h"

namespace storpool::env::nvme {
namespace {

class VfioChannel final : public Channel {
 public:
  explicit VfioChannel(Controller::Taken taken)
      : controller_(std::move(taken.controller)), seat_(*taken.seat), queues_(*seat_.queues) {}
  ~VfioChannel() override { controller_->Leave(seat_); }

  uint8_t* DataOf(uint32_t slot) override { return queues_.DataOf(slot); }
  void Push(uint32_t slot, const Command& command, uint32_t size_bytes) override {
    queues_.Push(slot, command, size_bytes);
  }
  void Exchange() override { queues_.Ring(); }
  std::optional<Answer> Take() override {
    const std::optional<Completion> next = queues_.Take();
    if (!next.has_value()) return std::nullopt;
    return Answer{next->id, StatusOf(next->status >> 1), IsTransient(next->status >> 1)};
  }
  int event_fd() const override { return seat_.event.fd(); }
  absl::Status ended() const override { return controller_->ended(); }
  void Check() override { controller_->Check(); }
  void GiveUp(const absl::Status& why) override { controller_->GiveUp(why); }

 private:
  const std::shared_ptr<Controller> controller_;
  Controller::Seat& seat_;
  QueuePair& queues_;
};

}  // namespace

absl::StatusOr<DeviceMaker> OpenByVfio(const std::string& place, const DiskOptions& options) {
  const absl::StatusOr<DiskPlace> range = ParseDiskPlace(place);
  if (!range.ok()) return range.status();
  const absl::StatusOr<std::string> address =
      ParsePciAddress(range->path.substr(sizeof kPlacePrefix - 1));
  if (!address.ok()) return address.status();
  absl::StatusOr<Controller::Taken> taken = Controller::Take(*address, *range);
  if (!taken.ok()) {
    const std::string why =
        absl::StrCat("cannot open disk ", place, ": ", taken.status().message());
    return IsInUse(taken.status()) ? InUseError(why) : absl::Status(taken.status().code(), why);
  }
  NvmeDevice::Options made = {.name = place,
                              .way = "vfio-pci",
                              .identity = taken->controller->identity(),
                              .offset_bytes = range->offset_bytes,
                              .is_only_read = options.is_only_read,
                              .deadline = kDeadline};
  DeviceInfo& info = made.identity.info;
  if (range->is_range()) info.size_bytes = range->size_bytes;
  info.volatile_cache = options.volatile_cache.value_or(info.volatile_cache);
  return DeviceMaker(
      [made, channel = std::make_unique<VfioChannel>(*std::move(taken))](
          PosixReactor& reactor) mutable -> absl::StatusOr<std::unique_ptr<RealDevice>> {
        return std::make_unique<NvmeDevice>(reactor, made, std::move(channel));
      });
}

}  // namespace storpool::env::nvme
