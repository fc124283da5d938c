// Fills any request by reflection: values follow from the types and names of its fields, and from
// the objects in the state. New names come from small sets, so that they are used again and again.
//
// It knows no method. It sets a field about as often as accepted requests have had it, which finds
// the required fields.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "lib/base/random.h"
#include "lib/metadata/state/state.h"

namespace storpool::api {

// The full names of its fields, and of the fields of those.
std::set<std::string> FieldsBelow(const google::protobuf::Descriptor& message);

class RequestDrawer {
 public:
  explicit RequestDrawer(Random random) : random_(random) {}

  // Mostly chooses a field that was rarely accepted, which Fill then sets until the next call.
  void Focus(const google::protobuf::Descriptor& request);
  void Fill(const metadata::State& state, int64_t now_seconds, google::protobuf::Message& request);
  void CountSuccess(const google::protobuf::Message& request);
  // How many accepted requests had the field or message with this full name.
  uint64_t SuccessesOf(const std::string& name) const;

 private:
  using Field = google::protobuf::FieldDescriptor;

  bool IsDrawn(const Field& field);
  std::string DrawValue(const metadata::State& state, int64_t now_seconds, const Field& field);

  Random random_;
  std::set<const Field*> focus_;  // that field, and those above it
  std::map<std::string, uint64_t> successes_;
};

}  // namespace storpool::api
