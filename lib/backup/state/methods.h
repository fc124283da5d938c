// The answer to each request of storpool.Backups, for api::AnswerOf and so for typed clients.
#pragma once

#include "storpool/v1/backups.pb.h"

namespace storpool {

// Declared only. They are found by argument-dependent lookup.
BackupStatusAnswer AnswerTo(const BackupStatusRequest&);
BackupListAnswer AnswerTo(const BackupListRequest&);
BackupChangeAnswer AnswerTo(const BackupLocationChangeRequest&);
BackupChangeAnswer AnswerTo(const BackupScheduleChangeRequest&);
BackupJobAnswer AnswerTo(const BackupJobCreateRequest&);
BackupJobAnswer AnswerTo(const BackupJobInfoRequest&);
BackupChangeAnswer AnswerTo(const BackupJobChangeRequest&);

}  // namespace storpool
