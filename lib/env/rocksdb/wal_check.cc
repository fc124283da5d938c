#include "lib/env/rocksdb/wal_check.h"

#include <rocksdb/write_batch.h>

#include <cstring>
#include <filesystem>
#include <map>
#include <system_error>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "lib/env/rocksdb/wal_reader.h"

namespace storpool::env {
namespace {

namespace fs = std::filesystem;

constexpr char kNote = 'd';
constexpr size_t kBatchHeaderBytes = 12;  // sequence number (u64), count of changes (u32)

// Finds the note among the changes of a batch.
class NoteFinder : public rocksdb::WriteBatch::Handler {
 public:
  void LogData(const rocksdb::Slice& blob) override {
    if (blob.size() != 1 + sizeof(durable_) || blob[0] != kNote) return;
    std::memcpy(&durable_, blob.data() + 1, sizeof(durable_));
  }
  rocksdb::Status PutCF(uint32_t, const rocksdb::Slice&, const rocksdb::Slice&) override {
    return rocksdb::Status::OK();
  }
  rocksdb::Status DeleteCF(uint32_t, const rocksdb::Slice&) override {
    return rocksdb::Status::OK();
  }
  rocksdb::Status DeleteRangeCF(uint32_t, const rocksdb::Slice&, const rocksdb::Slice&) override {
    return rocksdb::Status::OK();
  }
  uint64_t durable() const { return durable_; }

 private:
  uint64_t durable_ = 0;
};

// Follows the sequence numbers of all files: they have no gaps.
class Follower {
 public:
  // False: this batch vouches for something that is not there.
  bool Take(const std::string& record, bool damage_before) {
    if (record.size() < kBatchHeaderBytes) return true;
    uint64_t sequence = 0;
    uint32_t count = 0;
    std::memcpy(&sequence, record.data(), sizeof(sequence));
    std::memcpy(&count, record.data() + sizeof(sequence), sizeof(count));
    if (next_ == 0) next_ = damage_before ? sequence - 1 : sequence;
    if (lost_ == 0 && sequence > next_) lost_ = next_;
    next_ = sequence + count;
    if (lost_ == 0) return true;
    NoteFinder finder;
    const rocksdb::Status read = rocksdb::WriteBatch(record).Iterate(&finder);
    if (!read.ok()) return true;
    if (finder.durable() == 0) lost_ = 0;  // a start took the damage for the end, and went on
    return finder.durable() < lost_ || lost_ == 0;
  }

 private:
  uint64_t next_ = 0;  // 0: nothing was read yet
  uint64_t lost_ = 0;  // the first that is not there; 0: none
};

}  // namespace

std::string DurableNote(uint64_t sequence) {
  std::string note(1 + sizeof(sequence), kNote);
  std::memcpy(note.data() + 1, &sequence, sizeof(sequence));
  return note;
}

absl::Status CheckWal(const std::string& path) {
  std::error_code error;
  std::map<uint64_t, fs::path> files;
  for (const fs::directory_entry& entry : fs::directory_iterator(path, error)) {
    uint64_t number = 0;
    if (entry.path().extension() != ".log") continue;
    if (absl::SimpleAtoi(entry.path().stem().string(), &number)) files[number] = entry.path();
  }
  // RocksDB begins a new file whenever it opens a folder, and before it removes the last one.
  if (files.empty() && fs::exists(fs::path(path) / "CURRENT", error)) {
    return absl::DataLossError("the files of its log, *.log, are missing");
  }
  Follower follower;
  std::string record;
  for (const auto& [number, file] : files) {
    WalReader reader(file);
    while (reader.Next(record)) {
      if (follower.Take(record, reader.damaged())) continue;
      return absl::DataLossError(
          absl::StrCat("its log lacks changes that were durable, before ", file.string(),
                       " continues; the disk or its file system has damaged it"));
    }
  }
  return absl::OkStatus();
}

}  // namespace storpool::env
