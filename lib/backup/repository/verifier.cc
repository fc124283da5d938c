#include "lib/backup/repository/verifier.h"

#include "absl/strings/str_cat.h"
#include "lib/backup/repository/pack.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::backup {

absl::Status Verifier::Begin() {
  SP_ASSIGN_OR_RETURN(Series series, repository_.ReadSeries(name_));
  if (!read_data_ && series.index.damaged().empty()) return absl::OkStatus();
  SP_ASSIGN_OR_RETURN(const Audit audit, Audit::Run(repository_, series));
  for (const auto& run : series.index.damaged()) healed_.insert({run.number(), run.span()});
  // A missing pack gets no mark, so that any listing sees when it returns.
  for (const auto& [run, packs] : audit.needed()) {
    const bool is_complete = audit.survey().FirstMissing(run) >= packs;
    if (is_complete && (read_data_ || healed_.contains(run))) unread_[run] = packs;
  }
  std::erase_if(healed_, [this](const RunKey& run) { return !unread_.contains(run); });
  return absl::OkStatus();
}

absl::StatusOr<uint64_t> Verifier::Step() {
  if (!series_.error.empty()) {
    problems_.push_back(absl::StrCat("the series ", name_, " cannot be read: ", series_.error));
    done_ = true;
    return 0;
  }
  if (!std::exchange(begun_, true)) SP_RETURN_IF_ERROR(Begin());
  if (unread_.empty()) {
    SP_RETURN_IF_ERROR(Conclude());
    return 0;
  }
  auto& [run, packs] = *unread_.begin();
  const std::string name = PackName(name_, run, packs - 1);
  uint64_t stored_bytes = 0;
  const absl::StatusOr<std::string> pack = repository_.Read(name, &stored_bytes);
  const absl::Status status = pack.ok() ? ParsePack(name, *pack).status() : pack.status();
  if (IsDamage(status)) {
    damaged_.insert(run);
  } else if (!status.ok()) {
    return status;
  }
  if (--packs == 0 || !status.ok()) unread_.erase(unread_.begin());
  return stored_bytes;
}

void Verifier::Mark(Index& index) const {
  std::set<RunKey> marks = damaged_;
  for (const auto& run : index.damaged()) {
    if (!healed_.contains({run.number(), run.span()})) marks.insert({run.number(), run.span()});
  }
  index.clear_damaged();
  for (const RunKey& run : marks) MarkDamaged(run, index);
}

absl::Status Verifier::Conclude() {
  SP_ASSIGN_OR_RETURN(series_, repository_.ReadSeries(name_));
  const std::string before = series_.index.SerializeAsString();
  Mark(series_.index);
  SP_ASSIGN_OR_RETURN(const Audit audit, Audit::Run(repository_, series_));
  problems_ = audit.problems();
  if (series_.rebuilt) {
    problems_.push_back(absl::StrCat("the index in ", kIndexes, name_,
                                     " is missing or damaged; its manifests were used instead"));
  }
  if (!problems_.empty()) {
    SP_ASSIGN_OR_RETURN(const Series now, repository_.ReadSeries(name_));
    if (now.number != series_.number) return absl::OkStatus();  // The next step looks again.
  }
  marks_changed_ = series_.rebuilt || series_.index.SerializeAsString() != before;
  done_ = true;
  return absl::OkStatus();
}

}  // namespace storpool::backup
