#include "lib/client/reactor_assignment.h"

#include <algorithm>
#include <utility>

#include "lib/control/attachments.h"
#include "lib/model/cluster_level.h"

namespace storpool::client {

void ReactorAssignment::Apply(const Sections& sections) {
  for (const Section& section : sections.sections()) {
    if (section.has_disks()) level_ = section.disks().cluster_level();
  }
  for (const Section& section : sections.sections()) {
    if (section.has_attachments()) ApplyAttachments(section.version(), section.attachments());
  }
}

void ReactorAssignment::ApplyAttachments(uint64_t version, const AttachmentsSection& news) {
  const bool is_first = !std::exchange(has_attachments_, true);
  if ((is_first || version > version_) && news.since() <= version_) {
    control::TakeOver(news, attached_);
    version_ = version;
  }
  const auto is_new = [this](const Attachment& attachment) {
    return !attachment.for_iscsi() && !homes_.contains(attachment.volume());
  };
  if (std::ranges::none_of(news.attachments(), is_new)) return;
  std::vector<size_t> counts(reactors_);
  for (const Attachment& attachment : attached_.attachments()) {
    if (!is_new(attachment)) ++counts[OwnerOf(attachment)];
  }
  for (const Attachment& attachment : news.attachments()) {
    if (!is_new(attachment)) continue;
    size_t home = 0;
    if (level_ >= model::kReactorsLevel && (is_first || !left_.contains(attachment.global_id()))) {
      // The first reactor has other work too, so it loses ties.
      for (size_t reactor = 1; reactor < reactors_; ++reactor) {
        if (counts[reactor] <= counts[home]) home = reactor;
      }
    }
    homes_[attachment.volume()] = home;
    ++counts[home];
  }
}

size_t ReactorAssignment::OwnerOf(const Attachment& attachment) const {
  return attachment.for_iscsi() ? 0 : homes_.at(attachment.volume());
}

void ReactorAssignment::Filter(size_t reactor, Sections& sections) const {
  for (Section& section : *sections.mutable_sections()) {
    if (!section.has_attachments()) continue;
    AttachmentsSection& news = *section.mutable_attachments();
    google::protobuf::RepeatedPtrField<Attachment> all;
    all.Swap(news.mutable_attachments());
    for (Attachment& attachment : all) {
      if (OwnerOf(attachment) == reactor) {
        *news.add_attachments() = std::move(attachment);
      } else if (news.since() != 0) {
        news.add_gone(attachment.volume());  // It may have just gone to iSCSI, or come back.
      }
    }
  }
}

size_t ReactorAssignment::ReactorOf(std::string_view name) const {
  for (const Attachment& attachment : attached_.attachments()) {
    if (name == attachment.volume_name() ||
        (name.starts_with('~') && name.substr(1) == attachment.global_id())) {
      return OwnerOf(attachment);
    }
  }
  return 0;
}

std::vector<std::string> ReactorAssignment::NamesElsewhere() const {
  std::vector<std::string> names;
  for (const Attachment& attachment : attached_.attachments()) {
    if (OwnerOf(attachment) != 0 && attachment.granted() && !attachment.detaching()) {
      names.push_back(attachment.volume_name());
    }
  }
  return names;
}

}  // namespace storpool::client
