/*
 * storpool_appliance.h - a whole cluster inside the process (libstorpool_appliance.so)
 *
 * An appliance runs metadata, one storage node for each disk, and clients on its own threads.
 * libstorpool_appliance.so also contains all of libstorpool.so: link it instead of that library.
 * The conventions of storpool.h apply.
 */
#pragma once

#include "storpool.h"

#ifdef __cplusplus
extern "C" {
#endif

typedef struct sp_appliance sp_appliance;

/* An appliance that is not running yet. NULL if there is no memory. */
sp_appliance* sp_appliance_new(void);

/*
 * Before sp_appliance_open(). Copies `value`. Keys:
 *
 *     admin       "host:port" for storpoolctl and gRPC. Default: a free port of 127.0.0.1. Callers
 *                 authenticate with the cluster file, DIRECTORY/appliance/cluster.
 *     nbd         "host:port" at which exported volumes are served over NBD. Port 0: any free one.
 *     nbd_tls     a directory of certificates or a file of keys; NBD then requires TLS.
 *     iscsi       "host:port" at which exported volumes are iSCSI targets.
 *     iscsi_chap  a file of accounts; initiators must then authenticate.
 *     vhost       a directory in which exported volumes have vhost-user-blk sockets.
 *     metrics     "host:port" of the dashboard and of /metrics, on hosts that run metadata.
 *     disk_key    encrypts the disks that are formatted: a file, which the first start creates if
 *                 it is missing, "credential:NAME" or "command:PROGRAM". Keep it off the disks.
 *     recovery_key  likewise a second key of each disk, which is not created. Give it at the first
 *                 start and then remove it from the machine; given again, it replaces a lost key.
 *     memory      bytes for the index caches of all disks, at least 64 MiB for each. Default:
 *                 256 MiB for each. A disk needs 24 MiB more for each TiB.
 *
 * For sp_appliance_create_cluster() and sp_appliance_join_cluster(), which ignore "admin":
 *
 *     cluster_name, hostname, site, rack, address, port   as for "storpoolctl cluster create"
 *     replace     a lost host whose place a join takes, as for "storpoolctl cluster join"
 *     force       "yes": even if only that host's missing disks have some current data
 *
 * The name of a new cluster is random unless it is set. It is part of iSCSI target names, so one
 * that is set must be unique among all clusters that an initiator sees.
 */
int sp_appliance_set(sp_appliance* appliance, const char* key, const char* value);

/*
 * Before sp_appliance_open(): names a block device or file, in any order. If `path`
 * does not exist and `create_size` is not 0, a file of that many bytes is created.
 */
int sp_appliance_add_disk(sp_appliance* appliance, const char* path, uint64_t create_size);

typedef struct sp_drive {
  const char* path; /* as for sp_appliance_add_disk() */
  uint64_t create_size;
  const char* journal; /* likewise a flash journal for a hard disk; NULL: it keeps what it has */
  uint64_t journal_create_size;
} sp_drive;

/*
 * Before sp_appliance_open(): as sp_appliance_add_disk(). Afterwards: formats the drive if it is
 * blank, starts to use it, and stores its disk's id in *disk, unless that is NULL. Later starts use
 * such a drive, listed or not, until it is forgotten (sp_disk_forget).
 */
int sp_appliance_add_drive(sp_appliance* appliance, const sp_drive* drive, uint32_t* disk);

/*
 * Adds a drive to the placement groups of `old_disk`, which belongs to this appliance. If that disk
 * is up, it is drained: forget it when it has no chains left. Otherwise it is forgotten at once,
 * and the drive may have its path.
 */
int sp_appliance_replace_drive(sp_appliance* appliance, uint32_t old_disk, const sp_drive* drive,
                               uint32_t* disk);

typedef struct sp_replace_options {
  int force;   /* gives up an old disk that is out even if no other copy of its data is up */
  int dry_run; /* only checks */
  /* Called on another thread during a drain, unless NULL. 0 ends the wait with SP_EBUSY. */
  int (*progress)(void* user, uint64_t bytes_left);
  void* user;
} sp_replace_options;

/*
 * As sp_appliance_replace_drive(), but waits until the old disk is empty, and forgets it. Refused
 * beforehand if that disk cannot be drained, or is out with the last copy of anything. After an
 * interruption, repeat the call. `options` may be NULL.
 */
int sp_appliance_replace_drive_wait(sp_appliance* appliance, uint32_t old_disk,
                                    const sp_drive* drive, const sp_replace_options* options,
                                    uint32_t* disk);

/*
 * Creates the cluster in `directory`, or restarts the one that is there. Blank disks are formatted.
 * Disks that are in no placement group join the group "default". If a known disk is missing or has
 * failed, the appliance logs that and starts without it. Locks of an earlier run end.
 *
 * Refused, with nothing changed: a disk that holds anything else (SP_EEXIST), a directory of a
 * newer release, and a directory, disk or address in use.
 */
int sp_appliance_open(sp_appliance* appliance, const char* directory);

/*
 * As sp_appliance_open(), but if the directory is lost, first makes it again from the disks.
 * Volumes, snapshots, templates, tokens and exports return; backup locations and schedules do not,
 * and the cluster file is new. SP_EBUSY: a disk is missing. `force` goes on without it, and loses
 * the writes that only it had. A host of a cluster joins again with its disks instead.
 */
int sp_appliance_recover(sp_appliance* appliance, const char* directory, int force);

/*
 * Instead of sp_appliance_open(): makes this process one host of a cluster that spans several, as
 * "storpoolctl cluster create" and "cluster join" do. A host with disks needs etcd in PATH.
 *
 * The same call restarts the host, even if the token has expired, and finishes a call that was
 * interrupted. It waits for metadata's quorum, for two minutes at most, and treats drives and locks
 * as sp_appliance_open() does. An empty list of drives means those of the last start.
 */
int sp_appliance_create_cluster(sp_appliance* appliance, const char* directory);
int sp_appliance_join_cluster(sp_appliance* appliance, const char* directory, const char* token);

/*
 * Likewise, without drives: the host only votes in metadata, so that two hosts or two sites can
 * fail over. It needs etcd in PATH. SP_EEXIST: the cluster has another witness.
 */
int sp_appliance_join_as_witness(sp_appliance* appliance, const char* directory, const char* token);

/*
 * Restarts a surviving host after metadata has lost its quorum for good, as "storpoolctl cluster
 * continue" does. `without` names the lost hosts, separated by commas; they must be off, and stay
 * off. With NULL it changes nothing, and its error names the hosts that do not answer and the
 * volumes that may lose writes. Volumes whose current data only the lost hosts have stay down.
 *
 * The setting "force" gives that data up, and takes NULL to mean all hosts that do not answer.
 * SP_EBUSY: metadata has a quorum, or a lost host answers. It can be repeated until all volumes
 * serve. Later starts use the host's usual call.
 */
int sp_appliance_continue_cluster(sp_appliance* appliance, const char* directory,
                                  const char* without);

/* `hosts`: those that are still awaited, separated by commas. Returns 0 to stop waiting. */
typedef int (*sp_rebuild_waiter)(void* context, const char* token, const char* hosts);

/*
 * Brings a cluster back from this host's drives after all hosts have lost their directories, as
 * "storpoolctl cluster rebuild" does. Call it on one host. No drive is erased, and the log names
 * what may be lost. `cluster_file` is a copy of the former one; with NULL there is a new secret.
 * The setting "force" does without those of the host's drives that are not listed.
 *
 * It returns when each other host with disks has called sp_appliance_join_cluster() with its
 * drives. Until then it calls `wait` twice a second on another thread, with the token for that.
 * SP_EBUSY: `wait` has returned 0, or a host of the cluster still answers. The same call finishes
 * an interrupted one, and restarts the host later. If a host is permanently lost, call
 * sp_appliance_continue_cluster() instead. A join waits 15 minutes at most for the other hosts.
 */
int sp_appliance_rebuild_cluster(sp_appliance* appliance, const char* directory,
                                 const char* cluster_file, sp_rebuild_waiter wait, void* context);

#define SP_JOIN_TOKEN_MAX 4097

/*
 * Writes a token with which other hosts can join for `lifetime_s` seconds (0: an hour) into
 * `token`, which has SP_JOIN_TOKEN_MAX bytes. SP_EINVAL after sp_appliance_open().
 */
int sp_appliance_join_token(sp_appliance* appliance, uint64_t lifetime_s, char* token);

/* The connected cluster, or NULL if the appliance is not open. Do not free it. */
sp_cluster* sp_appliance_cluster(sp_appliance* appliance);

/* The addresses with the ports that were bound, or "". Valid while the appliance lives. */
const char* sp_appliance_admin_address(const sp_appliance* appliance);
const char* sp_appliance_nbd_address(const sp_appliance* appliance);

/*
 * Serves a volume (or a snapshot, read-only) over NBD, under its name, iSCSI and vhost-user-blk,
 * also after a restart. SP_EINVAL: none of "nbd", "iscsi" and "vhost" is set.
 */
int sp_appliance_export(sp_appliance* appliance, const char* name);

/* Stops serving it. SP_EBUSY: a host is connected to it. */
int sp_appliance_unexport(sp_appliance* appliance, const char* name);

/* Where an exported volume is; "" for a protocol that is not served. */
typedef struct sp_export {
  const char* volume;
  const char* nbd_uri;
  const char* iscsi_target;
  const char* vhost_socket;
} sp_export;

typedef int (*sp_export_visitor)(void* context, const sp_export* exported);

int sp_appliance_export_list(sp_appliance* appliance, sp_export_visitor visit, void* context);

/* A directory or bucket for backups; docs/operations/backup.md describes the members. */
typedef struct sp_location {
  const char* name;
  const char* url;
  const char* key_file; /* NULL: backups are not encrypted */
  const char* access_key_id;
  const char* secret_access_key;
  const char* region;
  const char* ca_file;
} sp_location;

/*
 * Adds a location or changes its settings, unless it cannot be read with them. The appliance keeps
 * them in its directory, and from now on runs the jobs and schedules of storpool_backup.h. In a
 * cluster, give every location to each host that has one: one of them works at a time.
 */
int sp_appliance_add_location(sp_appliance* appliance, const sp_location* location);

/*
 * Waits up to `timeout_ms` (negative: no limit) for a failure that only a restart repairs, such as
 * a directory that can no longer be written. Returns that error, or SP_OK if there was none.
 */
int sp_appliance_wait(sp_appliance* appliance, int64_t timeout_ms);

/* Shuts down cleanly and frees. All volumes must be closed. NULL is allowed. */
void sp_appliance_free(sp_appliance* appliance);

#ifdef __cplusplus
}
#endif
