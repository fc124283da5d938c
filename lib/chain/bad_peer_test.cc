// Members that send wrong versions, epochs and flags. Data may be lost to them, since peers are
// trusted, but no assertion of the receiver may fail.
#include <gtest/gtest.h>

#include <algorithm>
#include <variant>

#include "lib/base/random.h"
#include "lib/chain/testing/explorer.h"

namespace storpool::chain {
namespace {

class Falsifier {
 public:
  explicit Falsifier(uint64_t seed) : random_(seed) {}

  template <class M>
  void operator()(M& m) {
    if constexpr (requires { m.common; }) {
      Change(m.common.epoch);
      Change(m.common.durable);
      Change(m.common.committed);
      Change(m.common.opened_at);
      if (Draws()) m.common.opened = !m.common.opened;
    }
    if constexpr (requires { m.entry.version; }) {
      Change(m.entry.version);
      if (Draws()) m.entry.place.layer = LayerId(1 + static_cast<uint32_t>(random_.Below(3)));
    }
    if constexpr (requires { m.level; }) Change(m.level);
    if constexpr (requires { m.have; }) Change(m.have);
    if constexpr (requires { m.above; }) Change(m.above);
    if constexpr (requires { m.up_to; }) Change(m.up_to);
    if constexpr (requires { m.base; }) Change(m.base);
    if constexpr (requires { m.stream_base; }) Change(m.stream_base);
    if constexpr (requires { m.stream_durable; }) Change(m.stream_durable);
    if constexpr (requires { m.complete_up_to; }) Change(m.complete_up_to);
    if constexpr (requires { m.highest_adopted; }) Change(m.highest_adopted);
  }

  uint64_t changes() const { return changes_; }

 private:
  bool Draws() {
    const bool draws = random_.OneIn(1, 40);
    changes_ += draws;
    return draws;
  }
  // Values close to the right one pass more guards than random ones.
  uint32_t Near(uint32_t value) {
    return std::max(value, 2u) - 2 + static_cast<uint32_t>(random_.Below(5));
  }
  void Change(Epoch& epoch) {
    if (Draws()) epoch = Epoch(Near(epoch.value()));
  }
  void Change(Version& version) {
    if (!Draws()) return;
    const Epoch epoch =
        random_.OneIn(1, 2) ? version.epoch() : Epoch(Near(version.epoch().value()));
    version = Version(epoch, Near(version.sequence()));
  }

  Random random_;
  uint64_t changes_ = 0;
};

TEST(BadPeerTest, NeverStopsAMember) {
  uint64_t changes = 0;
  for (uint64_t seed = 1; seed <= 1000; ++seed) {
    Falsifier falsifier(seed);
    ExplorerOptions options;
    options.seed = seed;
    options.layers = seed % 2 == 0;
    options.is_checked = false;
    options.tamper = [&falsifier](DiskId, Effect& effect) {
      if (auto* send = std::get_if<Send>(&effect)) std::visit(falsifier, send->message);
      return true;
    };
    Explorer(options).Run();
    changes += falsifier.changes();
  }
  EXPECT_GT(changes, 10000u);
}

}  // namespace
}  // namespace storpool::chain
