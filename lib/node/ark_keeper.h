// Puts the pieces of the ark together, and has two disks of the node keep it (design 6.13).
//
// Always holds: a note is replaced by a whole one, and only on a disk that it is small for.
#pragma once

#include <string>

#include "storpool/v1/control.pb.h"

namespace storpool::node {

class ChainTable;

class ArkKeeper {
 public:
  explicit ArkKeeper(const ChainTable& chains) : chains_(chains) {}

  void OnPiece(const ArkPiece& piece);

 private:
  void Keep(const std::string& note, const std::string& bytes);

  const ChainTable& chains_;
  std::string partial_;
};

}  // namespace storpool::node
