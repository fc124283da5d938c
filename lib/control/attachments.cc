#include "lib/control/attachments.h"

#include <algorithm>
#include <cstdint>

namespace storpool::control {
namespace {

uint64_t VolumeOf(const Attachment& attachment) { return attachment.volume(); }
uint64_t VolumeOf(const Volume& volume) { return volume.id(); }

// Where the volume stands, or would.
template <class T>
int PlaceOf(const google::protobuf::RepeatedPtrField<T>& all, uint64_t volume) {
  const auto place = std::lower_bound(all.begin(), all.end(), volume,
                                      [](const T& one, uint64_t id) { return VolumeOf(one) < id; });
  return static_cast<int>(place - all.begin());
}

template <class T>
void Put(const T& one, google::protobuf::RepeatedPtrField<T>& all) {
  const int place = PlaceOf(all, VolumeOf(one));
  if (place < all.size() && VolumeOf(all[place]) == VolumeOf(one)) {
    all[place] = one;
    return;
  }
  *all.Add() = one;
  std::rotate(all.pointer_begin() + place, all.pointer_end() - 1, all.pointer_end());
}

template <class T>
void Remove(uint64_t volume, google::protobuf::RepeatedPtrField<T>& all) {
  const int place = PlaceOf(all, volume);
  if (place < all.size() && VolumeOf(all[place]) == volume) all.DeleteSubrange(place, 1);
}

template <class T>
const T* Find(const google::protobuf::RepeatedPtrField<T>& all, uint64_t volume) {
  const int place = PlaceOf(all, volume);
  return place < all.size() && VolumeOf(all[place]) == volume ? &all[place] : nullptr;
}

}  // namespace

void TakeOver(const AttachmentsSection& news, AttachmentsSection& known) {
  *known.mutable_floors() = news.floors();
  if (news.since() == 0) {
    *known.mutable_attachments() = news.attachments();
    *known.mutable_volumes() = news.volumes();
    return;
  }
  for (const Attachment& attachment : news.attachments()) {
    Put(attachment, *known.mutable_attachments());
  }
  for (const Volume& volume : news.volumes()) Put(volume, *known.mutable_volumes());
  for (uint64_t volume : news.gone()) {
    Remove(volume, *known.mutable_attachments());
    Remove(volume, *known.mutable_volumes());
  }
}

AttachmentsSection Select(const AttachmentsSection& known, const std::set<uint64_t>& volumes) {
  AttachmentsSection some;
  for (uint64_t id : volumes) {
    if (const Attachment* attachment = Find(known.attachments(), id)) {
      *some.add_attachments() = *attachment;
    } else {
      some.add_gone(id);
    }
    if (const Volume* volume = Find(known.volumes(), id)) *some.add_volumes() = *volume;
  }
  return some;
}

}  // namespace storpool::control
