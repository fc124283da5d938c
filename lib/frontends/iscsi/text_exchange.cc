#include "lib/frontends/iscsi/text_exchange.h"

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "lib/frontends/iscsi/keys.h"

namespace storpool::iscsi {

void TextExchange::AddTargets(const std::string& wanted) {
  for (const auto& [target, portals] : targets_()) {
    if (!wanted.empty() && wanted != "All" && !absl::EqualsIgnoreCase(wanted, target)) continue;
    AddKey(answer_, "TargetName", target);
    for (const Portal& portal : portals) {
      AddKey(answer_, "TargetAddress", absl::StrCat(portal.address, ",", portal.group));
    }
  }
}

absl::Status TextExchange::OnRequest(const Header& request, std::string_view text,
                                     uint32_t segment_bytes) {
  if (request.Get(Word::kTransferTag) == kNoTag) request_.clear();
  if (request.Get(Word::kTransferTag) == kNoTag || !text.empty()) answer_.clear();
  if (request_.size() + text.size() > kTextBytesMax)
    return absl::InvalidArgumentError("a text request is too long");
  request_ += text;
  if (!request.Has(kContinue)) {
    const absl::StatusOr<Keys> keys = ParseKeys(std::exchange(request_, {}));
    if (!keys.ok()) return keys.status();
    for (const auto& [key, value] : *keys) {
      key == "SendTargets" ? AddTargets(value) : AddKey(answer_, key, "Reject");
    }
  }
  const bool has_more = answer_.size() > segment_bytes;
  const bool ends = !has_more && request.Has(kFinal);
  Header header = Header::Of(Opcode::kTextResponse,
                             has_more ? kContinue
                             : ends   ? kFinal
                                      : 0,
                             request.task_tag());
  sender_.Send(header.Set(Word::kTransferTag, ends ? kNoTag : 1),
               std::string_view(answer_).substr(0, segment_bytes));
  answer_.erase(0, segment_bytes);
  return absl::OkStatus();
}

}  // namespace storpool::iscsi
