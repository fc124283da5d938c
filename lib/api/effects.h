// The objects that users know, described from the records, and the effects between two such
// descriptions. Pure.
//
// Invariants: a description has only the fields that are listed in effects.cc, so no secret, time
// or placement gets in. A project gets only its own objects.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "lib/metadata/state/core/records.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::api {

struct DescribedObject {
  // It has changed only if both differ, so that a reference outlasts the rename of its target.
  struct Value {
    std::string identity;
    std::string text;
  };
  std::string kind, id, name;
  bool has_made_up_id = false, has_made_up_name = false;  // Their values depend on other changes.
  std::map<std::string, Value> fields = {};
};
using DescribedObjects = std::map<std::string, DescribedObject>;  // by a key of their own

// At least those that `changes` can have affected; all if that is nullptr. Transient snapshots and
// attachments of iSCSI controllers are the cluster's own, and left out.
DescribedObjects DescribeObjects(const metadata::Records& r, const std::string& project,
                                 const std::vector<metadata::FormerState>* changes);
// The records do not show that a volume loses its data. Call it after the command.
void NoteReplacedData(const metadata::Records& r, const metadata::Command& command,
                      DescribedObjects& after);

std::vector<Effect> EffectsBetween(const DescribedObjects& before, const DescribedObjects& after);
std::string DigestOfEffects(const std::vector<Effect>& effects);

}  // namespace storpool::api
