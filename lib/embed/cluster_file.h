// Public header: reads and creates the cluster file.
#pragma once

#include "lib/server/config/cluster_file.h"  // IWYU pragma: export
