#include "lib/rpc/api_error.h"

#include <google/protobuf/any.pb.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <google/protobuf/unknown_field_set.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>

namespace storpool::rpc {
namespace {

// It travels three times, each encoded, and gRPC refuses headers of more than 8 KiB.
constexpr size_t kDescrBytesMax = 1400;
// What the error may take of that; the other headers get the rest.
constexpr size_t kHeaderBytesMax = 7000;
constexpr char kCut[] = "...";

void Cut(std::string& descr) {
  if (descr.size() <= kDescrBytesMax) return;
  size_t end = kDescrBytesMax - sizeof(kCut);
  while (end > 0 && (static_cast<uint8_t>(descr[end]) & 0xc0) == 0x80) --end;  // whole letters
  // A line may be a command, and part of a command may do something else.
  if (const size_t line = descr.rfind('\n', end - 1); line != std::string::npos) end = line + 1;
  descr.resize(end);
  descr += kCut;
}

// google.rpc.Status: int32 code = 1, string message = 2, repeated google.protobuf.Any details = 3.
// Written by hand, since a second message of that name would end a program that has Google's.
std::string RichStatus(grpc::StatusCode code, const ApiError& error) {
  enum WireType : uint32_t { kVarint = 0, kBytes = 2 };
  google::protobuf::Any detail;
  detail.PackFrom(error);
  std::string bytes;
  google::protobuf::io::StringOutputStream stream(&bytes);
  google::protobuf::io::CodedOutputStream out(&stream);
  const auto write = [&out](uint32_t field, const std::string& value) {
    out.WriteTag(field << 3 | kBytes);
    out.WriteVarint32(static_cast<uint32_t>(value.size()));
    out.WriteString(value);
  };
  out.WriteTag(1 << 3 | kVarint);
  out.WriteVarint32(static_cast<uint32_t>(code));
  write(2, error.descr());
  write(3, detail.SerializeAsString());
  out.Trim();
  return bytes;
}

// Of two messages one behind the other a reader takes the fields whose types it knows: those of
// numbers 1 and 3 differ between the two, and number 2 is the sentence in both, so it is said once.
grpc::Status Encode(grpc::StatusCode code, ApiError error, bool repeats_remedies) {
  const std::string descr = error.descr();
  std::string details = RichStatus(code, error);
  error.clear_descr();
  if (!repeats_remedies) error.clear_remedies();
  error.AppendToString(&details);
  return {code, descr, std::move(details)};
}

// gRPC sends the details in base64, and some bytes of the sentence as "%XX".
bool Fits(const grpc::Status& status) {
  const std::string descr = status.error_message();
  const size_t escaped =
      std::ranges::count_if(descr, [](char c) { return c < ' ' || c > '~' || c == '%'; });
  return descr.size() + 2 * escaped + status.error_details().size() * 4 / 3 <= kHeaderBytesMax;
}

// The ApiError inside the google.rpc.Status, which is the complete one.
bool Unpack(const std::string& details, ApiError& error) {
  google::protobuf::UnknownFieldSet fields;
  fields.ParseFromString(details);
  for (int i = 0; i < fields.field_count(); ++i) {
    const google::protobuf::UnknownField& field = fields.field(i);
    if (field.number() != 3 ||
        field.type() != google::protobuf::UnknownField::TYPE_LENGTH_DELIMITED)
      continue;
    google::protobuf::Any detail;
    return detail.ParseFromString(field.length_delimited()) && detail.UnpackTo(&error);
  }
  return error.ParseFromString(details);  // from the first release
}

}  // namespace

grpc::Status StatusOf(grpc::StatusCode code, ApiError error) {
  Cut(*error.mutable_descr());
  for (const bool repeats_remedies : {true, false}) {
    if (grpc::Status all = Encode(code, error, repeats_remedies); Fits(all)) return all;
  }
  for (Finding::Remedy& remedy : *error.mutable_remedies()) {  // The sentence has these words.
    remedy.clear_text();
    remedy.clear_pattern();
  }
  while (!error.remedies().empty() && !Fits(Encode(code, error, false)))
    error.mutable_remedies()->RemoveLast();
  if (!Fits(Encode(code, error, false))) error.clear_objects();
  return Encode(code, error, false);
}

ApiError ErrorOf(const grpc::Status& status) {
  ApiError error;
  if (Unpack(status.error_details(), error) && !error.name().empty()) return error;
  error.Clear();
  error.set_name("internalError");
  error.set_descr(status.error_message());
  error.set_transient(status.error_code() == grpc::StatusCode::UNAVAILABLE);
  return error;
}

}  // namespace storpool::rpc
