// The answer to each request of storpool.Admin, taken from service.proto when it is built: nobody
// who calls a command, serves it or fakes it lists the methods a second time.
#pragma once

#include <string>
#include <utility>

#include "storpool/v1/admin.pb.h"

namespace storpool::api {

// Declared only.
#define SP_ADMIN_METHOD(name, Request, Answer) Answer AnswerTo(const Request&);
#include "storpool/v1/admin_methods.inc"
#undef SP_ADMIN_METHOD

template <class Request>
using AnswerOf = decltype(AnswerTo(std::declval<const Request&>()));

// Whether a request changes nothing, which its name says (VolumeList, DiskInfo...): it may be sent
// again when its answer was lost. Any other may have been carried out by then.
bool OnlyAsks(const google::protobuf::Message& request);

// "read", "operate", "admin".
std::string NameOfRole(AccessRole role);

// Leaves only whether there are any.
void HideSecrets(IscsiChap& chap);

}  // namespace storpool::api
