// Any text gives a list of addresses that reads back unchanged.
#include <cstddef>
#include <cstdint>

#include "absl/strings/str_join.h"
#include "lib/base/check.h"
#include "lib/server/config/address_book.h"
#include "lib/server/config/history_file.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using storpool::server::ParseAddressList;
  const auto addresses = ParseAddressList({reinterpret_cast<const char*>(data), size});
  SP_CHECK(ParseAddressList(absl::StrJoin(addresses, "\n")) == addresses);
  storpool::server::ParseHistoryNote({reinterpret_cast<const char*>(data), size});
  return 0;
}
