// Whether a server is who its client wants, and if not, why: in words for people.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace storpool::env {

// `shown`, the server's certificate with those between it and the authority behind it, and
// `authorities` are in PEM form. Errors go on where "the server" has begun a sentence.
// kUnauthenticated: no such authority has signed it for a server; kNotFound: not for `host`;
// kOutOfRange: all is right but its dates.
absl::Status CheckCertificate(std::string_view shown, std::string_view authorities,
                              const std::string& host, int64_t now_seconds);

// The text of a file of certificates. Errors name the file.
absl::StatusOr<std::string> LoadAuthorities(const std::string& path);

}  // namespace storpool::env
