#include "lib/metadata/state/core/requests.h"

#include "absl/strings/str_cat.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"

namespace storpool::metadata {

absl::StatusOr<const RequestRecord*> FindDone(const Records& r, const RequestKey& request) {
  if (request.id().empty() || request.id().size() > kRequestIdBytesMax) {
    return InvalidParam(absl::StrCat("a request id must have 1 to ", kRequestIdBytesMax,
                                     " bytes: choose another one"));
  }
  const auto known = r.done.find({request.project(), request.id()});
  if (known == r.done.end()) return nullptr;
  const RequestRecord* record = r.requests.Find(known->second);
  if (record->request().digest() == request.digest()) return record;
  return InvalidParam(
      absl::StrCat("request id ", request.id(), " was used for another request: choose a new one"));
}

void KeepDone(Records& r, const RequestKey& request, const CommandResult& result) {
  RequestRecord record;
  *record.mutable_request() = request;
  *record.mutable_result() = result;
  r.requests.Put(VersionNow(r), record);
  if (r.requests.all().size() > kRequestsKept) r.requests.Erase(r.requests.all().begin()->first);
}

void ForgetDone(Records& r, uint64_t operation) {
  for (const auto& [version, record] : r.requests.all()) {
    if (record.result().operation() == operation) return r.requests.Erase(version);
  }
}

}  // namespace storpool::metadata
