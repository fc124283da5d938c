#include "lib/kubernetes/api.h"

#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/json/json.h"
#include "lib/kubernetes/files.h"

namespace storpool::kubernetes {
namespace {

using json::Json;

constexpr size_t kAnswerBytesMax = 4 << 20;  // Kubernetes limits an object to 1.5 MiB
constexpr long kCallSeconds = 10;
constexpr int kUnauthorized = 401, kForbidden = 403, kNotFound = 404, kConflict = 409;

// Null if the text is no JSON, or lacks that field.
Json FieldOf(const std::string& text, const std::string& pointer) {
  const Json object = json::ParseJson(text).value_or(Json());
  const Json::json_pointer place(pointer);
  return object.contains(place) ? object[place] : Json();
}

std::string TextOf(const Json& value) { return value.is_string() ? value.get<std::string>() : ""; }

}  // namespace

std::string Secret::Get(const std::string& key) const {
  const auto found = data.find(key);
  return found == data.end() ? "" : found->second;
}

Api::Api(std::string url, std::string account, std::string deployment)
    : url_(std::move(url)),
      account_(std::move(account)),
      deployment_("deployments/" + std::move(deployment)),
      http_({account_ + "/ca.crt", "", kAnswerBytesMax, kCallSeconds}) {}

absl::StatusOr<std::string> Api::Call(const std::string& method, const std::string& resource,
                                      const std::string& body) {
  // Kubelet replaces the token from time to time.
  const env::HttpRequest request = {
      method,
      absl::StrCat(url_, resource == deployment_ ? "/apis/apps/v1" : "/api/v1", "/namespaces/",
                   ReadText(account_ + "/namespace"), "/", resource),
      {"Authorization: Bearer " + ReadText(account_ + "/token"),
       absl::StrCat("Content-Type: application/", method == "PATCH" ? "merge-patch+" : "", "json")},
      body.empty() ? nullptr : &body};
  absl::StatusOr<env::HttpAnswer> answer = http_.Send(request);
  if (!answer.ok()) {
    return absl::UnavailableError(
        absl::StrCat("cannot use the Kubernetes API at ", url_, ": ", answer.status().message()));
  }
  if (answer->status / 100 == 2) return std::move(answer->body);
  const std::string text =
      absl::StrCat("Kubernetes answers ", method, " ", resource, " with ", answer->status, ": ",
                   TextOf(FieldOf(answer->body, "/message")));
  if (answer->status == kUnauthorized || answer->status == kForbidden) {
    return absl::PermissionDeniedError(text + "; 'helm upgrade' restores the chart's role");
  }
  if (answer->status == kConflict) return absl::AbortedError(text);
  return answer->status == kNotFound ? absl::NotFoundError(text) : absl::UnavailableError(text);
}

absl::StatusOr<Secret> Api::Read(const std::string& name) {
  Secret secret = {name, "", {}};
  const absl::StatusOr<std::string> text = Call("GET", "secrets/" + name);
  if (absl::IsNotFound(text.status())) return secret;
  if (!text.ok()) return text.status();
  secret.version = TextOf(FieldOf(*text, "/metadata/resourceVersion"));
  const Json data = FieldOf(*text, "/data");
  for (const auto& entry : data.items()) {
    absl::Base64Unescape(TextOf(entry.value()), &secret.data[entry.key()]);
  }
  return secret;
}

absl::Status Api::Write(Secret& secret, std::map<std::string, std::string> data) {
  if (data == secret.data) return absl::OkStatus();
  SP_ASSIGN_OR_RETURN(const std::string owner, Call("GET", deployment_));
  Json object = {{"apiVersion", "v1"}, {"kind", "Secret"}};
  object["metadata"] = {{"name", secret.name}, {"resourceVersion", secret.version}};
  object["metadata"]["ownerReferences"].push_back({{"apiVersion", "apps/v1"},
                                                   {"kind", "Deployment"},
                                                   {"name", FieldOf(owner, "/metadata/name")},
                                                   {"uid", FieldOf(owner, "/metadata/uid")}});
  for (const auto& [key, value] : data) object["data"][key] = absl::Base64Escape(value);
  const bool is_new = secret.version.empty();
  SP_ASSIGN_OR_RETURN(const std::string written,
                      Call(is_new ? "POST" : "PUT", is_new ? "secrets" : "secrets/" + secret.name,
                           json::JsonText(object)));
  secret.version = TextOf(FieldOf(written, "/metadata/resourceVersion"));
  secret.data = std::move(data);
  return absl::OkStatus();
}

absl::Status Api::Label(const std::string& pod, const std::map<std::string, bool>& labels) {
  Json patch;
  for (const auto& [key, is_set] : labels)
    patch["metadata"]["labels"][key] = is_set ? "true" : "false";
  return Call("PATCH", "pods/" + pod, json::JsonText(patch)).status();
}

bool Api::IsUninstalled() {
  const absl::StatusOr<std::string> text = Call("GET", deployment_);
  // Helm deletes the service account and its role too.
  if (!text.ok()) return !absl::IsUnavailable(text.status());
  return FieldOf(*text, "/spec/replicas") == 0 ||
         !FieldOf(*text, "/metadata/deletionTimestamp").is_null();
}

}  // namespace storpool::kubernetes
