#include "lib/http/json_api.h"

#include <string_view>
#include <utility>
#include <variant>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "lib/api/keys.h"
#include "lib/http/read_call.h"
#include "lib/json/changes.h"
#include "storpool/v1/metadata.pb.h"

namespace storpool::http {
namespace {

constexpr std::string_view kScheme = "Storpool v1:";
constexpr size_t kUserAgentBytesMax = 160;

// What one cluster has answered, as AllClusters/ shows it.
Json OneOfClusters(const std::string& cluster, uint64_t generation, Json data) {
  Json one = {{"name", cluster}, {"id", cluster}};
  one["response"] = json::Envelope(generation, std::move(data));
  Json json = Json::object();
  json["clusters"] = Json::array({std::move(one)});
  return json;
}

}  // namespace

JsonApi::JsonApi(env::Reactor& reactor, api::Commands& commands, Identity identity)
    : reactor_(reactor), commands_(commands), identity_(std::move(identity)) {}

// Who has no token is wrong here also while the cluster is not locked.
std::shared_ptr<const metadata::Visitor> JsonApi::Identify(const Head& head) const {
  auto visitor = std::make_shared<metadata::Visitor>();
  visitor->set_from(head.from);
  visitor->set_says(absl::CHexEscape(head.user_agent.substr(0, kUserAgentBytesMax)));
  visitor->set_key(metadata::Visitor::WRONG);
  if (!head.authorization.starts_with(kScheme)) return visitor;
  const std::string token = head.authorization.substr(kScheme.size());
  if (identity_.is_sealed(token)) {
    visitor->set_key(metadata::Visitor::TOKEN);
    visitor->set_token_digest(api::DigestOfToken(token));
  } else if (api::IsSameKey(token, identity_.token)) {
    visitor->set_key(metadata::Visitor::TOKEN_FILE);
  }
  return visitor;
}

std::optional<Response> JsonApi::Admit(const Head& head) const {
  if (head.method == Method::kOther) {
    return ErrorResponse(405, "invalidParam", "the API has GET and POST only", false);
  }
  if (Identify(head)->key() != metadata::Visitor::WRONG) return std::nullopt;
  return ErrorResponse(
      401, "unauthorized",
      absl::StrCat("the header 'Authorization: ", std::string(kScheme),
                   "TOKEN' is missing, or its token is not valid for this cluster (SP_AUTH_TOKEN)"),
      false);
}

Response JsonApi::Rendered(Render render, uint64_t generation, bool all_clusters) const {
  Json data = render();
  if (all_clusters) data = OneOfClusters(identity_.cluster, generation, std::move(data));
  return {200, json::JsonText(json::Envelope(generation, std::move(data)))};
}

void JsonApi::Handle(Request request, Reply reply) const {
  std::variant<ReadyCall, Response> read = ReadCall(identity_.cluster, request);
  if (auto* refusal = std::get_if<Response>(&read)) {
    return reply([response = std::move(*refusal)]() mutable { return std::move(response); });
  }
  ReadyCall& call = std::get<ReadyCall>(read);
  auto answer = [this, all = call.all_clusters,
                 reply = std::move(reply)](absl::StatusOr<Render> render) mutable {
    reply([this, all, generation = commands_.generation(), render = std::move(render)]() mutable {
      if (!render.ok()) return ErrorOf(render.status(), generation);
      return Rendered(*std::move(render), generation, all);
    });
  };
  Finish finish(std::move(answer), metadata::Caller(request.caller).As(Identify(request.head)));
  reactor_.Post([this, run = std::move(call.run), finish = std::move(finish)]() mutable {
    run(commands_, std::move(finish));
  });
}

}  // namespace storpool::http
