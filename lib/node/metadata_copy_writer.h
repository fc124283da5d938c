// Assembles the pieces of the metadata copy and stores it on two disks of the node (design 6.13).
//
// Invariant: a note is replaced only by a complete one, and only if it is small relative to the
// disk.
#pragma once

#include <string>

#include "storpool/v1/control.pb.h"

namespace storpool::node {

class ChainTable;

class MetadataCopyWriter {
 public:
  explicit MetadataCopyWriter(const ChainTable& chains) : chains_(chains) {}

  void OnPiece(const ArkPiece& piece);

 private:
  void Keep(const std::string& note, const std::string& bytes);

  const ChainTable& chains_;
  std::string partial_;
};

}  // namespace storpool::node
