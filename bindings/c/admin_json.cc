// storpool_admin.h: any admin command, in protobuf's JSON mapping.
#include <google/protobuf/util/json_util.h>

#include <algorithm>
#include <iterator>
#include <memory>
#include <string>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "bindings/c/arguments.h"
#include "bindings/c/storpool_admin.h"
#include "storpool/v1/backups.pb.h"

namespace storpool::capi {
namespace {

struct Method {
  std::string_view name;
  const AdminClient::Message& request;
  const AdminClient::Message& answer;
};

const Method* FindMethod(std::string_view name) {
  static const Method kMethods[] = {
#define SP_ADMIN_METHOD(name, Request, Answer) \
  {#name, Request::default_instance(), Answer::default_instance()},
#include "storpool/v1/admin_methods.inc"
#include "storpool/v1/backup_methods.inc"
#undef SP_ADMIN_METHOD
  };
  const Method* found = std::ranges::find(kMethods, name, &Method::name);
  return found == std::end(kMethods) ? nullptr : found;
}

}  // namespace

extern "C" int sp_call(sp_cluster* cluster, const char* method, const char* request,
                       char** answer) {
  namespace util = google::protobuf::util;
  if (answer != nullptr) *answer = nullptr;
  if (cluster == nullptr) return Missing("cluster");
  const Method* found = FindMethod(Text(method));
  if (found == nullptr) {
    return cluster->Failed(SP_EINVAL,
                           absl::StrCat("metadata has no non-streaming method \"", Text(method),
                                        "\"; see service.proto and backups.proto"));
  }
  const std::unique_ptr<AdminClient::Message> in(found->request.New()), out(found->answer.New());
  if (const auto parsed = util::JsonStringToMessage(Text(request, "{}"), in.get()); !parsed.ok()) {
    return cluster->Failed(SP_EINVAL, absl::StrCat("invalid ", in->GetTypeName(), ": ",
                                                   std::string(parsed.message())));
  }
  if (const int error = cluster->Call(*in, *out)) return error;
  if (answer == nullptr) return SP_OK;
  util::JsonPrintOptions options;
  options.always_print_primitive_fields = true;
  std::string json;
  if (const auto printed = util::MessageToJsonString(*out, &json, options); !printed.ok()) {
    return cluster->Failed(SP_EINTERNAL, printed.ToString());
  }
  *answer = new char[json.size() + 1];
  std::copy_n(json.c_str(), json.size() + 1, *answer);
  return SP_OK;
}

extern "C" void sp_free(char* answer) { delete[] answer; }

}  // namespace storpool::capi
