#include "lib/embed/disk_init.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <memory>
#include <optional>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"
#include "lib/chunkstore/chunk_store.h"
#include "lib/embed/drive_contents.h"
#include "lib/env/nvme/any_disk.h"
#include "lib/env/posix/disk_place.h"
#include "lib/env/posix/posix_reactor.h"

namespace storpool::embed {
namespace {

constexpr Duration kPatience = Duration::Seconds(600);  // for the device to answer

std::string Named(const DiskInitOptions& options) { return absl::StrCat("disk ", options.path); }

// Runs the reactor until `result` is there.
template <class Result>
absl::StatusOr<Result> Await(env::PosixReactor& reactor, const DiskInitOptions& options,
                             const std::shared_ptr<std::optional<Result>>& result) {
  if (reactor.RunUntil([&] { return result->has_value(); }, kPatience)) return **result;
  return absl::DeadlineExceededError(
      absl::StrCat(Named(options), " does not answer; check the system log"));
}

// What is there already, if it is worth keeping.
absl::Status CheckNotOurs(env::Device& device, env::PosixReactor& reactor,
                          const DiskInitOptions& options) {
  using Answer = absl::StatusOr<chunkstore::StoreIdentity>;
  const auto found = std::make_shared<std::optional<Answer>>();
  chunkstore::ChunkStore::Identify(device, reactor, reactor.pool(),
                                   [found](Answer answer) { *found = std::move(answer); });
  absl::StatusOr<Answer> answer = Await(reactor, options, found);
  if (!answer.ok()) return answer.status();
  if (absl::IsNotFound(answer->status())) return absl::OkStatus();
  if (!answer->ok()) {
    return absl::Status(answer->status().code(),
                        absl::StrCat(Named(options), ": ", answer->status().message(),
                                     "; with \"force yes\" all its data is lost"));
  }
  const chunkstore::StoreIdentity& identity = **answer;
  return absl::AlreadyExistsError(
      absl::StrCat(Named(options), " is disk ", identity.disk.value(), " of ",
                   identity.cluster == options.cluster ? "this cluster" : "another cluster, ",
                   identity.cluster == options.cluster ? "" : FormatUuid(identity.cluster),
                   " already; with \"force yes\" all its data is lost"));
}

absl::Status Format(env::Device& device, env::PosixReactor& reactor, const DiskInitOptions& options,
                    StoreId store) {
  const auto done = std::make_shared<std::optional<absl::Status>>();
  chunkstore::Format(device, reactor, reactor.pool(),
                     {.cluster = options.cluster,
                      .disk = options.disk,
                      .store = store,
                      .overwrite = options.force},
                     [done](absl::Status status) { *done = std::move(status); });
  const absl::StatusOr<absl::Status> status = Await(reactor, options, done);
  if (!status.ok()) return status.status();
  if (status->ok()) return absl::OkStatus();
  return absl::Status(status->code(), absl::StrCat(Named(options), ": ", status->message()));
}

// Makes the file if there is none; true if it did.
absl::StatusOr<bool> MakeFile(const DiskInitOptions& options, const env::DiskPlace& place) {
  if (place.is_range() && options.size_bytes != 0) {
    return absl::InvalidArgumentError(
        absl::StrCat(Named(options), " is a range, which includes its size; omit \"size\""));
  }
  struct stat stat = {};
  if (env::nvme::IsPciDrive(place.path)) {
    stat.st_mode = S_IFBLK;
  } else if (::stat(place.path.c_str(), &stat) != 0) {
    if (errno != ENOENT) return absl::ErrnoToStatus(errno, Named(options));
    if (place.is_range()) {
      return absl::NotFoundError(absl::StrCat("there is no ", place.path, " to take a range of"));
    }
    if (options.size_bytes == 0) {
      return absl::NotFoundError(absl::StrCat(
          "there is no ", options.path, "; specify \"size\" to create a file, such as size 10G"));
    }
    const absl::Status made =
        env::CreateDiskFile(options.path, options.size_bytes, options.sparse, options.progress);
    if (!made.ok()) return made;
    return true;
  }
  if ((S_ISBLK(stat.st_mode) || S_ISCHR(stat.st_mode)) && options.size_bytes != 0) {
    return absl::InvalidArgumentError(absl::StrCat(
        Named(options), " is a block device with a fixed size; omit \"size\" to use all of it"));
  }
  if (S_ISREG(stat.st_mode) && options.size_bytes != 0 &&
      static_cast<uint64_t>(stat.st_size) != options.size_bytes) {
    return absl::AlreadyExistsError(
        absl::StrCat(Named(options), " exists and has ", stat.st_size,
                     " bytes; remove it, or omit \"size\" to use it as it is"));
  }
  return false;
}

}  // namespace

absl::StatusOr<InitializedDisk> InitDisk(const DiskInitOptions& options, env::Entropy& entropy) {
  if (options.disk.value() > kDiskIdMax) {
    return absl::InvalidArgumentError(
        absl::StrCat("disk id ", options.disk.value(), " is not in 0..", kDiskIdMax));
  }
  const absl::StatusOr<env::DiskPlace> place = env::ParseDiskPlace(options.path);
  if (!place.ok()) return place.status();
  const absl::StatusOr<bool> made = MakeFile(options, *place);
  if (!made.ok()) return made.status();
  absl::Cleanup remove_again = [&options, made = *made] {
    if (made) unlink(options.path.c_str());
  };
  const bool checks = !*made && !options.force;
  // Before the open, because a PCI drive cannot be open as a whole and as a range at once.
  const absl::StatusOr<std::string> existing = checks ? FindExistingData(*place) : std::string();
  env::PosixReactor reactor;
  const auto device = env::nvme::OpenAnyDevice(reactor, options.path);
  if (!device.ok()) return device.status();
  if (checks) {
    if (absl::Status s = CheckNotOurs(**device, reactor, options); !s.ok()) return s;
    if (!existing.ok()) return existing.status();
    if (!existing->empty()) {
      return absl::AlreadyExistsError(
          absl::StrCat(Named(options), " ", *existing,
                       "; choose another one, or add \"force yes\" to destroy that data"));
    }
  }
  const StoreId store(entropy.Next() | 1);  // never 0: that stands for none
  if (absl::Status s = Format(**device, reactor, options, store); !s.ok()) return s;
  std::move(remove_again).Cancel();
  return InitializedDisk{store, (*device)->info().size_bytes, *made};
}

}  // namespace storpool::embed
