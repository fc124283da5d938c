// Public header: formats disks.
#pragma once

#include "lib/embed/disks/disk_init.h"  // IWYU pragma: export
