#include "lib/frontends/kernel/devices.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/frontends/kernel/names.h"

namespace storpool::kernel {
namespace {

// A step that has failed is taken again after the first, doubling up to the second; a connection
// that the kernel has dropped is made again after the first.
constexpr Duration kPauseFirst = Duration::Millis(100);
constexpr Duration kPauseMax = Duration::Millis(5000);

}  // namespace

Devices::Devices(env::Reactor& reactor, env::LogSink& log, Driver& driver)
    : reactor_(reactor), log_(log), driver_(driver), again_(reactor, [this] { AdvanceAll(); }) {
  for (auto& [id, state] : driver_.Start(this)) {
    entries_[id].name = absl::StrCat("~", id);
    entries_[id].there = std::move(state);
  }
}

void Devices::Offer(const std::string& global_id, const std::string& name, uint32_t position,
                    block::BlockDevice& device, uint32_t first_generation) {
  Entry& entry = entries_[global_id];
  entry.name = name;
  entry.position = position;
  entry.first_generation = first_generation;
  entry.device = &device;
  entry.settled = entry.released = entry.unattached = false;
  Advance(global_id);
}

void Devices::Rename(const std::string& global_id, const std::string& name) {
  const auto it = entries_.find(global_id);
  if (it == entries_.end()) return;
  it->second.name = name;
  it->second.settled = false;
  Advance(global_id);
}

void Devices::Withdraw(const std::string& global_id) {
  const auto it = entries_.find(global_id);
  if (it == entries_.end()) return;
  it->second.device = nullptr;
  it->second.releasing = it->second.released = false;
  if (it->second.served) driver_.Cut(global_id);
  Advance(global_id);
}

bool Devices::Settled(const std::string& global_id) const {
  const auto it = entries_.find(global_id);
  return it == entries_.end() || it->second.settled;
}

bool Devices::Has(const std::string& global_id) const {
  const auto it = entries_.find(global_id);
  return it != entries_.end() && it->second.there.has_value();
}

std::vector<Devices::Present> Devices::List() const {
  std::vector<Present> all;
  for (const auto& [id, entry] : entries_) {
    if (!entry.there.has_value() || entry.dead) continue;
    const bool usable = entry.device != nullptr && entry.settled && entry.there->served;
    all.push_back({id, driver_.PathOf(id), *entry.there, usable});
    if (usable) all.back().state.first_generation = entry.first_generation;
  }
  return all;
}

std::optional<absl::Status> Devices::Release(const std::string& global_id) {
  const auto it = entries_.find(global_id);
  if (it == entries_.end()) return absl::OkStatus();
  Entry& entry = it->second;
  if (!entry.released && !entry.refusal.has_value()) {
    entry.releasing = true;
    Advance(global_id);
  }
  if (entry.released) return absl::OkStatus();
  return std::exchange(entry.refusal, std::nullopt);
}

void Devices::Follow(const std::set<std::string>& attached) {
  for (auto& [id, entry] : entries_) {
    entry.unattached = entry.device == nullptr && !attached.contains(id);
  }
  AdvanceAll();
}

void Devices::Stop(absl::AnyInvocable<void()> done) {
  stopped_ = true;
  again_.Stop();
  driver_.Stop(std::move(done));
}

void Devices::AdvanceAll() {
  for (auto it = entries_.begin(); it != entries_.end();) {
    const std::string id = (it++)->first;  // its entry may go
    Advance(id);
  }
}

void Devices::Advance(const std::string& global_id) {
  const auto it = entries_.find(global_id);
  if (it == entries_.end() || it->second.stepping || stopped_) return;
  Entry& entry = it->second;
  if (reactor_.Now() < entry.not_before) {
    if (!again_.active() || again_.at() > entry.not_before) again_.StartAt(entry.not_before);
    return;
  }
  if (entry.device == nullptr) {
    if (entry.there.has_value()) {
      if (entry.unattached) End(global_id, entry, true);
    } else if (!entry.served) {
      entries_.erase(it);
    }
    return;
  }
  const block::BlockDeviceInfo info = entry.device->info();
  const bool keeps_size = entry.keeps_size && entry.there.has_value();
  const DeviceState wanted = {.file_name = FileName(entry.name),
                              .position = entry.position,
                              .size_bytes = keeps_size ? entry.there->size_bytes : info.size_bytes,
                              .read_only = info.read_only,
                              .served = true,
                              .first_generation = entry.first_generation};
  if (entry.releasing && !entry.there.has_value()) {
    entry.releasing = false;
    entry.released = true;
  }
  if (entry.released) return;
  const Step step = NextStep(wanted, entry.there);
  if (step == Step::kDiscard || (entry.dead && entry.there.has_value())) {
    return End(global_id, entry, true);
  }
  // To end for a detach, it must be served: closing it writes what the kernel still has in memory.
  if (step == Step::kReplace || (entry.releasing && step != Step::kReconnect)) {
    End(global_id, entry, false);
  } else if (step == Step::kNone) {
    entry.settled = true;
  } else if ((step != Step::kCreate && step != Step::kReconnect) || !entry.served) {
    Take(step, global_id, entry, wanted);
  }  // else the former connection has not ended yet: OnUnserved
}

void Devices::Take(Step step, const std::string& global_id, Entry& entry,
                   const DeviceState& wanted) {
  entry.stepping = true;
  const DeviceOrder order = {.global_id = global_id,
                             .name = entry.name,
                             .position = entry.position,
                             .size_bytes = wanted.size_bytes,
                             .read_only = wanted.read_only,
                             .first_generation = entry.first_generation};
  auto done = [this, step, global_id, wanted](const absl::Status& status) {
    OnStep(step, global_id, wanted, status);
  };
  if (step == Step::kResize) return driver_.Resize(order, std::move(done));
  if (step == Step::kRename) return driver_.Rename(order, std::move(done));
  entry.served = true;
  if (step == Step::kCreate) return driver_.Create(order, *entry.device, std::move(done));
  driver_.Reconnect(order, *entry.device, std::move(done));
}

void Devices::OnStep(Step step, const std::string& global_id, const DeviceState& wanted,
                     const absl::Status& status) {
  Entry& entry = entries_.at(global_id);
  entry.stepping = false;
  if (absl::IsNotFound(status)) {
    entry.there.reset();
  } else if (step == Step::kResize && absl::IsUnimplemented(status)) {
    entry.keeps_size = true;
    log_.Log(env::LogLevel::kError, "devices",
             absl::StrCat("volume ", entry.name, " is ", wanted.size_bytes,
                          " bytes large now, but ", status.message()));
  } else if (!status.ok()) {
    Failed(global_id, entry, status);
  } else {
    if (step == Step::kCreate) entry.keeps_size = entry.dead = false;
    DeviceState there = entry.there.value_or(wanted);
    if (step == Step::kCreate) there.file_name.clear();  // that is the next step
    if (step == Step::kResize) there.size_bytes = wanted.size_bytes;
    if (step == Step::kRename) {
      there.file_name = wanted.file_name;
      there.position = wanted.position;
    }
    there.served = entry.served;
    entry.there = std::move(there);
    entry.pause = Duration();
    entry.failure.clear();
    if (step == Step::kCreate || step == Step::kReconnect) {
      log_.Log(env::LogLevel::kInfo, "devices",
               absl::StrCat("volume ", entry.name, " is served as /dev/", LinkByName(entry.name)));
    }
  }
  Advance(global_id);
}

void Devices::End(const std::string& global_id, Entry& entry, bool force) {
  entry.stepping = true;
  if (force) {
    entry.dead = true;
    log_.Log(env::LogLevel::kWarning, "devices",
             absl::StrCat("volume ", entry.name,
                          " was detached from this client: its device is removed, and programs "
                          "that still have it open get I/O errors"));
  }
  driver_.End(global_id, force,
              [this, global_id](const absl::Status& status) { OnEnd(global_id, status); });
}

void Devices::OnEnd(const std::string& global_id, const absl::Status& status) {
  Entry& entry = entries_.at(global_id);
  entry.stepping = false;
  if (status.ok() || absl::IsNotFound(status)) {
    entry.there.reset();
  } else {
    Failed(global_id, entry, status);
  }
  Advance(global_id);
}

void Devices::OnUnserved(const std::string& global_id) {
  const auto it = entries_.find(global_id);
  if (it == entries_.end()) return;
  Entry& entry = it->second;
  entry.served = false;
  if (entry.there.has_value()) entry.there->served = false;
  Wait(entry, kPauseFirst);
  Advance(global_id);
}

void Devices::Failed(const std::string& global_id, Entry& entry, const absl::Status& status) {
  if (std::exchange(entry.releasing, false)) {
    entry.refusal = status;
    return;
  }
  entry.settled = true;
  entry.pause = std::clamp(entry.pause * 2, kPauseFirst, kPauseMax);
  Wait(entry, entry.pause);
  const std::string failure(status.message().data(), status.message().size());
  if (std::exchange(entry.failure, failure) == failure) return;
  log_.Log(env::LogLevel::kError, "devices",
           absl::StrCat("volume ", entry.name, " (", global_id, "), /dev/", LinkByName(entry.name),
                        ": ", failure, "; retrying"));
}

void Devices::Wait(Entry& entry, Duration pause) {
  entry.not_before = std::max(entry.not_before, reactor_.Now() + pause);
}

}  // namespace storpool::kernel
