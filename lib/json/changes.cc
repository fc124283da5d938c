#include "lib/json/changes.h"

#include <utility>

#include "lib/json/health.h"

namespace storpool::json {

Json Envelope(uint64_t generation, Json data) {
  return {{"generation", generation}, {"data", std::move(data)}};
}

Json JsonOf(const ApiError& error) {
  Json json = {{"name", error.name()}, {"descr", error.descr()}, {"transient", error.transient()}};
  if (!error.reason().empty()) json["reason"] = error.reason();
  for (const ErrorObject& object : error.objects())
    json["objects"].push_back({{"kind", object.kind()}, {"name", object.name()}});
  for (const Finding::Remedy& remedy : error.remedies()) json["remedies"].push_back(JsonOf(remedy));
  return {{"error", std::move(json)}};
}

Json JsonOfChange(uint64_t generation, const std::string& info) {
  Json json = {{"ok", true}, {"generation", generation}};
  if (!info.empty()) json["info"] = info;
  return json;
}

}  // namespace storpool::json
