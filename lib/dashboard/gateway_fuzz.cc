// Any method and body, as somebody with a token may send them. The first line is the method.
#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>

#include "lib/dashboard/gateway.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  const size_t line = text.find('\n');
  const auto call = storpool::dashboard::ReadGatewayCall(text.substr(0, line),
                                                         std::string(text.substr(line + 1)));
  const bool is_refused = absl::IsInvalidArgument(call.status()) || absl::IsNotFound(call.status());
  if (call.ok() ? call->run == nullptr : !is_refused) std::abort();
  return 0;
}
