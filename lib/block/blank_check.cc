#include "lib/block/blank_check.h"

#include <algorithm>
#include <array>
#include <bit>
#include <utility>

namespace storpool::block {
namespace {

// Deletes itself at its end.
class BlankCheck {
 public:
  BlankCheck(std::shared_ptr<BlockDevice> device, std::function<bool()> is_wanted,
             absl::AnyInvocable<void(absl::StatusOr<bool>)> done)
      : device_(std::move(device)),
        is_wanted_(std::move(is_wanted)),
        done_(std::move(done)),
        size_bytes_(device_->info().size_bytes) {}

  void Start() {
    for (Look& look : looks_) {
      look.check = this;
      look.op = BlockOp::kBlockStatus;
      look.extents = &look.first;
      look.extents_max = 1;
      GoOn(look);
    }
    if (under_way_ == 0) End();
  }

 private:
  // Large, so that the device can skip long holes in one request.
  uint64_t PieceBytes() const {
    return std::max<uint64_t>(16 << 20, std::bit_floor(size_bytes_ / looks_.size()));
  }

  // Its range is what is left of its piece.
  struct Look final : BlockIo {
    void OnDone(const absl::Status& status) override { check->OnLooked(*this, status); }
    BlankCheck* check = nullptr;
    Extent first;
  };

  void GoOn(Look& look) {
    if (!blank_.value_or(false)) return;
    if (look.size_bytes == 0) {
      look.offset_bytes = next_bytes_;
      look.size_bytes = std::min(PieceBytes(), size_bytes_ - next_bytes_);
      next_bytes_ += look.size_bytes;
    }
    if (look.size_bytes == 0) return;
    ++under_way_;
    device_->Start(&look);
  }

  void OnLooked(Look& look, const absl::Status& status) {
    --under_way_;
    if (!status.ok()) {
      blank_ = status;
    } else if (!look.first.hole) {
      blank_ = false;
    } else if (!is_wanted_()) {
      blank_ = absl::CancelledError("the caller has gone");
    } else {
      look.offset_bytes += look.first.size_bytes;
      look.size_bytes -= look.first.size_bytes;
      GoOn(look);
    }
    if (under_way_ == 0) End();
  }

  void End() {
    const std::unique_ptr<BlankCheck> self(this);
    device_.reset();
    done_(blank_);
  }

  std::shared_ptr<BlockDevice> device_;
  const std::function<bool()> is_wanted_;
  absl::AnyInvocable<void(absl::StatusOr<bool>)> done_;
  const uint64_t size_bytes_;
  std::array<Look, 16> looks_;
  uint64_t next_bytes_ = 0;
  int under_way_ = 0;
  absl::StatusOr<bool> blank_ = true;
};

}  // namespace

void CheckBlank(std::shared_ptr<BlockDevice> device, std::function<bool()> is_wanted,
                absl::AnyInvocable<void(absl::StatusOr<bool> blank)> done) {
  (new BlankCheck(std::move(device), std::move(is_wanted), std::move(done)))->Start();
}

}  // namespace storpool::block
