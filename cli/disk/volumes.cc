// list, export: what some disks have together.
#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "cli/disk/session.h"
#include "cli/output/table.h"
#include "lib/base/check.h"
#include "lib/base/size.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/durable_file.h"
#include "lib/offline/export.h"

namespace storpool::cli {
namespace {

struct Image {
  const model::Line* line = nullptr;
  LayerId layer;
};

absl::StatusOr<offline::Catalog> CatalogOf(DiskSession& session,
                                           const std::vector<std::string>& paths) {
  const std::vector<offline::OfflineDisk*> disks = session.RecoverAll(paths);
  if (disks.empty()) return absl::NotFoundError("none of the disks can be opened");
  absl::StatusOr<offline::Catalog> catalog = offline::Catalog::Of(disks);
  if (catalog.ok() && !catalog->without_line().empty()) {
    session.Complain(absl::NotFoundError(absl::StrCat(
        "these disks have data of ", catalog->without_line().size(),
        " more volumes, but not the metadata needed to read it: add the disks of another node")));
  }
  return catalog;
}

std::string NameOf(LineageId lineage, LayerId layer) {
  return absl::StrCat(lineage.value(), "@", layer.value());
}

// A volume that has changed its template has a newer lineage, and its snapshots keep the older one.
absl::StatusOr<Image> FindImage(const offline::Catalog& catalog, const std::string& name) {
  const std::vector<std::string> parts = absl::StrSplit(name, '@');
  uint64_t id = 0;
  uint32_t layer = 0;
  const bool is_volume = parts.size() == 1;
  Image image;
  if (absl::SimpleAtoi(parts[0], &id) &&
      (is_volume || (parts.size() == 2 && absl::SimpleAtoi(parts[1], &layer)))) {
    for (const auto& [lineage, line] : catalog.lines()) {
      if (is_volume && line.volume.value() == id) image = {&line, line.newest().id};
      if (!is_volume && lineage.value() == id) image = {&line, LayerId(layer)};
    }
  }
  if (image.line != nullptr && image.line->Find(image.layer) != nullptr) return image;
  return absl::NotFoundError(absl::StrCat("these disks have no ", is_volume ? "volume " : "image ",
                                          name, "; storpool_disk list shows what they have"));
}

absl::StatusOr<std::vector<offline::Gap>> WriteImage(DiskSession& session,
                                                     const offline::Catalog& catalog,
                                                     const Image& image, const std::string& path) {
  const env::Descriptor file(open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  const auto size_bytes = static_cast<off_t>(image.line->Find(image.layer)->size_bytes);
  if (file.fd() < 0 || ftruncate(file.fd(), size_bytes) != 0) {
    return absl::ErrnoToStatus(errno, "cannot make " + path);
  }
  auto gaps = offline::Export(
      session.loop(), catalog, *image.line, image.layer,
      [&](uint64_t offset, std::span<const uint8_t> bytes) {
        return env::WriteAt(file.fd(), path, offset,
                            {reinterpret_cast<const char*>(bytes.data()), bytes.size()});
      },
      session.ProgressOf(path));
  if (gaps.ok() && fsync(file.fd()) != 0) return absl::ErrnoToStatus(errno, "cannot write " + path);
  return gaps;
}

std::pair<const char*, const char*> WordsOf(offline::Gap::Why why) {
  switch (why) {
    case offline::Gap::Why::kMissing:
      return {"missing", "are on none of these disks: filled with zeroes"};
    case offline::Gap::Why::kDamaged:
      return {"damaged", "are damaged in every copy: filled with zeroes"};
    case offline::Gap::Why::kMayBeOld:
      break;
  }
  return {"old", "may be stale: none of these disks was in service until the end"};
}

}  // namespace

DiskExit ListVolumes(DiskSession& session, const std::vector<std::string>& words) {
  const absl::StatusOr<offline::Catalog> catalog = CatalogOf(session, words);
  if (!catalog.ok()) return session.Complain(catalog.status());
  using Align = Table::Align;
  Table table(
      {{"image"}, {"volume", Align::kRight}, {"kind"}, {"size", Align::kRight}, {"parent"}});
  json::Json all = json::Json::array();
  for (const auto& [lineage, line] : catalog->lines()) {
    const std::optional<model::ForeignParent>& foreign = line.foreign_parent;
    std::string parent = foreign ? NameOf(foreign->lineage, foreign->layer) : "";
    for (const model::Layer& layer : line.layers) {
      const std::string name = NameOf(lineage, layer.id);
      const char* kind = &layer == &line.newest() && !layer.sealed ? "volume" : "snapshot";
      table.AddRow(
          {name, absl::StrCat(line.volume.value()), kind, SizeCell(layer.size_bytes), parent});
      all.push_back({{"image", name},
                     {"volume", line.volume.value()},
                     {"kind", kind},
                     {"size", layer.size_bytes},
                     {"parent", std::exchange(parent, name)}});
    }
  }
  session.Print(all, table.Text(0));
  return kAllWell;
}

// The file gets its name only when it is whole, so that nobody takes a part for it.
DiskExit ExportVolume(DiskSession& session, const std::vector<std::string>& words) {
  const std::string& path = words[1];
  const std::string partial = path + ".partial";
  for (const std::string& name : {path, partial}) {
    if (access(name.c_str(), F_OK) != 0) continue;
    return session.Complain(
        absl::AlreadyExistsError(name + " exists: remove it, or name a new file"));
  }
  const absl::StatusOr<offline::Catalog> catalog =
      CatalogOf(session, {words.begin() + 2, words.end()});
  if (!catalog.ok()) return session.Complain(catalog.status());
  const absl::StatusOr<Image> image = FindImage(*catalog, words[0]);
  if (!image.ok()) return session.Complain(image.status());
  const auto gaps = WriteImage(session, *catalog, *image, partial);
  if (!gaps.ok()) return session.Complain(gaps.status());
  const absl::Status named =
      gaps->empty() ? env::RenameDurably(partial, path, {.replaces = false}) : absl::OkStatus();
  if (!named.ok()) return session.Complain(named);
  const uint64_t size_bytes = image->line->Find(image->layer)->size_bytes;
  json::Json data = {{"file", gaps->empty() ? path : partial},
                     {"size", size_bytes},
                     {"gaps", json::Json::array()}};
  std::string text;
  for (const offline::Gap& gap : *gaps) {
    const auto [word, sentence] = WordsOf(gap.why);
    data["gaps"].push_back({{"offset", gap.offset_bytes}, {"size", gap.size_bytes}, {"why", word}});
    absl::StrAppend(&text, FormatSize(gap.size_bytes), " at offset ", gap.offset_bytes, " ",
                    sentence, "\n");
  }
  absl::StrAppend(
      &text, gaps->empty() ? path : partial, ": ", FormatSize(size_bytes),
      gaps->empty() ? ", complete\n" : ", incomplete: add more disks, if there are any\n");
  session.Print(data, text);
  return gaps->empty() ? kAllWell : kDamageFound;
}

}  // namespace storpool::cli
