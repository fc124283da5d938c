// The blocking admin client and its deadlines, under the names that the C API's sources use.
#pragma once

#include "lib/rpc/admin_client.h"

namespace storpool::capi {

using rpc::AdminClient;
using rpc::Deadline;
using rpc::DeadlineIn;
using rpc::LeftUntil;

}  // namespace storpool::capi
