#include "lib/env/rocksdb/rocks_writer.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/env/rocksdb/rocks_store.h"
#include "lib/env/rocksdb/wal_check.h"

namespace storpool::env {

absl::Status RocksWriter::Write(rocksdb::DB& db, const std::string& what,
                                rocksdb::WriteBatch& changes, bool sync) {
  if (absl::Status failed = Failure(); !failed.ok()) return failed;
  rocksdb::WriteOptions options;
  options.sync = sync;
  rocksdb::Status status = changes.PutLogData(DurableNote(durable_));
  if (status.ok()) status = db.Write(options, &changes);
  if (!status.ok()) return Fail(what, status);
  if (sync) durable_ = db.GetLatestSequenceNumber();
  return absl::OkStatus();
}

void RocksWriter::OnBackgroundError(rocksdb::BackgroundErrorReason, rocksdb::Status* error) {
  Fail("RocksDB", *error).IgnoreError();
}

absl::Status RocksWriter::Failure() const {
  const std::lock_guard lock(mutex_);
  return failure_;
}

absl::Status RocksWriter::Fail(const std::string& what, const rocksdb::Status& status) {
  absl::AnyInvocable<void(const absl::Status&)> tell;
  absl::Status failure;
  {
    const std::lock_guard lock(mutex_);
    if (failure_.ok()) {
      const absl::Status why = RocksError(what, status);
      failure_ = absl::Status(
          why.code(),
          absl::StrCat("database ", path_, " could not be written and takes no more ",
                       "changes: check its disk for free space, quotas and errors, then ",
                       "start again (", why.message(), ")"));
    }
    failure = failure_;
    tell = std::exchange(tell_, nullptr);
  }
  if (tell) tell(failure);
  return failure;
}

void RocksWriter::OnFailure(absl::AnyInvocable<void(const absl::Status&)> tell) {
  absl::Status failure;
  {
    const std::lock_guard lock(mutex_);
    if (failure_.ok()) {
      tell_ = std::move(tell);
      return;
    }
    failure = failure_;
  }
  tell(failure);
}

}  // namespace storpool::env
