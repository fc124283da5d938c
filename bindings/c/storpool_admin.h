/*
 * storpool_admin.h - manage volumes, snapshots and placement (libstorpool.so)
 *
 * The conventions of storpool.h apply. Calls block until metadata has answered, for at most the
 * cluster's "timeout" setting, and follow a metadata failover. After SP_ETIMEDOUT a change may or
 * may not have been made.
 *
 * Volumes and snapshots share one name space. "~" followed by a global id also names one.
 *
 * Results go to visitors (see sp_extent_visitor). What a visitor receives is valid until it
 * returns, and its strings are never NULL. In arguments, a NULL string is the same as "".
 *
 * The layouts of these structures never change. storpool_health.h and storpool_backup.h have more
 * calls, and sp_call() reaches everything else.
 */
#pragma once

#include "storpool.h"

#ifdef __cplusplus
extern "C" {
#endif

/* ---------------------------------------------------------------------- volumes and snapshots */

typedef struct sp_volume_info {
  const char* name;
  const char* global_id; /* unchanged by a rename; never reused */
  const char* template_name;
  const char* parent; /* the snapshot that it is based on, or "" */
  uint64_t size;      /* bytes */
  int64_t created;    /* seconds since 1970 */
  uint32_t replication;
  int is_snapshot;
} sp_volume_info;

typedef int (*sp_volume_visitor)(void* context, const sp_volume_info* volume);

/* Creates a thin-provisioned volume. Size 0: the template's. SP_EEXIST: the name is taken. */
int sp_volume_create(sp_cluster* cluster, const char* name, uint64_t size,
                     const char* template_name);

/* Creates volume `name` with the contents of `source`, a snapshot or a volume. Copies no data. */
int sp_volume_clone(sp_cluster* cluster, const char* source, const char* name);

/* Changes the size. Shrinking discards data, and is refused unless `allow_shrink` is set. */
int sp_volume_resize(sp_cluster* cluster, const char* name, uint64_t size, int allow_shrink);

/* Takes a crash-consistent snapshot of `volume`, which may be in use. */
int sp_snapshot_create(sp_cluster* cluster, const char* volume, const char* name);

/* Takes snapshot names[i] of volumes[i], all at one instant. */
int sp_snapshot_create_group(sp_cluster* cluster, const char* const* volumes,
                             const char* const* names, size_t count);

/* Renames a volume or snapshot, also while it is open. */
int sp_volume_rename(sp_cluster* cluster, const char* name, const char* new_name);

/* Discards what was written since `snapshot`. SP_EBUSY: the volume is attached. */
int sp_volume_revert(sp_cluster* cluster, const char* name, const char* snapshot);

/* Gives the volume another template, also while it is open. Its data moves in the background. */
int sp_volume_move(sp_cluster* cluster, const char* name, const char* template_name);

/* SP_EBUSY: it is attached. Clones of a deleted snapshot keep their data. */
int sp_volume_delete(sp_cluster* cluster, const char* name);
int sp_snapshot_delete(sp_cluster* cluster, const char* name);

/*
 * Detaches a volume or snapshot from `client` (0: from all) and waits until the sessions are
 * fenced. SP_EBUSY: it is open there. With `force` it is detached regardless, which also breaks a
 * write lock; the holder's requests then fail with SP_EFENCED.
 */
int sp_volume_detach(sp_cluster* cluster, const char* name, uint32_t client, int force);

/* Visits one volume or snapshot. */
int sp_volume_stat(sp_cluster* cluster, const char* name, sp_volume_visitor visit, void* context);

/* Visits all volumes. */
int sp_volume_list(sp_cluster* cluster, sp_volume_visitor visit, void* context);

/* Visits the snapshots that `volume` is based on, or all snapshots if `volume` is NULL. */
int sp_snapshot_list(sp_cluster* cluster, const char* volume, sp_volume_visitor visit,
                     void* context);

/*
 * Visits the extents in which `snapshot` may differ from its ancestor `since`, in ascending order,
 * adjacent ones merged. If `since` is NULL: the extents that may hold data.
 */
int sp_snapshot_changes(sp_cluster* cluster, const char* snapshot, const char* since,
                        sp_extent_visitor visit, void* context);

/* ---------------------------------------------------------------------------- tags and limits */

typedef struct sp_tag {
  const char* name;
  const char* value;
} sp_tag;

typedef struct sp_volume_settings {
  uint64_t iops;      /* 0: no limit */
  uint64_t bandwidth; /* likewise, in bytes per second */
  const sp_tag* tags;
  size_t tag_count;
} sp_volume_settings;

typedef int (*sp_settings_visitor)(void* context, const sp_volume_settings* settings);

/* An empty value removes the tag. */
int sp_volume_set_tag(sp_cluster* cluster, const char* name, const char* tag, const char* value);
int sp_volume_set_limits(sp_cluster* cluster, const char* name, uint64_t iops, uint64_t bandwidth);
int sp_volume_settings_stat(sp_cluster* cluster, const char* name, sp_settings_visitor visit,
                            void* context);

/* -------------------------------------------------------------------------------------- trash */

typedef struct sp_trashed {
  const char* name; /* that it had */
  const char* global_id;
  uint64_t size;
  uint64_t seconds_left;
} sp_trashed;

typedef int (*sp_trash_visitor)(void* context, const sp_trashed* volume);

/* How long volumes that are deleted from now on can be undeleted; 0: not at all. */
int sp_trash_set_retention(sp_cluster* cluster, uint64_t seconds);
int sp_trash_list(sp_cluster* cluster, sp_trash_visitor visit, void* context);
/* `name` is its former one, or "~" and its global id. Without `new_name` it gets the former. */
int sp_trash_undelete(sp_cluster* cluster, const char* name, const char* new_name);
int sp_trash_purge(sp_cluster* cluster, const char* name);

/* ------------------------------------------------------------------------------------- tokens */

enum sp_role { SP_ROLE_READ = 1, SP_ROLE_OPERATE = 2, SP_ROLE_ADMIN = 3 };

/* `authority` is the CA certificate, in PEM form, by which the token's user verifies metadata. */
typedef int (*sp_token_visitor)(void* context, const char* token, const char* authority);

/* Visits the new token once; it cannot be read again. `lifetime_s` 0: it never expires. */
int sp_token_create(sp_cluster* cluster, const char* name, int role, uint64_t lifetime_s,
                    sp_token_visitor visit, void* context);
int sp_token_delete(sp_cluster* cluster, const char* name);

/* ---------------------------------------------------------------------------------- placement */

typedef struct sp_disk {
  uint32_t id;
  uint32_t node;
  const char* fault_set; /* the node's failure domain; "": the node alone */
  uint64_t capacity;     /* bytes available for volume data */
} sp_disk;

/* A placement group: a named set of disks. */
typedef struct sp_group {
  const char* name;
  const uint32_t* disks;
  size_t disk_count;
} sp_group;

/* How many copies a volume has, and which placement groups hold them. */
typedef struct sp_template {
  const char* name;
  uint32_t replication;   /* 1..3 */
  uint32_t min_copies;    /* writes wait while a chain has fewer serving copies; 0: no minimum */
  const char* place_all;  /* "": the group "default" */
  const char* place_head; /* for the copy that is written first; "": place_all */
  const char* place_tail; /* for the copy that serves reads; "": place_all */
  uint64_t size;          /* default size of new volumes; 0: none */
  uint64_t iops;          /* limit for each volume; 0: none */
  uint64_t bandwidth;     /* likewise, in bytes per second */
} sp_template;

/* A replication chain. Both lists of disk ids are ordered from head to tail. */
typedef struct sp_chain {
  const uint32_t* disks; /* where placement wants the copies */
  size_t disk_count;
  const uint32_t* serving; /* the disks that serve a complete copy now */
  size_t serving_count;
} sp_chain;

typedef int (*sp_disk_visitor)(void* context, const sp_disk* disk);
typedef int (*sp_group_visitor)(void* context, const sp_group* group);
typedef int (*sp_template_visitor)(void* context, const sp_template* settings);
typedef int (*sp_chain_visitor)(void* context, const sp_chain* chain);

int sp_disk_list(sp_cluster* cluster, sp_disk_visitor visit, void* context);

/* Creates the group, or gives it exactly these disks. Data moves in the background. */
int sp_group_put(sp_cluster* cluster, const sp_group* group);
int sp_group_list(sp_cluster* cluster, sp_group_visitor visit, void* context);
int sp_group_delete(sp_cluster* cluster, const char* name);

/* Creates or updates the template. Of an update, only min_copies affects existing volumes. */
int sp_template_put(sp_cluster* cluster, const sp_template* settings);
int sp_template_list(sp_cluster* cluster, sp_template_visitor visit, void* context);
int sp_template_delete(sp_cluster* cluster, const char* name);

/* Visits the N chains of a volume or snapshot. Its 32 MiB chunk c is on chain c mod N. */
int sp_volume_chains(sp_cluster* cluster, const char* name, sp_chain_visitor visit, void* context);

/* ------------------------------------------------------------------ planning without a cluster */

/* The capacity that a device of this size has as a disk; 0 if it is too small. */
uint64_t sp_disk_capacity(uint64_t device_size);

typedef struct sp_plan_input {
  const sp_disk* disks;
  size_t disk_count;
  const sp_group* groups; /* unless it is listed here, "default" has all disks */
  size_t group_count;
  const sp_template* settings;
  const uint32_t* lost_nodes; /* fail together after the data was placed */
  size_t lost_node_count;
} sp_plan_input;

typedef struct sp_plan_result {
  /* With lost nodes, `serving` has the surviving copies and `disks` the chain after the rebuild. */
  const sp_chain* chains;
  size_t chain_count;
  uint64_t capacity;    /* bytes of volume data until the first disk is full, after the rebuild */
  const char* obstacle; /* why some chains cannot get all their copies back, or "" */
} sp_plan_result;

typedef int (*sp_plan_visitor)(void* context, const sp_plan_result* plan);

/*
 * Places a template on empty disks with the code that metadata uses, and visits the result once.
 * SP_ENOSPC: the groups span too few failure domains. SP_ENOENT: an unknown group, disk or node.
 */
int sp_plan(const sp_plan_input* input, sp_plan_visitor visit, void* context);

/* ---------------------------------------------------------------------------- any other command */

/*
 * Calls a non-streaming method of the gRPC services storpool.Admin and storpool.Backups, such as
 * "DiskScrub". Request and answer use protobuf's JSON mapping; a NULL request is "{}". Unless
 * `answer` is NULL, *answer receives a string to release with sp_free(), or NULL on failure.
 */
int sp_call(sp_cluster* cluster, const char* method, const char* request, char** answer);
void sp_free(char* answer);

#ifdef __cplusplus
}
#endif
