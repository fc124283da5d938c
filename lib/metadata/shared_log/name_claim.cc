#include "lib/metadata/shared_log/name_claim.h"

#include "absl/strings/str_cat.h"
#include "lib/metadata/shared_log/roster.h"
#include "storpool/v1/metadata_log.pb.h"

namespace storpool::shared_log {
namespace {

// Two could come from a stale read, or from a late write of a daemon that has ended.
constexpr size_t kPresencesOfARunningDaemon = 3;

}  // namespace

env::SharedStore::Transaction NameClaim::Query() const {
  env::SharedStore::Transaction query;
  for (const auto& key : {keys_.Daemon(name_), keys_.Presence(name_), keys_.Duplicate(name_)}) {
    query.then.push_back(env::SharedStore::Operation::Read(key));
  }
  return query;
}

absl::StatusOr<bool> NameClaim::IsGranted(const env::SharedStore::Result& answer) {
  const auto value = [&answer](size_t i) {
    return answer.found.at(i).empty() ? std::string() : answer.found[i].front().value;
  };
  metadata::LogDaemon owner;
  if (!owner.ParseFromString(value(0)) || owner.address().empty() || owner.address() == address_) {
    return true;
  }
  quiet_ = presences_.insert(value(1)).second ? Duration() : quiet_ + kAskEvery;
  metadata::LogPresence report;
  const bool was_reported = report.ParseFromString(value(2)) && report.origin() == address_;
  if (!was_reported && presences_.size() < kPresencesOfARunningDaemon) {
    return quiet_ >= Roster::kQuietMax;
  }
  return absl::FailedPreconditionError(absl::StrCat(
      "this directory is a copy of the metadata daemon at ", owner.address(),
      "; to run a daemon here, join with a new directory ('storpoolctl metadata add')"));
}

env::SharedStore::Transaction NameClaim::Report(uint64_t nonce) const {
  metadata::LogPresence report;
  report.set_origin(address_);
  report.set_renewals(nonce);
  return {{env::SharedStore::Comparison::There(keys_.Daemon(name_))},
          {env::SharedStore::Operation::Put(keys_.Duplicate(name_), report.SerializeAsString())},
          {}};
}

absl::Status WhyUnknown(const std::vector<env::SharedStore::KeyValue>& tail, uint64_t applied) {
  if (tail.empty()) {
    return absl::DataLossError(
        "the store has no metadata log of this cluster: it was emptied, or is the wrong store. "
        "Keep this directory: 'storpoolctl metadata restore FOLDER NEWFOLDER' recovers metadata "
        "from it");
  }
  if (metadata::LogTail end; end.ParseFromString(tail.front().value) && end.index() < applied) {
    return absl::NotFoundError(
        "metadata was restored without this daemon, whose directory is of the former metadata: "
        "stop it and move the directory aside; 'explain' shows how to add a daemon");
  }
  return absl::FailedPreconditionError(
      "this metadata daemon was removed ('metadata remove'), or metadata was restored without it: "
      "to add it again, move its directory aside and run 'metadata add'; if its host was removed, "
      "run 'cluster leave' there instead");
}

}  // namespace storpool::shared_log
