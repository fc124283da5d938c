// Calls below DryRun/ and IfEffects/DIGEST/.
//
// Invariant: no change of such a call reaches metadata without its wrapper.
#pragma once

#include <optional>
#include <string>

#include "lib/http/call.h"

namespace storpool::http {

// With a digest, the change of `run` is bound to it. Without one, its dry run is the answer.
Run WithPreview(Run run, std::optional<std::string> digest);

}  // namespace storpool::http
