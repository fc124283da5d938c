// Public header: creates, opens and restores the store of a metadata daemon.
#pragma once

#include "lib/server/metadata_store/metadata_store.h"  // IWYU pragma: export
