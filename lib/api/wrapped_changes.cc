#include "lib/api/wrapped_changes.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"

namespace storpool::api {
namespace {

using google::protobuf::Message;

// The budget of a call covers the parsing of the wrapper alone.
constexpr size_t kWrappedBytesMax = 256 << 10;

struct MessagesOfMethod {
  const Message& request;
  const Message& answer;
};

const MessagesOfMethod* FindMessages(std::string_view request_type) {
  static const MessagesOfMethod kAll[] = {
#define SP_ADMIN_METHOD(name, Request, Answer) \
  {Request::default_instance(), Answer::default_instance()},
#include "storpool/v1/admin_methods.inc"
#undef SP_ADMIN_METHOD
  };
  const MessagesOfMethod* found = std::ranges::find_if(kAll, [&](const MessagesOfMethod& one) {
    return one.request.GetDescriptor()->full_name() == request_type;
  });
  return found == std::end(kAll) ? nullptr : found;
}

}  // namespace

absl::Status CheckHasDryRun(const AdminMethod& method) {
  using enum AdminMethod::Effect;
  const char* why = nullptr;
  if (method.is_query() || method.name == "BoundChange") {
    why = "it is no change of its own";
  } else if (method.effect == kComposed) {
    why = "its effects depend on a backup location";
  } else if (method.access == AdminMethod::Access::kJoinToken && method.effect != kDirect) {
    why = "its request has a field for that";
  } else if (method.effect == kDirect || method.name == "RollbackConfirm") {
    why = "it acts on running daemons, and not only on metadata";
  }
  if (why == nullptr) return absl::OkStatus();
  return absl::UnimplementedError(absl::StrCat(
      std::string(method.name), " has no dry run, because ", why, "; nothing was changed"));
}

DryRunRequest DryRunOf(const Message& change) {
  DryRunRequest request;
  request.mutable_change()->PackFrom(change);
  return request;
}

BoundChangeRequest BoundChangeOf(const Message& change, std::string digest) {
  BoundChangeRequest request;
  request.mutable_change()->PackFrom(change);
  request.set_digest(std::move(digest));
  return request;
}

bool IsWrapper(const Message& request) {
  return request.GetDescriptor() == DryRunRequest::descriptor() ||
         request.GetDescriptor() == BoundChangeRequest::descriptor();
}

absl::StatusOr<WrappedChange> Unwrap(const Message& wrapper) {
  const auto* dry_run = dynamic_cast<const DryRunRequest*>(&wrapper);
  const google::protobuf::Any& change =
      dry_run != nullptr ? dry_run->change()
                         : static_cast<const BoundChangeRequest&>(wrapper).change();
  const std::string_view url = change.type_url();
  const MessagesOfMethod* messages = FindMessages(url.substr(url.rfind('/') + 1));
  if (messages == nullptr) {
    return absl::InvalidArgumentError(
        "change must be the request of a method of storpool.Admin; backups have no dry run");
  }
  if (absl::Status has = CheckHasDryRun(MethodOf(messages->request)); !has.ok()) return has;
  WrappedChange unpacked{std::unique_ptr<Message>(messages->request.New()),
                         std::shared_ptr<Message>(messages->answer.New())};
  if (change.value().size() > kWrappedBytesMax) {
    return absl::InvalidArgumentError("the change has more than 256 KiB; divide it");
  }
  if (!unpacked.request->ParseFromString(change.value())) {
    return absl::InvalidArgumentError("the change is not a valid " +
                                      unpacked.request->GetTypeName());
  }
  return unpacked;
}

}  // namespace storpool::api
