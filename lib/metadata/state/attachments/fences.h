// The fences between one session of a client on a volume and the next (design 5.9, S2).
//
// A fence covers one attachment or, from feature level 4 on, all that a client has on one table: a
// client fence. Its attachments are those that still have its generation.
//
// Invariants: no epoch opens whose name lacks a raise that was bound before. Every new session has
// a generation above all earlier client fences.
#pragma once

#include <cstdint>
#include <vector>

#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// Whether the attachment ends with it.
bool IsDetach(const FenceRecord& fence);
inline bool IsClientFence(const FenceRecord& fence) { return fence.raise().volume() == 0; }
// The fence that the attachment waits for; nullptr if there is none.
const FenceRecord* FenceOf(const Records& r, const Attachment& a);
// The volumes whose attachments wait for the fence.
std::vector<uint64_t> FencedVolumes(const Records& r, const FenceRecord& fence);
// A detach has closed the volume on this client; its fence is under way.
bool IsDetachFenced(const Records& r, uint64_t volume, uint32_t client);

void StartFence(Records& r, uint64_t volume_id, uint32_t client, FenceRecord::Purpose purpose,
                Outcome& out);
// Ends all sessions of the client. Its attachments are then granted again, or removed if its lease
// has ended.
void FenceClient(Records& r, uint32_t client, Outcome& out);
// Stores the floors of a finished client fence once, for all sessions of the client.
void KeepClientFloors(Records& r, const FenceRecord& fence);
// At the end of each command: binds the fences in progress to the chains that are not open.
void NameFenced(Records& r, Outcome& out);
// Of a session that begins without a fence.
void SetFloors(const Records& r, Attachment& a);
void DropFencesOf(Records& r, uint64_t volume, uint32_t client);

// Its lease has ended, or its host is revoked: a client fence then detaches its volumes.
bool LosesAllVolumes(const Records& r, const ClientRecord& client);
// FenceClient, and its fills are given to others.
void EndSessionsOf(Records& r, uint32_t client, Outcome& out);
// Of a client for which LosesAllVolumes holds.
void DetachAllByForce(Records& r, uint32_t client, Outcome& out);

}  // namespace storpool::metadata
