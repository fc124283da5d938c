// Public header: the types in the signature of RebuildMetadata (lib/embed/metadata_store.h).
#pragma once

#include "lib/metadata/state/restore/metadata_copy.h"  // IWYU pragma: export
