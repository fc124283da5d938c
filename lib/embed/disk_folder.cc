#include "lib/embed/disk_folder.h"

#include <sys/stat.h>

#include <cerrno>
#include <cstdlib>
#include <filesystem>

#include "absl/strings/str_cat.h"

namespace storpool::embed {
namespace {

constexpr Duration kListEvery = Duration::Seconds(1);
constexpr Duration kPollListing = Duration::Millis(20);

}  // namespace

DiskFolder::DiskFolder(env::Reactor& reactor, env::LogSink& log, std::string folder)
    : reactor_(reactor),
      log_(log),
      folder_(std::move(folder)),
      poll_(reactor, [this] { Poll(); }) {}

std::vector<std::string> DiskFolder::ListFirst() {
  entries_ = EntriesOf(ListFolder(folder_, {}, std::nullopt));
  std::vector<std::string> paths;
  paths.reserve(entries_.size());
  for (const auto& [path, identity] : entries_) paths.push_back(path);
  return paths;
}

void DiskFolder::Watch(OnChange on_change) {
  on_change_ = std::move(on_change);
  Poll();
}

DiskFolder::Listing DiskFolder::ListFolder(const std::string& folder, const Entries& known,
                                           std::optional<int64_t> now_seconds) {
  Entries entries;
  std::error_code error;
  for (std::filesystem::directory_iterator it(folder, error), end; !error && it != end;
       it.increment(error)) {
    struct stat file;
    const bool is_hidden = it->path().filename().string().starts_with('.');
    if (is_hidden) continue;
    if (stat(it->path().c_str(), &file) != 0) {
      const auto entry = known.find(it->path());
      if (errno != ENOENT && entry != known.end()) entries.insert(*entry);
      continue;
    }
    // A new file that was written a moment ago is still being initialised.
    const bool is_in_the_making =
        now_seconds && !known.contains(it->path()) && std::abs(*now_seconds - file.st_mtime) < 2;
    if (S_ISBLK(file.st_mode) || (S_ISREG(file.st_mode) && !is_in_the_making)) {
      entries[it->path()] = {file.st_dev, file.st_ino};
    }
  }
  return {entries, error};
}

DiskFolder::Entries DiskFolder::EntriesOf(const Listing& listing) {
  const std::error_code error = listing.error;
  // udev makes the folder with its first link, and takes it away with its last.
  const bool is_absent = error == std::errc::no_such_file_or_directory;
  if (std::exchange(folder_error_, error) != error && error) {
    log_.Log(is_absent ? env::LogLevel::kInfo : env::LogLevel::kError, "node",
             absl::StrCat(
                 "the disk directory ", folder_,
                 is_absent ? " does not exist: checking again every second"
                           : " cannot be read, so its disks stay as they are: " + error.message()));
  }
  return error && !is_absent ? entries_ : listing.entries;
}

// What is gone is let go first: a new drive may have its name, or its disk's id.
void DiskFolder::Poll() {
  if (!listing_) {
    listing_.emplace(
        [folder = folder_, known = entries_, seconds = reactor_.clock().WallSeconds()] {
          return ListFolder(folder, known, seconds);
        });
  }
  const bool is_listed = listing_->HasEnded();
  poll_.StartIn(is_listed ? kListEvery : kPollListing);
  if (!is_listed) return;
  const Entries now = EntriesOf(listing_->Take());
  listing_.reset();
  const size_t gone = std::erase_if(entries_, [&](const auto& entry) {
    const auto found = now.find(entry.first);
    if (found != now.end() && found->second == entry.second) return false;
    on_change_(entry.first, /*is_present=*/false);
    return true;
  });
  if (gone > 0) return;
  for (const auto& entry : now) {
    if (entries_.insert(entry).second) on_change_(entry.first, /*is_present=*/true);
  }
}

}  // namespace storpool::embed
