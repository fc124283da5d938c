#include "lib/frontends/scsi/unit.h"

#include <algorithm>

namespace storpool::scsi {

void Nexus::Tell(const Result& attention) {
  if (std::ranges::count(attentions_, attention) == 0) attentions_.push_back(attention);
}

void Unit::Join(Nexus& nexus) {
  nexus.size_told_bytes_ = device_->info().size_bytes;
  nexuses_.push_back(&nexus);
}

void Unit::Leave(Nexus& nexus) {
  Release(nexus);
  std::erase(nexuses_, &nexus);
}

void Unit::SetSpaceLow(bool is_low) {
  if (std::exchange(space_is_low_, is_low) == is_low) return;
  for (Nexus* nexus : nexuses_) nexus->knows_space_is_low_ = false;
}

Result Unit::TakeAttention(Nexus& nexus) const {
  if (!nexus.attentions_.empty()) {
    const Result first = nexus.attentions_.front();
    nexus.attentions_.erase(nexus.attentions_.begin());
    return first;
  }
  const uint64_t size_bytes = device_->info().size_bytes;
  if (std::exchange(nexus.size_told_bytes_, size_bytes) != size_bytes) return kCapacityChanged;
  const bool warns = space_is_low_ && !std::exchange(nexus.knows_space_is_low_, true);
  return warns ? kSoftThresholdReached : kGood;
}

Result Unit::Reserve(const Nexus& nexus) {
  if (!reservations_.registrations.empty() || verdict_) return kReservationConflict;
  holder_ = &nexus;
  return kGood;
}

void Unit::Ask(Petition& petition) {
  petitions_.push_back(&petition);
  HearPetitions();
}

void Unit::Withdraw(Petition& petition) {
  std::erase(petitions_, &petition);
  if (heard_ == &petition) heard_ = nullptr;
}

void Unit::HearPetitions() {
  while (!petitions_.empty() && !verdict_ && !awaits_quiet_) {
    heard_ = petitions_.front();
    petitions_.pop_front();
    Verdict verdict = heard_->Judge(reservations_);
    if (holder_ != nullptr) verdict.result = kReservationConflict;
    if (!verdict.result.good() || verdict.next == reservations_) {
      AnswerPetition(verdict.result);
    } else if (keep_(verdict.next)) {
      verdict_ = std::move(verdict);
    } else {
      AnswerPetition(kBusy);
    }
  }
}

void Unit::AnswerPetition(const Result& result) {
  if (heard_ != nullptr) std::exchange(heard_, nullptr)->OnGranted(result);
}

void Unit::OnKept(bool are_kept) {
  const std::optional<Verdict> verdict = std::exchange(verdict_, std::nullopt);
  if (!verdict) return;
  if (are_kept) {
    reservations_ = verdict->next;
    for (Nexus* nexus : nexuses_) {
      for (const auto& [whom, attention] : verdict->attentions) {
        if (whom == nexus->name()) nexus->Tell(attention);
      }
      if (std::ranges::count(verdict->aborted, nexus->name()) > 0) nexus->AbortAll();
    }
    awaits_quiet_ = !verdict->aborted.empty() && !is_quiet();
  }
  if (!awaits_quiet_) AnswerPetition(are_kept ? kGood : kInternalFailure);
  HearPetitions();
}

void Unit::Clear(const Nexus& by) {
  for (Nexus* nexus : nexuses_) {
    if (nexus->AbortAll() && nexus != &by) nexus->Tell(kClearedByAnother);
  }
}

void Unit::Reset() {
  holder_ = nullptr;
  for (Nexus* nexus : nexuses_) {
    nexus->AbortAll();
    nexus->attentions_ = {kWasReset};
  }
}

void Unit::RemoveStraggler() {
  if (--stragglers_ > 0) return;
  for (Nexus* nexus : nexuses_) nexus->OnQuiet();
  if (!std::exchange(awaits_quiet_, false)) return;
  AnswerPetition(kGood);
  HearPetitions();
}

}  // namespace storpool::scsi
