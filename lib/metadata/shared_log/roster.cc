#include "lib/metadata/shared_log/roster.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "storpool/v1/metadata_log.pb.h"

namespace storpool::shared_log {

using Operation = env::SharedStore::Operation;

env::SharedStore::Transaction Roster::Renewal(uint64_t applied, const Condition& condition) {
  metadata::LogPresence presence;
  presence.set_applied(applied);
  presence.set_renewals(++renewals_);
  presence.set_member_error(condition.member_error);
  presence.set_file_system_bytes(condition.file_system_bytes);
  presence.set_free_bytes(condition.free_bytes);
  presence.set_host(condition.host);
  presence.set_process(condition.process);
  presence.set_security(condition.security);
  presence.set_diverged(condition.diverged);
  presence.mutable_unreached()->Add(condition.unreached.begin(), condition.unreached.end());
  env::SharedStore::Transaction renewal{
      {env::SharedStore::Comparison::There(keys_.Daemon(own_))},
      {Operation::Put(keys_.Presence(own_), presence.SerializeAsString())},
      {Operation::Read(keys_.Tail())}};
  AddReads(renewal);
  return renewal;
}

void Roster::AddReads(env::SharedStore::Transaction& transaction) const {
  transaction.then.push_back(Operation::ReadRange(keys_.Daemons(), keys_.DaemonsEnd()));
  transaction.then.push_back(Operation::ReadRange(keys_.Presences(), keys_.PresencesEnd()));
}

void Roster::OnRecords(Instant now, uint64_t last, const env::SharedStore::Result& result) {
  SP_CHECK(result.found.size() == 2);
  const Duration passed = std::min(now - std::exchange(read_at_, now), kRenewEvery);
  std::map<std::string, Seen> seen;
  for (const auto& [key, value] : result.found[0]) {
    metadata::LogDaemon record;
    if (!record.ParseFromString(value)) continue;
    const std::string name = key.substr(keys_.Daemons().size());
    const auto before = seen_.find(name);
    Seen& one = seen[name];
    if (before != seen_.end()) {
      one = std::move(before->second);
      one.quiet = one.quiet + passed;
    }
    one.address = record.address();
  }
  for (const auto& [key, value] : result.found[1]) {
    const auto one = seen.find(key.substr(keys_.Presences().size()));
    metadata::LogPresence presence;
    if (one == seen.end() || one->second.presence == value || !presence.ParseFromString(value)) {
      continue;
    }
    one->second.presence = value;
    one->second.applied = presence.applied();
    one->second.condition = {presence.member_error(), presence.file_system_bytes(),
                             presence.free_bytes(),   presence.host(),
                             presence.process(),      presence.security(),
                             presence.diverged()};
    one->second.condition.unreached.assign(presence.unreached().begin(),
                                           presence.unreached().end());
    one->second.quiet = Duration();
  }
  for (auto& [name, one] : seen) {
    const auto report =
        std::ranges::find(result.found[1], keys_.Duplicate(name), &env::SharedStore::KeyValue::key);
    if (report != result.found[1].end() && report->value != one.duplicate_report) {
      one.duplicate_report = report->value;
      // A report that was there at the first read may be of any age.
      if (seen_.contains(name)) one.duplicate_until = now + kDuplicateShownFor;
    }
    const bool renewed = one.quiet == Duration();
    if (renewed || !Runs(name, one)) one.commands_behind = last - std::min(last, one.applied);
  }
  seen_ = std::move(seen);
}

bool Roster::Runs(const std::string& name, const Seen& seen) const {
  return name == own_ || seen.quiet < kQuietMax;
}

std::vector<Roster::Daemon> Roster::daemons() const {
  std::vector<Daemon> result;
  for (const auto& [name, seen] : seen_) {
    const bool own = name == own_;
    result.push_back({name, seen.address, own, Runs(name, seen), own ? 0 : seen.commands_behind});
    result.back().condition = seen.condition;
    metadata::LogPresence report;
    if (read_at_ < seen.duplicate_until && report.ParseFromString(seen.duplicate_report)) {
      result.back().duplicate = report.origin();
    }
  }
  return result;
}

std::string Roster::HostOfLeader(const std::string& term_record) const {
  metadata::LogTerm term;
  const auto seen = term.ParseFromString(term_record) ? seen_.find(term.daemon()) : seen_.end();
  return seen == seen_.end() ? "" : seen->second.condition.host;
}

absl::StatusOr<std::string> Roster::Removable(const std::string& daemon, bool force) const {
  const std::pair<const std::string, Seen>* found = nullptr;
  for (const auto& one : seen_) {
    if (one.first != daemon && one.second.address != daemon) continue;
    // One whose folder was lost has joined again, at the same address and under another name.
    if (found == nullptr || !Runs(one.first, one.second)) found = &one;
  }
  if (found == nullptr) {
    return absl::NotFoundError(absl::StrCat("there is no metadata daemon ", daemon,
                                            ": 'metadata status' lists the daemons"));
  }
  const auto& [name, seen] = *found;
  if (seen_.size() == 1) {
    return absl::FailedPreconditionError(absl::StrCat("the metadata daemon at ", seen.address,
                                                      " is the last one and cannot be removed"));
  }
  if (force) return name;
  if (absl::Status stands = CheckNotRunning(name, seen); !stands.ok()) return stands;
  return name;
}

absl::Status Roster::CheckNotRunning(const std::string& name, const Seen& seen) const {
  const std::string which = absl::StrCat("the metadata daemon at ", seen.address);
  if (name == own_) {
    return absl::FailedPreconditionError(
        absl::StrCat(which, " is the leader: 'force' stops it, and another daemon takes over"));
  }
  if (Runs(name, seen)) {
    return absl::FailedPreconditionError(
        absl::StrCat(which, " is running, or was a moment ago: 'force' stops it"));
  }
  return absl::OkStatus();
}

env::SharedStore::Transaction Roster::Removal(const std::string& name,
                                              const std::string& term) const {
  const auto seen = seen_.find(name);
  env::SharedStore::Transaction removal{
      {{keys_.Term(), term}},
      {Operation::Delete(keys_.Daemon(name)), Operation::Delete(keys_.Presence(name)),
       Operation::Delete(keys_.Duplicate(name))},
      {Operation::Read(keys_.Daemon(name))}};
  if (seen == seen_.end() || Runs(name, seen->second)) return removal;
  const std::string& presence = seen->second.presence;
  removal.compare.push_back({keys_.Presence(name), presence.empty()
                                                       ? std::nullopt
                                                       : std::optional<std::string>(presence)});
  return removal;
}

}  // namespace storpool::shared_log
