#include "lib/frontends/nbd/negotiation.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"

namespace storpool::nbd {
namespace {

// A client that lists exports asks of each what it is, with some options.
constexpr uint32_t kOptionsPerExport = 8;
constexpr std::string_view kBitmapPrefix = "qemu:dirty-bitmap:";
constexpr size_t kBitmapsMax = 16;

OptionReply ReplyFor(const absl::Status& status) {
  switch (status.code()) {
    case absl::StatusCode::kPermissionDenied:
    case absl::StatusCode::kUnauthenticated:
      return OptionReply::kErrPolicy;
    case absl::StatusCode::kUnavailable:
      return OptionReply::kErrShutdown;
    default:
      return OptionReply::kErrUnknown;
  }
}

std::string RefusalOfOption(Option option, const absl::Status& status) {
  return EncodeOptionReply(option, ReplyFor(status),
                           {status.message().data(), status.message().size()});
}

// A query names a context, or, when listing, all contexts of a name space: "base:".
bool AsksForAllocation(Option option, const MetaContextOption& request) {
  if (option == Option::kListMetaContext && request.queries.empty()) return true;
  for (const std::string& query : request.queries) {
    if (query == kAllocationContext) return true;
    if (option == Option::kListMetaContext && query == "base:") return true;
  }
  return false;
}

}  // namespace

uint16_t TransmissionFlags(const block::BlockDeviceInfo& info, bool structured_replies) {
  // A completed change is durable and seen by every reader of the volume, so a flush on any
  // connection covers all of them.
  uint16_t flags = kHasFlags | kSendFlush | kCanMultiConn | kSendCache;
  if (structured_replies) flags |= kSendDf;
  if (info.read_only) return flags | kReadOnly;
  return flags | kSendFua | kSendTrim | kSendWriteZeroes | kSendFastZero;
}

Negotiation::Next Negotiation::Drop(std::string reason) {
  drop_reason_ = std::move(reason);
  return Next::kDrop;
}

Negotiation::Next Negotiation::OnClientFlags(uint32_t flags) {
  if ((flags & ~uint32_t{kFlagFixedNewstyle | kFlagNoZeroes}) != 0) {
    return Drop(absl::StrCat("unknown client flags ", flags));
  }
  fixed_newstyle_ = (flags & kFlagFixedNewstyle) != 0;
  no_zeroes_ = (flags & kFlagNoZeroes) != 0;
  return Next::kOption;
}

Negotiation::Next Negotiation::OnOption(Option option, std::span<const uint8_t> data, bool too_big,
                                        std::string* out) {
  if (++options_ > options_max_) {
    return Drop(absl::StrCat("more than ", options_max_, " options"));
  }
  const bool unsecured = needs_tls_ && !secured_;
  if (option == Option::kExportName && unsecured) return Drop("it wants an export without TLS");
  if (option == Option::kExportName) {
    return too_big ? Drop("an export name of more than 16 KiB") : ExportName(data, out);
  }
  if (!fixed_newstyle_) return Drop("an option from a client without fixed newstyle");
  if (too_big) {
    *out += EncodeOptionReply(option, OptionReply::kErrTooBig, "more than 16 KiB of option data");
    return Next::kOption;
  }
  if (unsecured && option != Option::kAbort) return Unsecured(option, out);
  switch (option) {
    case Option::kAbort:
      *out += EncodeOptionReply(option, OptionReply::kAck);
      return Next::kFinish;
    case Option::kList:
      return List(data, out);
    case Option::kInfo:
    case Option::kGo:
      return InfoOrGo(option, data, out);
    case Option::kStructuredReply:
      return StructuredReply(data, out);
    case Option::kExtendedHeaders:
      return ExtendedHeaders(data, out);
    case Option::kListMetaContext:
    case Option::kSetMetaContext:
      return MetaContext(option, data, out);
    case Option::kStartTls:
      *out += secured_
                  ? EncodeOptionReply(option, OptionReply::kErrInvalid, "TLS is already active")
                  : EncodeOptionReply(option, OptionReply::kErrPolicy,
                                      "this server has no TLS; connect without it");
      return Next::kOption;
    default:
      *out += EncodeOptionReply(option, OptionReply::kErrUnsupported);
      return Next::kOption;
  }
}

std::optional<std::string> Negotiation::ExportOf(Option option,
                                                 std::span<const uint8_t> data) const {
  if (needs_tls_ && !secured_) return std::nullopt;
  if (option == Option::kList) return "";
  if (option == Option::kExportName) return std::string(data.begin(), data.end());
  if (option == Option::kInfo || option == Option::kGo) {
    if (const auto request = DecodeInfoOption(data)) return request->export_name;
  } else if (option == Option::kListMetaContext || option == Option::kSetMetaContext) {
    if (const auto request = DecodeMetaContextOption(data)) return request->export_name;
  }
  return std::nullopt;
}

Negotiation::Next Negotiation::Unsecured(Option option, std::string* out) {
  if (option == Option::kStartTls) {
    *out += EncodeOptionReply(option, OptionReply::kAck);
    return Next::kStartTls;
  }
  *out += EncodeOptionReply(option, OptionReply::kErrTlsRequired,
                            "this server requires TLS: connect with nbds://");
  return Next::kOption;
}

void Negotiation::OnTls() {
  secured_ = true;
  structured_replies_ = false;
  extended_headers_ = false;
  allocation_chosen_ = false;
  bitmaps_chosen_.clear();
}

void Negotiation::Agree(const std::string& name, block::BlockDevice* device) {
  agreement_.export_name = name;
  agreement_.device = device;
  agreement_.structured_replies = structured_replies_;
  agreement_.extended_headers = extended_headers_;
  agreement_.allocation_context = allocation_chosen_ && contexts_export_ == name;
  if (contexts_export_ != name) return;
  for (const std::string& since : bitmaps_chosen_) {
    // The name may have passed to another export since.
    if (auto bitmap = exports_->ChangesSince(name, since)) agreement_.bitmaps.push_back(bitmap);
  }
}

Negotiation::Next Negotiation::ExportName(std::span<const uint8_t> data, std::string* out) {
  if (extended_headers_) return Drop("an old way to open an export, with extended headers");
  const std::string name(data.begin(), data.end());
  absl::StatusOr<block::BlockDevice*> device = exports_->Find(name);
  // This option has no way to say no.
  if (!device.ok()) return Drop(absl::StrCat("export \"", name, "\": ", device.status().message()));
  const block::BlockDeviceInfo info = (*device)->info();
  *out += EncodeExportNameAnswer(info.size_bytes, TransmissionFlags(info, structured_replies_),
                                 no_zeroes_);
  Agree(name, *device);
  return Next::kTransmit;
}

Negotiation::Next Negotiation::InfoOrGo(Option option, std::span<const uint8_t> data,
                                        std::string* out) {
  const std::optional<InfoOption> request = DecodeInfoOption(data);
  if (!request.has_value()) {
    *out += EncodeOptionReply(option, OptionReply::kErrInvalid, "malformed option data");
    return Next::kOption;
  }
  absl::StatusOr<block::BlockDevice*> device = exports_->Find(request->export_name);
  if (!device.ok()) {
    *out += RefusalOfOption(option, device.status());
    return Next::kOption;
  }
  const block::BlockDeviceInfo info = (*device)->info();
  const uint16_t flags = TransmissionFlags(info, structured_replies_);
  *out += EncodeOptionReply(option, OptionReply::kInfo, EncodeInfoExport(info.size_bytes, flags));
  *out += EncodeOptionReply(option, OptionReply::kInfo,
                            EncodeInfoBlockSize(kSectorBytes, kBlockBytes, kNbdRequestBytesMax));
  *out += EncodeOptionReply(option, OptionReply::kAck);
  if (option == Option::kInfo) return Next::kOption;
  Agree(request->export_name, *device);
  return Next::kTransmit;
}

Negotiation::Next Negotiation::List(std::span<const uint8_t> data, std::string* out) {
  if (!data.empty()) {
    *out += EncodeOptionReply(Option::kList, OptionReply::kErrInvalid, "list takes no data");
    return Next::kOption;
  }
  const std::vector<std::string> names = exports_->List();
  options_max_ = std::max(options_max_,
                          kNbdOptionsMax + kOptionsPerExport * static_cast<uint32_t>(names.size()));
  for (const std::string& name : names) {
    *out += EncodeOptionReply(Option::kList, OptionReply::kServer, EncodeServer(name));
  }
  *out += EncodeOptionReply(Option::kList, OptionReply::kAck);
  return Next::kOption;
}

Negotiation::Next Negotiation::StructuredReply(std::span<const uint8_t> data, std::string* out) {
  if (extended_headers_) {
    *out += EncodeOptionReply(Option::kStructuredReply, OptionReply::kErrExtendedHeaders,
                              "extended headers have taken their place");
    return Next::kOption;
  }
  const bool empty = data.empty();
  if (empty) structured_replies_ = true;
  *out += EncodeOptionReply(Option::kStructuredReply,
                            empty ? OptionReply::kAck : OptionReply::kErrInvalid);
  return Next::kOption;
}

Negotiation::Next Negotiation::ExtendedHeaders(std::span<const uint8_t> data, std::string* out) {
  const bool empty = data.empty();
  if (empty) structured_replies_ = extended_headers_ = true;
  *out += EncodeOptionReply(Option::kExtendedHeaders,
                            empty ? OptionReply::kAck : OptionReply::kErrInvalid);
  return Next::kOption;
}

Negotiation::Next Negotiation::MetaContext(Option option, std::span<const uint8_t> data,
                                           std::string* out) {
  const bool set = option == Option::kSetMetaContext;
  if (set) {  // Whatever comes of it, the former choice is over.
    allocation_chosen_ = false;
    bitmaps_chosen_.clear();
  }
  const std::optional<MetaContextOption> request = DecodeMetaContextOption(data);
  if (!request.has_value() || !structured_replies_) {
    *out += EncodeOptionReply(
        option, OptionReply::kErrInvalid,
        request.has_value() ? "ask for structured replies first" : "malformed option data");
    return Next::kOption;
  }
  absl::StatusOr<block::BlockDevice*> device = exports_->Find(request->export_name);
  if (!device.ok()) {
    *out += RefusalOfOption(option, device.status());
    return Next::kOption;
  }
  if (AsksForAllocation(option, *request)) {
    *out +=
        EncodeOptionReply(option, OptionReply::kMetaContext,
                          EncodeMetaContext(set ? kAllocationContextId : 0, kAllocationContext));
    if (set) allocation_chosen_ = true;
  }
  if (set) contexts_export_ = request->export_name;
  AnswerBitmaps(option, *request, out);
  *out += EncodeOptionReply(option, OptionReply::kAck);
  return Next::kOption;
}

// Only metadata knows the snapshots, so a wrong name fails with the first request for its status.
void Negotiation::AnswerBitmaps(Option option, const MetaContextOption& request, std::string* out) {
  const bool set = option == Option::kSetMetaContext;
  std::vector<std::string> chosen;
  for (const std::string& query : request.queries) {
    if (!query.starts_with(kBitmapPrefix) || query == kBitmapPrefix) continue;
    const std::string since = query.substr(kBitmapPrefix.size());
    if (chosen.size() == kBitmapsMax || std::ranges::count(chosen, since) > 0) continue;
    if (exports_->ChangesSince(request.export_name, since) == nullptr) continue;
    const auto id = static_cast<uint32_t>(kFirstBitmapContextId + chosen.size());
    *out += EncodeOptionReply(option, OptionReply::kMetaContext,
                              EncodeMetaContext(set ? id : 0, query));
    chosen.push_back(since);
  }
  if (set) bitmaps_chosen_ = std::move(chosen);
}

}  // namespace storpool::nbd
