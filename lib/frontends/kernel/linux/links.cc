#include "lib/frontends/kernel/linux/links.h"

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <system_error>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/frontends/kernel/names.h"

namespace storpool::kernel {
namespace {

namespace fs = std::filesystem;

// So long udev may take, on a machine that is just starting.
constexpr std::chrono::milliseconds kUdevPatience(3000);
constexpr std::chrono::milliseconds kLookEvery(20);
constexpr char kTexts[] = "/storpool/udev/";

absl::Status FileError(const std::error_code& error, const std::string& path) {
  return absl::ErrnoToStatus(error.value(), path);
}

}  // namespace

std::string Links::TextOf(const std::string& node) const {
  std::ifstream file(folders_.run + kTexts + node);
  return {std::istreambuf_iterator<char>(file), {}};
}

absl::Status Links::Announce(const std::string& node, const DeviceOrder& volume) const {
  const std::string path = folders_.run + kTexts + node;
  std::error_code error;
  fs::create_directories(fs::path(path).parent_path(), error);
  if (error) return FileError(error, path);
  std::ofstream file(path + ".new");
  file << UdevText(volume.name, volume.global_id, volume.position, volume.first_generation);
  file.close();
  if (!file) return absl::UnavailableError(absl::StrCat(path, ".new cannot be written"));
  fs::rename(path + ".new", path, error);
  return error ? FileError(error, path) : absl::OkStatus();
}

absl::Status Links::Name(const std::string& node, const DeviceOrder& volume) const {
  const std::string former = TextOf(node);
  const bool is_new =
      former != UdevText(volume.name, volume.global_id, volume.position, volume.first_generation);
  if (is_new) {
    SP_RETURN_IF_ERROR(Announce(node, volume));
    LetUdevLook(node);
  }
  std::vector<std::string> links = {LinkByName(volume.name), LinkById(volume.global_id)};
  const std::string by_position = LinkByPosition(volume.position);
  if (!IsTaken(by_position)) links.push_back(by_position);
  const auto all_lead = [&] {
    return std::ranges::all_of(links, [&](const auto& link) { return LeadsTo(node, link); });
  };
  std::error_code ignored;
  if (fs::exists(folders_.run + "/udev/control", ignored)) {
    const auto end = std::chrono::steady_clock::now() + kUdevPatience;
    while (!all_lead() && std::chrono::steady_clock::now() < end) {
      std::this_thread::sleep_for(kLookEvery);
    }
  }
  for (const std::string& link : links) {
    if (!LeadsTo(node, link)) SP_RETURN_IF_ERROR(Make(node, link));
  }
  if (FileNameIn(former) != FileName(volume.name)) {
    Remove(node, absl::StrCat("storpool/", FileNameIn(former)));
  }
  const std::optional<uint32_t> position = PositionIn(former);
  if (position.has_value() && *position != volume.position) Remove(node, LinkByPosition(*position));
  return absl::OkStatus();
}

void Links::Forget(const std::string& node) const {
  const std::string text = TextOf(node);
  if (text.empty()) return;
  std::error_code ignored;
  fs::remove(folders_.run + kTexts + node, ignored);
  LetUdevLook(node);
  if (const auto position = PositionIn(text)) Remove(node, LinkByPosition(*position));
  for (const char* folder : {"storpool", "storpool-byid"}) {
    std::error_code none;
    for (const auto& entry : fs::directory_iterator(folders_.dev + "/" + folder, none)) {
      Remove(node, absl::StrCat(folder, "/", entry.path().filename().string()));
    }
  }
}

std::string Links::FileNameOf(const std::string& node) const {
  const std::string name = FileNameIn(TextOf(node));
  return LeadsTo(node, absl::StrCat("storpool/", name)) ? name : "";
}

std::optional<uint32_t> Links::PositionOf(const std::string& node) const {
  const std::optional<uint32_t> position = PositionIn(TextOf(node));
  if (!position.has_value() || !LeadsTo(node, LinkByPosition(*position))) return std::nullopt;
  return position;
}

std::optional<uint32_t> Links::FirstGenerationOf(const std::string& node) const {
  return FirstGenerationIn(TextOf(node));
}

std::string Links::GlobalIdOf(const std::string& node) const { return GlobalIdIn(TextOf(node)); }

bool Links::IsTaken(const std::string& link) const {
  std::error_code ignored;
  const fs::file_type type = fs::symlink_status(folders_.dev + "/" + link, ignored).type();
  return type != fs::file_type::not_found && type != fs::file_type::symlink;
}

bool Links::LeadsTo(const std::string& node, const std::string& link) const {
  std::error_code error;
  const fs::path target = fs::read_symlink(folders_.dev + "/" + link, error);
  return !error && target.filename() == node;
}

void Links::Remove(const std::string& node, const std::string& link) const {
  std::error_code ignored;  // udev may be quicker
  if (LeadsTo(node, link)) fs::remove(folders_.dev + "/" + link, ignored);
}

// A link that is there belongs to a device that has another name by now. Anything else is not ours.
absl::Status Links::Make(const std::string& node, const std::string& link) const {
  const fs::path path = folders_.dev + "/" + link;
  std::error_code error;
  if (IsTaken(link)) {
    return absl::AlreadyExistsError(
        absl::StrCat(path.string(), " is not a symbolic link: remove it"));
  }
  fs::create_directories(path.parent_path(), error);
  if (error) return FileError(error, path.string());
  const fs::path made = path.parent_path() / absl::StrCat(".", node);
  fs::remove(made, error);
  fs::create_symlink(link.find('/') == std::string::npos ? node : "../" + node, made, error);
  if (error) return FileError(error, path.string());
  fs::rename(made, path, error);
  return error ? FileError(error, path.string()) : absl::OkStatus();
}

// Also at the partitions of the device, whose links have its name.
void Links::LetUdevLook(const std::string& node) const {
  const std::string disk = folders_.sys + "/block/" + node;
  std::ofstream(disk + "/uevent") << "change";
  std::error_code none;
  for (const auto& entry : fs::directory_iterator(disk, none)) {
    const std::string name = entry.path().filename().string();
    if (name.starts_with(node + "p")) std::ofstream(entry.path() / "uevent") << "change";
  }
}

}  // namespace storpool::kernel
