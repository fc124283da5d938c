// INQUIRY: the standard data, and the pages of vital product data (SPC-4 6.6, 7.8; SBC-3 6.6).
#pragma once

#include "lib/frontends/scsi/description.h"

namespace storpool::scsi {

Result Inquire(const Cdb& cdb, const View& view, Page& answer);

}  // namespace storpool::scsi
