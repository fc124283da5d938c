// The versions by which others see that something has changed: of the sections of the map, and the
// generation of the configuration (design 6.6).
//
// Invariant: the version of a section grows for ever, also over a change of leader.
#pragma once

#include <cstdint>
#include <string>

#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// Of what the command that is being applied changes.
uint64_t VersionNow(const Records& r);
// 0 if the section never changed.
uint64_t VersionOf(const Records& r, const std::string& name);

void Touch(Records& r, const std::string& section, Outcome& out);
void TouchTable(Records& r, uint32_t table, Outcome& out);
void TouchAttachment(Records& r, uint64_t volume, uint64_t client, Outcome& out);
void TouchAttachments(Records& r, uint64_t client, Outcome& out);  // all of them
void TouchVolume(Records& r, uint64_t id, Outcome& out);           // its attachments show it
void BumpGeneration(Records& r, Outcome& out);

}  // namespace storpool::metadata
