/*
 * storpool_backup.h - backups, restores and schedules (libstorpool.so)
 *
 * The conventions of storpool_admin.h apply; docs/operations/backup.md has the concepts. The work
 * is done by storpool_bridge, or by an appliance after sp_appliance_add_location().
 */
#pragma once

#include "storpool.h"

#ifdef __cplusplus
extern "C" {
#endif

/* ---------------------------------------------------------------------------------- schedules */

/* It applies to the volumes of `template_name`, and to those with the tag vc-policy=NAME. */
typedef struct sp_schedule {
  const char* name;
  uint64_t interval;    /* seconds, counted from 1970 in UTC */
  const char* location; /* "": it takes local snapshots */
  const char* template_name;
  uint32_t keep_last; /* it keeps so many of the newest, and the newest of so many hours, ... */
  uint32_t keep_hourly;
  uint32_t keep_daily;
  uint32_t keep_weekly;
  uint32_t keep_monthly;
  int metadata; /* it also backs up the cluster's metadata */
} sp_schedule;

typedef int (*sp_schedule_visitor)(void* context, const sp_schedule* schedule);

/* Creates the schedule, or replaces the one of its name. */
int sp_schedule_put(sp_cluster* cluster, const sp_schedule* schedule);
int sp_schedule_list(sp_cluster* cluster, sp_schedule_visitor visit, void* context);
/* Its snapshots and backups stay. */
int sp_schedule_delete(sp_cluster* cluster, const char* name);

/* ------------------------------------------------------------------------------------ backups */

typedef struct sp_backup {
  const char* id;
  const char* location;
  const char* volume; /* its name at the time */
  const char* schedule;
  int64_t created; /* seconds since 1970 */
  uint64_t size;
  uint64_t uploaded; /* the bytes that it added to the location */
  int damaged;
} sp_backup;

typedef int (*sp_backup_visitor)(void* context, const sp_backup* backup);

/* Visits the finished backups of volumes, each volume's oldest first. NULL arguments: all. */
int sp_backup_list(sp_cluster* cluster, const char* location, const char* volume,
                   sp_backup_visitor visit, void* context);

/* Each of these starts a job, which survives restarts, and stores its id in *job. */

/* Backs the volumes up as they are at one instant during the call. */
int sp_backup_create(sp_cluster* cluster, const char* location, const char* const* volumes,
                     size_t count, uint64_t* job);
/* Volume `name` appears when it is complete. Without a template it gets that of the original. */
int sp_backup_restore(sp_cluster* cluster, const char* location, const char* backup,
                      const char* name, const char* template_name, uint64_t* job);
int sp_backup_delete(sp_cluster* cluster, const char* location, const char* backup, uint64_t* job);

/* --------------------------------------------------------------------------------------- jobs */

enum sp_job_state { SP_JOB_QUEUED = 0, SP_JOB_RUNNING = 1, SP_JOB_DONE = 2, SP_JOB_FAILED = 3 };

typedef struct sp_job {
  uint64_t id;
  int state;
  const char* error; /* of the last attempt; it is tried again unless it has failed */
  uint64_t done;     /* bytes of the volume that is in progress */
  uint64_t size;
} sp_job;

typedef int (*sp_job_visitor)(void* context, const sp_job* job);

int sp_job_stat(sp_cluster* cluster, uint64_t job, sp_job_visitor visit, void* context);

/*
 * Waits up to `timeout_ms` (negative: no limit) for the job's end, and returns its error. The job
 * goes on after SP_ETIMEDOUT, and after SP_EUNAVAILABLE, which means that its attempts keep failing
 * or that no bridge runs.
 */
int sp_job_wait(sp_cluster* cluster, uint64_t job, int64_t timeout_ms);

/* Stops a job, or dismisses one that has failed. */
int sp_job_cancel(sp_cluster* cluster, uint64_t job);

#ifdef __cplusplus
}
#endif
