// Public header: paths in a metadata daemon's directory.
#pragma once

#include "lib/server/metadata_store/metadata_folder.h"  // IWYU pragma: export
