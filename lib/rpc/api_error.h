// The error of an admin command as it travels in a gRPC status: StorPool's name, a sentence,
// whether it may pass by itself.
//
// What holds: the details are the bytes of a google.rpc.Status, as gRPC's libraries in every
// language want them, with an ApiError in it; and they read as that ApiError itself, which is what
// programs of the first release do.
#pragma once

#include <grpcpp/support/status.h>

#include "storpool/v1/admin.pb.h"

namespace storpool::rpc {

// To fit into gRPC's headers, a long sentence is cut. Then these are dropped as far as needed: the
// second copy of the remedies, their texts, the last remedies, and the objects.
grpc::Status StatusOf(grpc::StatusCode code, ApiError error);

// The ApiError in the details, or one made from the code for a status from elsewhere.
ApiError ErrorOf(const grpc::Status& status);

}  // namespace storpool::rpc
