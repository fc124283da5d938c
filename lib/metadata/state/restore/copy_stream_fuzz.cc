// Any bytes as the stream of a metadata copy: what passes the check can be loaded, wherever the
// stream was cut into pieces.
#include <cstdint>
#include <string_view>

#include "lib/base/check.h"
#include "lib/env/memory/memory_key_value.h"
#include "lib/metadata/state/restore/copy_stream.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace metadata = storpool::metadata;
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  metadata::CopyDecoder whole, cut;
  if (!whole.Add(bytes).ok()) return 0;
  SP_CHECK(cut.Add(bytes.substr(0, size / 3)).ok() && cut.Add(bytes.substr(size / 3)).ok());
  const auto state = whole.Finish({{}}, "secret"), same = cut.Finish({{}}, "secret");
  SP_CHECK(state.ok() == same.ok());
  if (!state.ok() || !metadata::CheckCopiedState(*state, "0123456789abcdef").ok()) return 0;
  SP_CHECK(state->values == same->values);
  storpool::env::MemoryKeyValueStore store;
  metadata::Records records;
  SP_CHECK(metadata::LoadCopiedState(*state, store, records).ok());
  return 0;
}
