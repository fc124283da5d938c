// Removes credentials from text that leaves a host, such as log lines and settings.
//
// The product writes no secret into such text. This covers what people put there: a token pasted in
// the wrong place, or a password in a URL.
#pragma once

#include <string>
#include <string_view>

namespace storpool {

// Replaces these by "[hidden]": tokens, PEM blocks, the user and password of a URL, runs of 48 or
// more hexadecimal digits, and the request in an audit entry, which may have key-value data.
std::string WithoutSecrets(std::string_view text);

}  // namespace storpool
