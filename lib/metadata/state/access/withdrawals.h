// Which changes of records withdraw access. Such a change is answered only when most nodes have it
// in their metadata copy, so that a restore cannot undo it (design 6.13).
//
// Invariant: this depends on the records alone, so it covers every command that changes them. A
// null record is one that is not there.
#pragma once

#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

bool Withdraws(const Records& r, const ClusterRecord* before, const ClusterRecord* now);
bool Withdraws(const Records& r, const TokenRecord* before, const TokenRecord* now);
bool Withdraws(const Records& r, const Revocation* before, const Revocation* now);
bool Withdraws(const Records& r, const Host* before, const Host* now);
bool Withdraws(const Records& r, const Project* before, const Project* now);
bool Withdraws(const Records& r, const Volume* before, const Volume* now);
bool Withdraws(const Records& r, const AttachmentRecord* before, const AttachmentRecord* now);
bool Withdraws(const Records& r, const IscsiSettings* before, const IscsiSettings* now);

}  // namespace storpool::metadata
