#include "lib/backup/repository/verifier.h"

#include "absl/strings/str_cat.h"
#include "lib/backup/repository/pack.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::backup {

absl::StatusOr<uint64_t> Verifier::Step() {
  if (read_data_ && !begun_) {
    SP_ASSIGN_OR_RETURN(Series series, repository_.ReadSeries(name_));
    SP_ASSIGN_OR_RETURN(const Audit audit, Audit::Run(repository_, series));
    unread_ = audit.needed();
    begun_ = true;
  }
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
  if (!read_data_) return;
  index.clear_damaged();
  for (const RunKey& key : damaged_) {
    Index::DamagedRun& run = *index.add_damaged();
    run.set_number(key.number);
    run.set_span(key.span);
  }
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
