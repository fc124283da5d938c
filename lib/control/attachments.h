// The attachments of a client, kept up to date by what metadata tells it of them (design 6.6).
#pragma once

#include <cstdint>
#include <set>

#include "storpool/v1/control.pb.h"

namespace storpool::control {

// Takes over `news` into what is `known`: all of it, or, if it says since when, what changed and
// what is gone. Lines are left out: they have versions of their own. Both are in the order of their
// volumes, and so is the result.
void TakeOver(const AttachmentsSection& news, AttachmentsSection& known);

// What is `known` of these volumes; those that are not attached are listed as gone.
AttachmentsSection Select(const AttachmentsSection& known, const std::set<uint64_t>& volumes);

}  // namespace storpool::control
