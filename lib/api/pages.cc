#include "lib/api/pages.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::api {
namespace {

constexpr char kSeparator = '.';  // behind the id

bool HasTags(const Volume& volume, const metadata::Tags& wanted) {
  return std::ranges::all_of(wanted, [&volume](const Tag& tag) {
    return std::ranges::any_of(volume.tags(), [&tag](const Tag& has) {
      return has.name() == tag.name() && (tag.value().empty() || has.value() == tag.value());
    });
  });
}

std::pair<std::string_view, uint64_t> PlaceOf(const Volume* volume) {
  return {volume->name(), volume->id()};
}

}  // namespace

std::string TextOf(const PagePlace& place) {
  return absl::StrCat(place.id, std::string(1, kSeparator), place.name);
}

absl::StatusOr<PagePlace> ReadPlace(const std::string& text) {
  PagePlace place;
  if (text.empty()) return place;
  const size_t end = text.find(kSeparator);
  if (end == std::string::npos || !absl::SimpleAtoi(text.substr(0, end), &place.id)) {
    return metadata::InvalidParam(
        "page: pass next_page from the previous response, or omit it for the first page");
  }
  place.name = text.substr(end + 1);
  return place;
}

absl::StatusOr<VolumePage> PageOfVolumes(const metadata::State& state, const std::string& project,
                                         const VolumeFilter& filter, uint32_t page_size,
                                         const std::string& page,
                                         const std::function<bool(const Volume&)>& wanted) {
  const absl::StatusOr<PagePlace> after = ReadPlace(page);
  if (!after.ok()) return after.status();
  const Template* of = nullptr;
  if (!filter.template_name().empty()) {
    of = state.FindTemplate(filter.template_name());
    if (of == nullptr) return metadata::NoTemplate(filter.template_name());
  }
  if (!filter.project().empty() && (!metadata::Owns(project, filter.project()) ||
                                    metadata::FindProject(state, filter.project()) == nullptr)) {
    return metadata::NoProject(filter.project());
  }
  VolumePage found;
  std::vector<const Volume*>& all = found.volumes;
  const std::pair<std::string_view, uint64_t> last(after->name, after->id);
  for (const auto& [id, volume] : state.volumes()) {
    if (!wanted(volume) || (!page.empty() && PlaceOf(&volume) <= last)) continue;
    if (!metadata::Sees(project, volume)) continue;
    if (!metadata::Owns(filter.project(), volume.project())) continue;
    if (filter.client() != 0 && !metadata::Owns(project, volume.project())) continue;
    if (!absl::StartsWith(volume.name(), filter.name_prefix())) continue;
    if (of != nullptr && volume.template_id() != of->id()) continue;
    if (filter.client() != 0 && !state.attachments().contains({id, filter.client()})) continue;
    if (HasTags(volume, filter.tags())) all.push_back(&volume);
  }
  if (page_size == 0 || all.size() <= page_size) {
    std::ranges::sort(all, {}, PlaceOf);
    return found;
  }
  std::ranges::partial_sort(all, all.begin() + page_size, {}, PlaceOf);
  all.resize(page_size);
  found.next = TextOf({all.back()->name(), all.back()->id()});
  return found;
}

}  // namespace storpool::api
