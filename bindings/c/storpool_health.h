/*
 * storpool_health.h - health, space, disks and events (libstorpool.so)
 *
 * The conventions of storpool_admin.h apply. Later releases may add members at the end of the
 * structures that visitors receive directly.
 */
#pragma once

#include "storpool.h"

#ifdef __cplusplus
extern "C" {
#endif

/* ------------------------------------------------------------------------------------- health */

enum sp_severity {
  SP_NOTE = 1,     /* work that ends by itself */
  SP_WARNING = 2,  /* healthy, but something needs attention */
  SP_DEGRADED = 3, /* redundancy or a service is missing */
  SP_CRITICAL = 4  /* I/O blocks or data is lost, or would be after one more failure */
};

/* Something that is wrong. docs/operations/troubleshooting.md lists the kinds. */
typedef struct sp_finding {
  const char* kind;    /* "disk-failed" */
  const char* subject; /* "disk 2" */
  const char* host;
  int severity;
  const char* text;
  const char* cause;
  const char* ends;          /* what it waits for */
  int64_t since;             /* seconds since 1970 */
  const sp_remedy* remedies; /* alternatives, the usual one first */
  size_t remedy_count;
} sp_finding;

typedef struct sp_health {
  int healthy;
  const char* summary;
  const sp_finding* findings; /* the worst first */
  size_t finding_count;
  const char* survives; /* "any one host, or either site"; empty if that is not known */
} sp_health;

typedef int (*sp_health_visitor)(void* context, const sp_health* health);

int sp_health_stat(sp_cluster* cluster, sp_health_visitor visit, void* context);

/* Something that a report lacks. */
typedef struct sp_gap {
  const char* what; /* "node 3 on host3" */
  const char* cause;
  sp_remedy remedy;
} sp_gap;

typedef int (*sp_gap_visitor)(void* context, const sp_gap* gap);

/*
 * Writes the archive for a bug report to `path`, as "storpoolctl cluster report" does, and then
 * visits what is missing in it. That is no error, and `visit` may be NULL. Progress is logged.
 *
 * `cluster` needs its settings, but no connection, so this also works without a metadata quorum.
 * SP_EEXIST: `path` exists, and is not an earlier report.
 */
int sp_cluster_report(sp_cluster* cluster, const char* path, sp_gap_visitor visit, void* context);

/* ------------------------------------------------------------------------------------- losses */

enum sp_part_kind {
  SP_PART_DISK = 1, /* its name is its id */
  SP_PART_HOST = 2,
  SP_PART_RACK = 3,
  SP_PART_SITE = 4,
  SP_PART_WITNESS = 5, /* it needs no name */
  SP_PART_LINK = 6     /* between the hosts or sites `name` and `other` */
};

typedef struct sp_part {
  int kind;
  const char* name;
  const char* other;
} sp_part;

enum sp_effect {
  SP_WRITES_WAIT = 1, /* it has fewer copies than its template's minCopies */
  SP_STOPS = 2,
  SP_LOSES_DATA = 3
};

typedef struct sp_affected {
  const char* name; /* of a volume or snapshot */
  int effect;       /* at worst */
  int uncertain;    /* a resync or an election may spare it */
  int already;      /* it is so without the loss, too */
} sp_affected;

typedef struct sp_outcome {
  int survives; /* no volume or snapshot is affected */
  int metadata_continues;
  const char* summary;
  const sp_affected* volumes; /* at most 10,000 */
  size_t volume_count;
  const char* const* cut_off_hosts; /* whose guests may wait */
  size_t cut_off_host_count;
} sp_outcome;

typedef int (*sp_outcome_visitor)(void* context, const sp_outcome* outcome);

/* What if all these parts were lost at once, besides what is down already? Changes nothing. */
int sp_what_if(sp_cluster* cluster, const sp_part* lost, size_t count, sp_outcome_visitor visit,
               void* context);

/*
 * Ends the warning that a template would not survive the loss of SP_PART_HOST or SP_PART_SITE. 0
 * brings it back. Needs feature level 6.
 */
int sp_template_accept_risk(sp_cluster* cluster, const char* name, int kind);

/* ----------------------------------------------------------------------------- space and load */

typedef struct sp_space {
  uint64_t capacity; /* bytes, like the rest */
  uint64_t used;
  uint64_t available;
  uint64_t provisioned; /* what the volumes would use if they were full */
} sp_space;

/*
 * The space for the data of a template's volumes, with each block counted once. If `template_name`
 * is NULL: the space on all disks that are up, with every copy counted.
 */
int sp_space_stat(sp_cluster* cluster, const char* template_name, sp_space* space);

/* Over the last few seconds. */
typedef struct sp_load {
  uint64_t reads; /* per second, like the next three */
  uint64_t writes;
  uint64_t read_bytes;
  uint64_t written_bytes;
  uint32_t read_latency_us; /* the mean; 0: there was no request */
  uint32_t write_latency_us;
} sp_load;

/* Of a volume, or of all if `volume` is NULL. It is 0 unless it is among the hundred busiest. */
int sp_load_stat(sp_cluster* cluster, const char* volume, sp_load* load);

/* The bytes of one copy of a volume with its snapshots, or those that deleting a snapshot frees. */
int sp_volume_used(sp_cluster* cluster, const char* name, uint64_t* used);

/* Background work that is in progress. */
typedef struct sp_work {
  const char* kind; /* "rebuild", "resync", "relocation", "scrub" or "cleaning" */
  uint64_t done;    /* bytes */
  uint64_t left;    /* an estimate */
  uint64_t bytes_per_second;
  int64_t seconds_left; /* -1: unknown */
} sp_work;

typedef int (*sp_work_visitor)(void* context, const sp_work* work);

int sp_work_list(sp_cluster* cluster, sp_work_visitor visit, void* context);

/* -------------------------------------------------------------------------------------- disks */

enum sp_disk_state {
  SP_DISK_UP = 1,
  SP_DISK_MISSING = 2, /* its node does not have it, or is down */
  SP_DISK_EJECTED = 3, /* it has failed or was too slow, or an operator has ejected it */
  SP_DISK_LOCKED = 4,  /* its node has no key for it */
  SP_DISK_OPENING = 5
};

/* What a drive reports by SMART. -1: it does not, or smartctl is not installed. */
typedef struct sp_smart {
  int failing;
  int wear_percent;
  int temperature; /* degrees Celsius */
  int64_t media_errors;
  int64_t power_on_hours;
} sp_smart;

typedef struct sp_disk_status {
  uint32_t id;
  int state;
  const char* reason; /* why it is not up */
  const char* host;
  const char* path;
  const char* journal;
  const char* model;
  const char* serial;
  int encrypted;
  int draining;
  uint32_t chains; /* that have a copy on it; 0 once it is drained */
  uint64_t capacity;
  uint64_t used;
  uint64_t available;
  uint64_t reads; /* counters since its node started, like the next three */
  uint64_t writes;
  uint64_t read_bytes;
  uint64_t written_bytes;
  sp_load load;
  sp_smart smart;
} sp_disk_status;

typedef int (*sp_disk_status_visitor)(void* context, const sp_disk_status* disk);

/* A project's token learns only the ID, state and space of each disk. */
int sp_disk_status_list(sp_cluster* cluster, sp_disk_status_visitor visit, void* context);

/* Starts to move the disk's data to other disks, or with `drain` 0 cancels that. */
int sp_disk_drain(sp_cluster* cluster, uint32_t disk, int drain);

/*
 * Releases the drive and removes the disk from the cluster, which rebuilds its copies at once.
 * SP_EBUSY: it is up and not drained, or has the only copy of something. `force` overrides both,
 * and gives up that data.
 */
int sp_disk_forget(sp_cluster* cluster, uint32_t disk, int force);

/* ------------------------------------------------------------------------------------- events */

enum sp_event_type {
  SP_FINDING_APPEARED = 1, /* also for those that exist at first, and if the severity changes */
  SP_FINDING_ENDED = 2,
  SP_VOLUME_RESIZED = 3,
  SP_VOLUME_FENCED = 4, /* the handles of this connection fail from now on; open it again */
  SP_EVENTS_LOST = 5    /* 10000 were waiting, and were dropped; read the state again */
};

typedef struct sp_event {
  int type;
  const char* text;          /* for people */
  const sp_finding* finding; /* NULL unless it is about one */
  const char* volume;        /* its name */
  const char* global_id;
  uint64_t size; /* after a resize */
} sp_event;

typedef struct sp_watch sp_watch;
typedef int (*sp_event_visitor)(void* context, const sp_event* event);

/*
 * Follows the cluster's events, which arrive within about two seconds. While metadata does not
 * answer, there is the finding "metadata-unreachable".
 *
 * `visit` is called on a thread of this watch, and may call the library; its result is ignored.
 * If it is NULL, events wait for sp_watch_poll().
 */
int sp_watch_open(sp_cluster* cluster, sp_event_visitor visit, void* context, sp_watch** watch);

/* A descriptor that is readable while events wait. Do not read or close it. */
int sp_watch_fd(const sp_watch* watch);

/*
 * Visits the waiting events. If there are none, first waits up to `timeout_ms` (negative: no limit)
 * or for a signal. Both functions return SP_EINVAL for a watch with a callback.
 */
int sp_watch_poll(sp_watch* watch, int64_t timeout_ms, sp_event_visitor visit, void* context);

/*
 * Frees the watch, which must precede freeing its cluster. Waits for a running callback, unless
 * that is the caller. NULL is allowed.
 */
void sp_watch_close(sp_watch* watch);

#ifdef __cplusplus
}
#endif
