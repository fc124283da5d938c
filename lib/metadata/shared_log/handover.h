// A leader's offer of the lead to the daemons of some hosts (design 6.19). It travels behind the
// number in the heartbeat, "17 1 NOTE host2 host3", so it ends with the term. Pure.
//
// Invariant: leaders that each take another for better do not pass the lead on for ever. The
// second number counts the handovers, until a leader has had no offer to make for a while.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "lib/base/types.h"

namespace storpool::shared_log {

class Handover {
 public:
  struct Offer {
    uint32_t count = 0;  // of handovers, with this one
    std::string note;
  };
  static bool IsOffer(const std::string& beat) { return beat.find(' ') != std::string::npos; }
  static std::optional<Offer> OfferedTo(const std::string& host, const std::string& beat) {
    const std::vector<std::string> words = absl::StrSplit(beat, ' ');
    uint32_t count = 0;
    if (words.size() < 4 || !absl::SimpleAtoi(words[1], &count)) return std::nullopt;
    if (std::find(words.begin() + 3, words.end(), host) == words.end()) return std::nullopt;
    return Offer{count, words[2]};
  }

  // A term begins; `taken` is empty if nobody has offered it.
  void Begin(const Offer& taken, Instant now) {
    count_ = taken.count;
    note_ = taken.note;
    wanted_at_ = now;
    offer_.clear();
  }
  const std::string& note() const { return note_; }
  bool may_offer() const { return count_ < kHandoversMax; }
  // True if that changes the beat.
  bool Make(const std::vector<std::string>& hosts, const std::string& note, Instant now) {
    if (!hosts.empty()) wanted_at_ = now;
    if (now - wanted_at_ >= kForgottenAfter) count_ = 0;
    std::string offer;
    if (!hosts.empty() && may_offer()) {
      offer = absl::StrCat(" ", count_ + 1, " ", note, " ", absl::StrJoin(hosts, " "));
    }
    return std::exchange(offer_, offer) != offer;
  }
  std::string Beat(uint64_t number) const { return absl::StrCat(number, offer_); }

 private:
  static constexpr uint32_t kHandoversMax = 2;  // there, and back
  static constexpr Duration kForgottenAfter = Duration::Seconds(10);

  uint32_t count_ = 0;
  Instant wanted_at_;
  std::string note_, offer_;
};

}  // namespace storpool::shared_log
