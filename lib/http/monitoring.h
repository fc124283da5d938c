// What the listeners for monitoring share: the token of a request, and their plain answers.
//
// Always holds: a token is taken as Prometheus sends it (Bearer) and as a browser does (Basic, with
// any user), never from the path, which gets into logs.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "lib/http/message.h"

namespace storpool::http {

// Empty: it has none.
std::string TokenOf(const Head& head);
// Without the query.
std::string_view PathOf(const Head& head);

Response PlainResponse(unsigned status, std::string text);
Response MetricsResponse(std::string text);
// Makes a browser ask for the token.
Response AskForToken();

}  // namespace storpool::http
