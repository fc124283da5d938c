#include "lib/frontends/vhost/queue.h"

#include <utility>

namespace storpool::vhost {

Queue::~Queue() {
  while (!idle()) {
    Request& request = *std::exchange(oldest_, oldest_->younger);
    if (request.result.has_value()) {
      disk_.Release(request);
    } else {
      disk_.Abandon(request);
    }
  }
}

// Bounded by the size of the ring, because nothing is answered meanwhile.
bool Queue::Start() {
  if (!kicked_ || !ring_.IsMapped()) return true;
  while (ring_.HasRequest()) {
    if (!StartOne()) return false;
  }
  kicked_ = false;
  return true;
}

bool Queue::StartOne() {
  Request* request = disk_.Borrow(idle());
  if (request == nullptr) return false;
  ring_.Peek(request->chain);
  request->Parse(memory_);
  if (!disk_.Admit(*request)) return false;
  const bool has_work = !request->result.has_value() || request->has_next_piece();
  if (has_work && request->modifies()) ring_.MarkWriter(disk_.client());
  ring_.Take();
  request->queue = this;
  (idle() ? oldest_ : youngest_->younger) = request;
  youngest_ = request;
  RunPiece(*request);
  return true;
}

void Queue::RunPiece(Request& request) {
  if (memory_.ok() && !request.result.has_value()) request.Load(memory_);
  if (!memory_.ok()) request.result = RequestStatus::kIoError;  // The guest never sees it.
  if (request.result.has_value()) return owner_.Wake();
  disk_.device().Start(&request);
}

void Queue::OnDone(const Request& request, const absl::Status& status) {
  // The volume's session has ended. The next one repeats the request, so the guest sees no error.
  if (absl::IsAborted(status) || absl::IsCancelled(status)) return owner_.Close(status);
  if (&request == oldest_) owner_.Wake();
}

bool Queue::Answer() {
  if (idle() || !ring_.IsMapped()) return false;
  while (!idle() && oldest_->result.has_value()) {
    if (oldest_->has_next_piece()) {
      oldest_->Advance(memory_);
      RunPiece(*oldest_);
      break;
    }
    Request& request = *std::exchange(oldest_, oldest_->younger);
    ring_.Return(request.Answer(memory_));
    disk_.Release(request);
  }
  return ring_.Publish();
}

}  // namespace storpool::vhost
