// The promotion of a clone, or a part of it, in the background (design 9.4): a session of its own
// that copies from foreign parents what the lineage lacks, in pieces of 1 MiB. Block status tells
// it where there is nothing to copy.
//
// Invariants: at most kFillPiecesMax pieces are under way; while requests of users are under way
// one at most, and it rests afterwards as long as it took. A piece ends only when its blocks are in
// the lineage; one that fails is tried again.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>

#include "lib/client/volume/volume.h"

namespace storpool::client {

inline constexpr size_t kFillPiecesMax = 4;

class FillSession final : private env::PhaseHook, private block::BlockIo {
 public:
  struct Pace {
    uint64_t bytes_per_second = 0;  // 0: any
    bool waits = false;
    bool operator==(const Pace&) const = default;
  };

  // `first` and `end`: chunks. `on_progress` is called on the reactor when next(), done() or
  // error() has changed.
  FillSession(VolumeContext& context, VolumeIdentity identity, VolumeEvents& events, uint32_t first,
              uint32_t end, absl::AnyInvocable<void()> on_progress);
  ~FillSession() override;

  // Starts it, or changes its pace.
  void Run(Pace pace);
  Volume& volume() { return volume_; }
  uint32_t next() const;  // all chunks before it are done
  bool done() const { return next() == end_; }
  const std::string& error() const { return error_; }  // why it does not go on

 private:
  static constexpr size_t kExtentsMax = 512;

  class Piece final : public FillPieceEvents {
   public:
    FillSession* owner = nullptr;
    bool under_way = false;
    bool failed = false;  // to be tried again
    Part part;
    Instant begun;
    void OnFilled(const absl::Status& status, uint64_t read_bytes) override {
      owner->OnPiece(*this, status, read_bytes);
    }
  };

  void Pump();
  void BeginPieces();
  bool NextPart(Part* part);
  void OnPiece(Piece& piece, const absl::Status& status, uint64_t read_bytes);
  void Search();
  void OnDone(const absl::Status& status) override;  // of Search
  void Want(uint64_t first_bytes, uint64_t end_bytes);
  void OnPhase(env::Phase) override { Pump(); }

  VolumeContext& context_;
  Volume volume_;
  const uint32_t end_;
  uint64_t searched_bytes_;
  bool is_searching_ = false;
  std::array<block::Extent, kExtentsMax> found_;
  std::deque<uint64_t> wanted_;  // offsets of the pieces with data that have not begun
  uint32_t said_ = 0;            // the last next() that was told
  std::string error_;
  std::array<Piece, kFillPiecesMax> pieces_;
  absl::AnyInvocable<void()> on_progress_;
  Pace pace_;
  Instant paid_until_;  // what was read so far takes until then at that pace
  env::Timer rest_;
};

}  // namespace storpool::client
