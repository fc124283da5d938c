// Fields of admin requests that metadata of an older release would ignore without a word.
//
// Invariant: a field that is added to an existing change, and alters its effect, has a row here.
#pragma once

#include <google/protobuf/message.h>

#include <cstdint>
#include <string_view>

namespace storpool::rpc {

struct NeededLevel {
  uint32_t level = 0;            // that metadata must know; 0: any release will do
  std::string_view option = {};  // that needs it, as users write it
};

NeededLevel LevelNeededBy(const google::protobuf::Message& request);

}  // namespace storpool::rpc
