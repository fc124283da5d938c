#include "lib/client/volume/lane.h"

#include <algorithm>

#include "lib/base/check.h"
#include "lib/client/volume/times.h"

namespace storpool::client {
namespace {

Epoch EpochOf(const model::ChainConfig& config) {
  return config.inherited ? Epoch() : config.epoch;
}

}  // namespace

Lane::Lane(Side side, ChainId chain, Epoch floor, const directory::Directory& directory,
           NodeConnections& connections, env::Reactor& reactor, LaneOwner& owner)
    : side_(side),
      chain_(chain),
      directory_(directory),
      connections_(connections),
      reactor_(reactor),
      owner_(owner),
      min_epoch_(floor),
      delay_(kRetryFirst),
      pause_(reactor, [this] {
        TakeAim();
        Pump();
      }) {
  TakeAim();
}

const model::ChainConfig* Lane::Config() const {
  const model::ChainConfig* opened = directory_.NewestOpened(chain_);
  if (opened != nullptr && opened->epoch >= min_epoch_ && !opened->inherited) return opened;
  const model::ChainConfig* named = directory_.NewestNamed(chain_);
  if (named != nullptr && named->epoch >= min_epoch_) return named;
  return nullptr;
}

void Lane::TakeAim() {
  aim_ = {};
  const model::ChainConfig* config = Config();
  if (config == nullptr) return;
  const size_t serving = config->serving_count();
  if (side_ == Side::kHead && serving < owner_.min_copies()) return;
  const size_t primary = side_ == Side::kHead ? 0 : serving - 1;
  aim_.epoch = EpochOf(*config);
  aim_.primary = attempts_ % serving == 0;
  const DiskId disk = config->members[(primary + attempts_) % serving].disk;
  const std::string_view address = directory_.AddressOf(disk);
  if (!address.empty()) aim_.to = &connections_.At(address);
}

void Lane::Add(Request* request) {
  if (side_ == Side::kTail && owner_.SendDirect(*request)) return;
  if (empty()) progress_ = reactor_.Now();
  unsent_.PushBack(request);
  Pump();
}

void Lane::AddDirect(Request* read, NodeConnection& to, Epoch epoch) {
  read->epoch = epoch;
  read->sent_to = &to;
  read->sent_at = reactor_.Now();
  direct_.PushBack(read);
  owner_.Transmit(*read);
}

void Lane::Pump() {
  if (pause_.active()) return;
  if (aim_.to == nullptr) {
    if (!unsent_.empty() && aim_.epoch != Epoch()) Pause();  // this disk has no address: the next
    return;
  }
  while (!unsent_.empty()) {
    if (!aim_.to->ready()) return aim_.to->Want();
    if (!aim_.primary && probe_ != nullptr) return;
    Request* request = unsent_.PopFront();
    request->epoch = aim_.epoch;
    request->sent_to = aim_.to;
    if (!aim_.primary) probe_ = request;
    Send(request);
  }
}

void Lane::Send(Request* request) {
  ++request->tries;
  request->sent_at = reactor_.Now();
  sent_.PushBack(request);
  owner_.Transmit(*request);
}

// An answer may be lost while others come: a write's, with a connection of the tail that had died
// unnoticed. Who has done the request already answers at once (5.8). A read is done each time, so a
// disk that is slow is asked less and less often.
void Lane::AskAgain() {
  const Instant now = reactor_.Now();
  for (Request* r = sent_.front(); r != nullptr && now - r->sent_at >= kRequestPatience;) {
    Request* next = List<Request>::After(r);
    const Duration patience = r->is_write() ? kRequestPatience : kRequestPatience * r->tries;
    if (now - r->sent_at >= patience && r->sent_to->ready() &&
        r->sent_to->unsent_bytes() <= kUnsentMaxBytes) {
      sent_.Remove(r);
      Send(r);
    }
    r = next;
  }
}

void Lane::End(Request* request) {
  if (probe_ == request) probe_ = nullptr;
  if (request->sent_to == nullptr) {
    unsent_.Remove(request);
    return;
  }
  const bool is_direct = request->mirror != nullptr;
  (is_direct ? direct_ : sent_).Remove(request);
  owner_.Forget(*request);
  request->sent_to = nullptr;
  if (is_direct) return;
  progress_ = reactor_.Now();
  if (attempts_ == 0) return;
  attempts_ = 0;  // somebody answers: back to the head or tail itself
  delay_ = kRetryFirst;
  TakeAim();
  Pump();
}

void Lane::Unsend(Request* request) {
  if (probe_ == request) probe_ = nullptr;
  if (empty()) progress_ = reactor_.Now();
  (request->mirror != nullptr ? direct_ : sent_).Remove(request);
  owner_.Forget(*request);
  request->sent_to = nullptr;
  Line(request);
}

void Lane::UnsendAll() {
  for (const List<Request>* list : {&sent_, &direct_}) {
    while (!list->empty()) Unsend(list->back());
  }
}

void Lane::Line(Request* request) {
  Request* place = unsent_.back();
  while (place != nullptr && place->order > request->order) place = List<Request>::Before(place);
  unsent_.InsertAfter(place, request);
}

void Lane::Refused(Request* request) {
  const Epoch refused = request->epoch;
  Unsend(request);
  progress_ = reactor_.Now();
  const model::ChainConfig* named = directory_.NewestNamed(chain_);
  if (named != nullptr && named->epoch > refused) {
    min_epoch_ = std::max(min_epoch_, Epoch(refused.value() + 1));
  }
  if (aim_.epoch <= refused) {
    const model::ChainConfig* config = Config();
    if (config != nullptr && EpochOf(*config) > refused) return GoOn();
    if (!pause_.active()) Pause();
    return;
  }
  Pump();
}

void Lane::Repeat(Request* request) {
  Unsend(request);
  Pump();
}

void Lane::RepeatAll() {
  UnsendAll();
  Pump();
}

void Lane::TakeOut(Request* request) {
  if (request->sent_to != nullptr) Unsend(request);
  unsent_.Remove(request);
}

std::vector<Request*> Lane::TakeAllOut() {
  UnsendAll();
  std::vector<Request*> all;
  while (Request* request = unsent_.PopFront()) all.push_back(request);
  return all;
}

void Lane::PutBack(Request* request) {
  if (empty()) progress_ = reactor_.Now();
  Line(request);
  Pump();
}

// The next member after a while; what is added meanwhile waits too.
void Lane::Pause() {
  ++attempts_;
  pause_.StartIn(delay_);
  delay_ = std::min(delay_ * 2, kRetryMax);
}

// Something has changed: ask the head or tail itself, now.
void Lane::GoOn() {
  attempts_ = 0;
  delay_ = kRetryFirst;
  pause_.Stop();
  TakeAim();
  Pump();
}

void Lane::OnChain() {
  const model::ChainConfig* config = Config();
  if (config != nullptr) {
    // What is out in an older epoch is repeated in this one: its answer may never come.
    for (Request* r = sent_.front(); r != nullptr;) {
      Request* next = List<Request>::After(r);
      if (r->epoch < EpochOf(*config)) Unsend(r);
      r = next;
    }
  }
  GoOn();
}

void Lane::OnConnectionReady(const NodeConnection& connection) {
  if (aim_.to == &connection) Pump();
}

void Lane::OnConnectionLost(const NodeConnection& connection, bool was_ready) {
  for (const List<Request>* list : {&sent_, &direct_}) {
    for (Request* r = list->front(); r != nullptr;) {
      Request* next = List<Request>::After(r);
      if (r->sent_to == &connection) Unsend(r);
      r = next;
    }
  }
  if (unsent_.empty() || pause_.active()) return;
  if (aim_.to == &connection && !was_ready) return Pause();
  Pump();
}

void Lane::OnTick() {
  if (empty() || pause_.active()) return;
  AskAgain();
  // The answer to a read that was taken back counts for nothing. With a fixed patience, a link that
  // is later than that would never complete one.
  const bool is_read = side_ == Side::kTail && !sent_.empty();
  const int doublings = is_read ? std::min(sent_.front()->timeouts, kPatienceDoublingsMax) : 0;
  if (reactor_.Now() - progress_ < kPatience * (1 << doublings)) return;
  progress_ = reactor_.Now();
  if (!sent_.empty()) {
    ++sent_.front()->timeouts;
    sent_.front()->sent_to->Suspect();
    Unsend(sent_.front());
  }
  ++attempts_;
  TakeAim();
  Pump();
}

Wait Lane::WaitsFor() const {
  const model::ChainConfig* config = Config();
  if (config == nullptr) return {Wait::kMap, {}};
  const size_t serving = config->serving_count();
  if (side_ == Side::kHead && serving < owner_.min_copies()) return {Wait::kCopies, {}};
  const DiskId disk = config->members[side_ == Side::kHead ? 0 : serving - 1].disk;
  if (!directory_.NewestNamed(chain_)->opened) return {Wait::kFailover, disk};
  const std::string_view address = directory_.AddressOf(disk);
  if (address.empty()) return {Wait::kMap, {}};
  return {connections_.At(address).ready() ? Wait::kResponse : Wait::kConnection, disk};
}

Request* Lane::Find(uint64_t order) const {
  for (Request* r = sent_.front(); r != nullptr; r = List<Request>::After(r)) {
    if (r->order == order) return r;
  }
  for (Request* r = unsent_.front(); r != nullptr; r = List<Request>::After(r)) {
    if (r->order == order) return r;
  }
  return nullptr;
}

}  // namespace storpool::client
