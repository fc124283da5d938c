// storpool.h: opening and closing volumes, and the deadline of their requests.
#include <sys/eventfd.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "bindings/c/errors.h"
#include "bindings/c/volume.h"
#include "lib/base/check.h"
#include "lib/base/reasons.h"

namespace storpool::capi {
namespace {

using Device = embed::ClientServer::Device;

// How long a close waits for metadata, which after 10 s says itself that it goes on; and how long
// an open that was too late cleans up.
constexpr int64_t kDetachMs = 9'000;
constexpr int64_t kTakeBackMs = 1000;

absl::Status Detach(sp_volume& volume) {
  if (!volume.attachments) return absl::OkStatus();
  const Attachments& attachments = *volume.attachments;
  const int64_t timeout_ms = volume.timeout_ms;
  const absl::Status status = attachments.Detach(
      volume.identity, DeadlineIn(timeout_ms < 0 ? kDetachMs : std::min(timeout_ms, kDetachMs)));
  if (absl::IsNotFound(status) || ErrorReason(status) == reasons::kLeaseEnded)
    return absl::OkStatus();
  if (absl::IsDeadlineExceeded(status)) {
    volume.cluster.KeepDetaching(attachments, volume.name, volume.identity);
    return absl::DeadlineExceededError(absl::StrCat(
        "detach ", volume.name,
        ": metadata or the volume's disks have not answered; the library keeps trying"));
  }
  return status;
}

absl::Status EndUse(sp_volume& volume) {
  std::weak_ptr<block::BlockDevice> device;  // lives as long as the volume's session
  volume.cluster.client()->Run([&] {
    volume.watchdog.reset();
    device = std::exchange(volume.target.device, nullptr);
  });
  return volume.cluster.uses().End(
      volume.use, [&] { return device.expired() ? absl::OkStatus() : Detach(volume); });
}

absl::Status ConflictsWithLock(const sp_volume& volume) {
  return absl::FailedPreconditionError(
      absl::StrCat("volume ", volume.name,
                   " is already open on this connection, and an exclusive handle must be the only "
                   "one; close the other handle first"));
}

bool HasOtherHandle(const sp_volume& volume) {
  bool is_open = false;
  const auto look = [&](const Device& device) {
    is_open = volume.cluster.uses().IsOpen(device.get());
  };
  return volume.cluster.client()->AwaitDevice(volume.name, {}, look).ok() && is_open;
}

absl::Status Attach(sp_volume& volume, Deadline deadline) {
  sp_cluster& cluster = volume.cluster;
  for (bool has_renewed = false;; has_renewed = true) {
    // After a renewal the new id may not be known yet, or have been refused.
    absl::Status status = cluster.client_id() != 0
                              ? absl::OkStatus()
                              : cluster.client()->AwaitRegistered(LeftUntil(deadline));
    const Attachments& attachments = volume.attachments.emplace(cluster.attachments());
    if (status.ok()) status = attachments.Attach(volume.name, volume.access, deadline);
    const bool is_lost =
        ErrorReason(status) == reasons::kLeaseEnded || attachments.client() == ClientId();
    if (!is_lost || has_renewed || absl::IsDeadlineExceeded(status)) return status;
    SP_RETURN_IF_ERROR(cluster.RenewLease(attachments, deadline));
  }
}

absl::Status Open(sp_volume& volume, Deadline deadline) {
  sp_cluster& cluster = volume.cluster;
  embed::ClientServer& client = *cluster.client();
  const bool exclusive = volume.access == Access::kExclusive;
  const auto use = cluster.uses().Begin(volume.name, deadline);
  if (!use.has_value()) {
    return absl::DeadlineExceededError(absl::StrCat(
        "volume ", volume.name, " is still being closed, which needs metadata and its disks"));
  }
  volume.use = *use;
  // The attach would lock the other handle's attachment.
  const absl::Status attached =
      exclusive && HasOtherHandle(volume) ? ConflictsWithLock(volume) : Attach(volume, deadline);
  const auto take = [&volume](Device device) { volume.target.device = std::move(device); };
  absl::Status here =
      attached.ok() ? client.AwaitDevice(volume.name, LeftUntil(deadline), take) : attached;
  if (here.ok()) {
    volume.identity = "~" + client.GlobalIdOf(volume.name);
    if (std::string own = client.NameOf(volume.name); !own.empty()) volume.name = std::move(own);
    if (cluster.uses().Opened(volume.use, volume.identity, volume.target.device.get(), exclusive)) {
      return here;
    }
    EndUse(volume).IgnoreError();
    return ConflictsWithLock(volume);
  }
  const auto take_back = [&] {
    const bool may_come =
        volume.attachments && (attached.ok() || absl::IsDeadlineExceeded(attached));
    return may_come ? volume.attachments->Detach(volume.name, DeadlineIn(kTakeBackMs))
                    : absl::OkStatus();
  };
  cluster.uses().End(volume.use, take_back).IgnoreError();
  return here;
}

// On the reactor. Only the end of the session guarantees that the caller's memory is left alone.
void CheckDeadline(sp_volume& volume) {
  sp_cluster& cluster = volume.cluster;
  const int64_t timeout_ms = volume.timeout_ms;
  if (timeout_ms < 0) return;
  const Instant now = cluster.client()->reactor().Now();
  if (cluster.requests().LongestWait(volume.target, now) < Duration::Millis(timeout_ms)) {
    return volume.watchdog->StartIn(Duration::Millis(std::clamp<int64_t>(timeout_ms / 16, 1, 250)));
  }
  const auto detach = [&] {
    cluster.KeepDetaching(*volume.attachments, volume.name, volume.identity);
  };
  cluster.client()->Abandon(
      volume.target.device, detach,
      absl::DeadlineExceededError(
          absl::StrCat("a request for volume ", volume.name, " has had no answer for ", timeout_ms,
                       " ms; check the cluster's health, and open the volume again")));
}

std::optional<Access> AccessOf(int mode) {
  switch (mode & ~(SP_POLLED | SP_DIRECT_READS)) {
    case SP_READ_ONLY:
      return Access::kReadOnly;
    case SP_READ_WRITE:
      return Access::kReadWrite;
    case SP_READ_WRITE | SP_EXCLUSIVE:
      return Access::kExclusive;
    default:
      return std::nullopt;
  }
}

}  // namespace

extern "C" {

int sp_volume_open(sp_cluster* cluster, const char* name, int mode, int64_t timeout_ms,
                   sp_volume** volume) {
  if (volume != nullptr) *volume = nullptr;
  if (cluster == nullptr) return Missing("cluster");
  if (const int why = cluster->WhyNotWait(); why != SP_OK) return why;
  const std::optional<Access> access = AccessOf(mode);
  if (name == nullptr || volume == nullptr) {
    return cluster->Failed(SP_EINVAL, "the name or the output pointer is null");
  }
  if (!access.has_value()) {
    return cluster->Failed(SP_EINVAL,
                           "the mode must be SP_READ_ONLY, or SP_READ_WRITE with or without "
                           "SP_EXCLUSIVE; it may add SP_POLLED and SP_DIRECT_READS");
  }
  if (const int why = cluster->WhyNotCall(); why != SP_OK) return why;
  if (cluster->client() == nullptr) {
    return cluster->Failed(SP_EACCES, absl::StrCat("a token cannot open volume ", name,
                                                   "; connect with the cluster file for I/O"));
  }
  const bool polled = (mode & SP_POLLED) != 0 || cluster->caller_drives();
  const int ready = polled ? eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK) : -1;
  if (polled && ready < 0) {
    return cluster->Failed(SP_EUNAVAILABLE, "the process has no free file descriptor to poll");
  }
  auto opened = std::unique_ptr<sp_volume>(new sp_volume{
      *cluster, name, *access, {env::Descriptor(ready), (mode & SP_DIRECT_READS) != 0}});
  const absl::Status status = Shielded([&] { return Open(*opened, DeadlineIn(timeout_ms)); });
  if (!status.ok()) return cluster->Failed(status);
  cluster->open_volumes.fetch_add(1);
  *volume = opened.release();
  return SP_OK;
}

int sp_volume_set_timeout(sp_volume* volume, int64_t timeout_ms) {
  if (volume == nullptr) return Missing("volume");
  if (IsForked()) return Report(ForkedError());
  if (timeout_ms == 0)
    return volume->cluster.Failed(SP_EINVAL, "a timeout of 0 would fail all I/O");
  constexpr int64_t kYearMs = int64_t{365} * 86'400'000;  // beyond that, nanoseconds may overflow
  volume->timeout_ms = std::min(timeout_ms, kYearMs);
  embed::ClientServer& client = *volume->cluster.client();
  const auto start = [&] {
    if (volume->watchdog == nullptr) {
      volume->watchdog =
          std::make_unique<env::Timer>(client.reactor(), [volume] { CheckDeadline(*volume); });
    }
    volume->watchdog->StartIn({});
  };
  volume->cluster.OnOwnThread() ? start() : client.Run(start);
  return SP_OK;
}

int sp_volume_close(sp_volume* volume) {
  if (volume == nullptr) return SP_OK;
  sp_cluster& cluster = volume->cluster;
  if (const int why = cluster.WhyNotWait(); why != SP_OK) return why;
  if (!cluster.requests().Close(volume->target)) {
    return cluster.Failed(SP_EDEADLOCK, "a callback cannot close its own volume");
  }
  const absl::Status status = Shielded([volume] { return EndUse(*volume); });
  delete volume;
  const int result = status.ok() ? SP_OK : cluster.Failed(status);
  cluster.open_volumes.fetch_sub(1);
  return result;
}

void sp_volume_release(sp_volume* volume, void (*released)(void* context), void* context) {
  const auto finish = [=] {
    if (released != nullptr) released(context);
  };
  if (sp_volume_close(volume) != SP_EDEADLOCK) return finish();
  if (!volume->cluster.OnOwnThread()) {
    volume->after_poll = [=] { sp_volume_release(volume, released, context); };
    return;
  }
  sp_cluster& cluster = volume->cluster;
  const Uses::Ref held = cluster.BeginClosing(volume->name, volume->identity);
  const bool has_started = RunBeforeExit([=, &cluster] {
    // A polled callback may be running on another thread.
    while (sp_volume_close(volume) == SP_EDEADLOCK) sched_yield();
    cluster.EndClosing(held);
    finish();
  });
  if (!has_started) cluster.EndClosing(held);  // The handle stays open until the process ends.
}

}  // extern "C"

}  // namespace storpool::capi
