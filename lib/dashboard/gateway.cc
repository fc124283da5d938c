#include "lib/dashboard/gateway.h"

#include <google/protobuf/util/json_util.h>

#include <map>
#include <utility>

#include "lib/backup/admin/calls.h"
#include "lib/base/check.h"
#include "lib/metadata/state/errors.h"

namespace storpool::dashboard {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using json::Json;

constexpr size_t kCallBytesMax = 16 << 10;

// `index` is negative for a field that is not repeated.
Json JsonOfValue(const Message& message, const FieldDescriptor& field, int index) {
  const google::protobuf::Reflection& values = *message.GetReflection();
#define SP_VALUE(Type) \
  (index < 0 ? values.Get##Type(message, &field) : values.GetRepeated##Type(message, &field, index))
  switch (field.cpp_type()) {
    case FieldDescriptor::CPPTYPE_INT32:
      return SP_VALUE(Int32);
    case FieldDescriptor::CPPTYPE_INT64:
      return SP_VALUE(Int64);
    case FieldDescriptor::CPPTYPE_UINT32:
      return SP_VALUE(UInt32);
    case FieldDescriptor::CPPTYPE_UINT64:
      return SP_VALUE(UInt64);
    case FieldDescriptor::CPPTYPE_DOUBLE:
      return SP_VALUE(Double);
    case FieldDescriptor::CPPTYPE_FLOAT:
      return SP_VALUE(Float);
    case FieldDescriptor::CPPTYPE_BOOL:
      return SP_VALUE(Bool);
    case FieldDescriptor::CPPTYPE_ENUM:
      return SP_VALUE(Enum)->name();
    case FieldDescriptor::CPPTYPE_STRING:
      return SP_VALUE(String);
    case FieldDescriptor::CPPTYPE_MESSAGE:
      break;
  }
  Json object = JsonOfMessage(SP_VALUE(Message));
#undef SP_VALUE
  if (index < 0 && !values.HasField(message, &field)) object["absent"] = true;
  return object;
}

template <class Request>
http::Run RunOf(Request request) {
  using Answer = api::AnswerOf<Request>;
  if constexpr (requires(api::Commands& commands) {
                  backup::Call(commands, request, std::declval<api::Done<Answer>>());
                }) {
    return [request = std::move(request)](api::Commands& commands, http::Finish finish) {
      const metadata::Caller caller = backup::CallerFor(request, finish.caller());
      auto take = [finish = std::move(finish)](absl::StatusOr<Answer> answer) mutable {
        if (!answer.ok()) return finish(answer.status());
        finish(http::Render([answer = *std::move(answer)] { return JsonOfMessage(answer); }));
      };
      backup::Call(commands, request, {std::move(take), caller});
    };
  } else {
    return http::Ask<Answer>(std::move(request), JsonOfMessage);
  }
}

absl::Status ParseRequest(const std::string& body, Message& request) {
  if (body.size() > kCallBytesMax) return metadata::InvalidParam("the request is too large");
  SP_RETURN_IF_ERROR(json::ParseJson(body).status());  // bounds its depth
  const auto parsed = google::protobuf::util::JsonStringToMessage(body, &request);
  return parsed.ok() ? absl::OkStatus() : metadata::InvalidParam(std::string(parsed.message()));
}

template <class Request>
absl::StatusOr<GatewayCall> ReadCallOf(const std::string& body) {
  Request request;
  SP_RETURN_IF_ERROR(ParseRequest(body, request));
  const bool is_change = !api::MethodOf(request).is_query();
  return GatewayCall{RunOf(std::move(request)), is_change};
}

template <class... Requests>
auto ReadersOf() {
  return std::map<std::string, absl::StatusOr<GatewayCall> (*)(const std::string&)>{
      {Requests::descriptor()->name(), ReadCallOf<Requests>}...};
}

}  // namespace

absl::StatusOr<GatewayCall> ReadGatewayCall(std::string_view method, const std::string& body) {
  static const auto& readers = *new auto(
      ReadersOf<AccessStatusRequest, ClusterLevelRequest, StatusRequest, ProjectListRequest,
                TemplateListRequest, TrafficListRequest, HostListRequest, DiskListRequest,
                DiskUpdateRequest, MaintenanceListRequest, MaintenanceStatusRequest,
                MaintenanceSetRequest, MaintenanceCompleteRequest, VolumeDescribeRequest,
                VolumeStatusRequest, SpaceListRequest, AttachListRequest, VolumeCreateRequest,
                VolumeUpdateRequest, VolumeRevertRequest, VolumeDeleteRequest,
                VolumeUndeleteRequest, SnapshotCreateRequest, TrashListRequest, TrashPurgeRequest,
                BackupStatusRequest, BackupListRequest, BackupJobCreateRequest>());
  const auto reader = readers.find(std::string(method) + "Request");
  if (reader != readers.end()) return reader->second(body);
  return metadata::ObjectDoesNotExist("the dashboard has no such call; use gRPC or the JSON API");
}

Json JsonOfMessage(const Message& message) {
  Json object = Json::object();
  const google::protobuf::Reflection& values = *message.GetReflection();
  for (int i = 0; i < message.GetDescriptor()->field_count(); ++i) {
    const FieldDescriptor& field = *message.GetDescriptor()->field(i);
    Json& value = object[field.json_name()];
    if (field.is_repeated()) {
      value = Json::array();
      for (int index = 0; index < values.FieldSize(message, &field); ++index) {
        value.push_back(JsonOfValue(message, field, index));
      }
    } else if (!field.has_optional_keyword() || values.HasField(message, &field)) {
      value = JsonOfValue(message, field, -1);
    }
  }
  return object;
}

}  // namespace storpool::dashboard
