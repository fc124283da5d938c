#include "lib/node/report_merger.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "lib/control/history.h"

namespace storpool::node {
namespace {

// A reactor gives up an order without a word, once metadata has stopped waiting for it.
constexpr size_t kPartialAnswersMax = 1024;

uint64_t VersionOfCopy(const std::vector<ToMetadata>& pieces) {
  std::string changes;
  for (const ToMetadata& message : pieces) {
    const ArkPiece& piece = message.lines_here().copy();
    if (piece.of_changes()) changes += piece.data();
  }
  MetadataCopyVersions copy;
  return copy.ParseFromString(changes) ? copy.version() : 0;
}

// A disk is absent from the node only if every reactor says so.
void DropPartialAbsences(Heartbeat& beat, size_t reactors) {
  std::map<uint64_t, size_t> absences;
  for (const DriveAnswer& answer : beat.drive_answers())
    absences[answer.id()] += answer.is_absent();
  auto& answers = *beat.mutable_drive_answers();
  const auto is_partial = [&](const DriveAnswer& answer) {
    return answer.is_absent() && absences[answer.id()] < reactors;
  };
  answers.erase(std::remove_if(answers.begin(), answers.end(), is_partial), answers.end());
}

}  // namespace

void ReportMerger::Add(size_t reactor, ToMetadata message) {
  if (message.has_leaving()) return sink_.OnMerged(message);  // It sends no more parts.
  Source& source = sources_[reactor];
  source.round.Count(message);
  source.queue.push_back(std::move(message));
  if (source.round > begun_) {
    begun_ = source.round;
    sink_.OnRoundBegun(begun_);
  }
  while (Advance()) {
  }
}

bool ReportMerger::Advance() {
  size_t registers = 0, heartbeats = 0;
  for (size_t i = 0; i < sources_.size(); ++i) {
    for (std::deque<ToMetadata>& queue = sources_[i].queue; !queue.empty(); queue.pop_front()) {
      ToMetadata& first = queue.front();
      registers += first.has_register_();
      heartbeats += first.has_heartbeat();
      if (first.has_register_() || first.has_heartbeat()) break;
      Pass(i, first);
    }
  }
  if (registers + heartbeats < sources_.size()) return false;
  if (heartbeats == 0) SendRegister();
  if (registers == 0) SendHeartbeat();
  // A heartbeat that meets a registration is dropped: a new one follows the registration.
  for (Source& source : sources_) {
    if (heartbeats == 0 || source.queue.front().has_heartbeat()) source.queue.pop_front();
  }
  return true;
}

void ReportMerger::SendRegister() {
  ToMetadata message = sources_.front().queue.front();
  Register& all = *message.mutable_register_();
  all.mutable_node()->clear_disks();
  all.clear_copies();
  all.clear_disk_histories();
  all.clear_layers();
  registered_.clear();
  for (Source& source : sources_) source.has_reported_lines = false;  // All are asked again.
  for (size_t i = 0; i < sources_.size(); ++i) {
    const Register& part = sources_[i].queue.front().register_();
    all.set_seen_term(std::max(all.seen_term(), part.seen_term()));
    all.set_seen_version(std::max(all.seen_version(), part.seen_version()));
    all.mutable_copies()->MergeFrom(part.copies());
    all.mutable_disk_histories()->MergeFrom(part.disk_histories());
    if (part.has_layers()) all.mutable_layers()->MergeFrom(part.layers());
    if (part.has_history()) control::TakeLater(*all.mutable_history(), part.history());
    for (const storpool::DiskHere& disk : part.node().disks()) {
      (*all.mutable_node()->add_disks() = disk).set_reactor(static_cast<uint32_t>(i));
      registered_[disk.id()] = i;
    }
  }
  sink_.OnMerged(message);
}

void ReportMerger::SendHeartbeat() {
  ToMetadata message;
  uint32_t starved_percent = 0;
  for (const Source& source : sources_) {
    message.MergeFrom(source.queue.front());
    starved_percent = std::max(starved_percent, message.heartbeat().activity().starved_percent());
  }
  DropPartialAbsences(*message.mutable_heartbeat(), sources_.size());
  if (starved_percent > 0) {
    message.mutable_heartbeat()->mutable_activity()->set_starved_percent(starved_percent);
  }
  sink_.OnMerged(message);
}

void ReportMerger::Pass(size_t reactor, ToMetadata& message) {
  if (message.has_lines_here()) return PassLines(sources_[reactor], message);
  if (message.has_marks()) return Gather(marks_, message.marks().id(), message);
  if (message.has_space() && !message.space().more()) {
    return Gather(spaces_, message.space().id(), message);
  }
  if (message.has_disk_failed()) {
    // A reactor repeats this after each registration, even if the disk has returned on another.
    const auto owner = registered_.find(message.disk_failed().disk());
    if (owner != registered_.end() && owner->second != reactor) return;
  }
  sink_.OnMerged(message);
}

void ReportMerger::Gather(PartialAnswers& answers, uint64_t id, const ToMetadata& part) {
  PartialAnswer& answer = answers[id];
  answer.merged.MergeFrom(part);
  if (++answer.parts == sources_.size()) sink_.OnMerged(answers.extract(id).mapped().merged);
  if (answers.size() > kPartialAnswersMax) answers.erase(answers.begin());
}

// Metadata takes one copy from a node, and counts the node as heard at the final message (R22).
void ReportMerger::PassLines(Source& source, ToMetadata& message) {
  if (message.lines_here().has_copy()) return source.copy.push_back(std::move(message));
  if (message.lines_here().more()) return sink_.OnMerged(message);
  if (VersionOfCopy(source.copy) > VersionOfCopy(newest_copy_)) newest_copy_.swap(source.copy);
  source.copy.clear();
  source.has_reported_lines = true;
  if (std::ranges::all_of(sources_, &Source::has_reported_lines)) {
    for (const ToMetadata& piece : std::exchange(newest_copy_, {})) sink_.OnMerged(piece);
  } else {
    message.mutable_lines_here()->set_more(true);
  }
  sink_.OnMerged(message);
}

}  // namespace storpool::node
