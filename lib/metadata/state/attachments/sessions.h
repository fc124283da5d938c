// The sessions of attachments (design 5.8): each begins under a generation of its own, and may
// write the newest layer from when it is granted.
//
// Invariant: a client has at most one session on a volume; the fence for its former one comes first
// (fences.h).
#pragma once

#include <cstdint>

#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// The generation of the volume's next session. TakeGeneration uses it up.
uint32_t NextGeneration(const Records& r, uint64_t volume);
// The lowest from `least` on that no client fence or restore has ended.
uint32_t GenerationFrom(const Records& r, uint32_t least);
uint32_t TakeGeneration(Records& r, uint64_t volume);

void PutAttachment(Records& r, const AttachmentRecord& record);
// Nothing clears the lock: it goes with the attachment, after the fence of its detach.
void SetWriteLock(Records& r, uint64_t volume, uint32_t client, Outcome& out);
void RemoveAttachment(Records& r, uint64_t volume, uint32_t client, Outcome& out);
// `waits`: its session begins when others have let go of the volume.
void AddAttachment(Records& r, uint64_t volume, uint32_t client, Rights rights, bool waits,
                   Outcome& out);
void BeginSession(Records& r, AttachmentRecord record, Outcome& out);
void GrantOrHoldBack(const Records& r, AttachmentRecord& record);
void GrantHeldBack(Records& r, uint64_t volume, Outcome& out);

}  // namespace storpool::metadata
