// The counterpart of SP_RETURN_IF_ERROR for an absl::StatusOr:
//
//   SP_ASSIGN_OR_RETURN(const Manifest manifest, repository.ReadManifest(info));
//
// It expands to several statements, so it needs braces after `if` and `for`.
#pragma once

#include <utility>

#define SP_JOIN_TOKENS(a, b) a##b
#define SP_JOIN_EXPANDED(a, b) SP_JOIN_TOKENS(a, b)

// NOLINTBEGIN(bugprone-macro-parentheses): `target` may be a declaration.
#define SP_ASSIGN_OR_RETURN_AS(result, target, expression) \
  auto result = (expression);                              \
  if (!result.ok()) return result.status();                \
  target = *std::move(result)
// NOLINTEND(bugprone-macro-parentheses)

#define SP_ASSIGN_OR_RETURN(target, expression) \
  SP_ASSIGN_OR_RETURN_AS(SP_JOIN_EXPANDED(sp_result_, __LINE__), target, expression)
