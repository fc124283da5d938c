// What a client says of a volume that it has, or should have, attached: the log gets what is new.
#pragma once

#include "lib/metadata/leader/core/context.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

void OnAttachmentReady(const Context& context, const PeerState& peer,
                       const AttachmentReady& message);

}  // namespace storpool::metadata
