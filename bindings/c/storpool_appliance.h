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
 *
 * For sp_appliance_create_cluster() and sp_appliance_join_cluster(), which ignore "admin":
 *
 *     cluster_name, hostname, rack, address, port   as for "storpoolctl cluster create"
 */
int sp_appliance_set(sp_appliance* appliance, const char* key, const char* value);

/*
 * Before sp_appliance_open(): names a block device or file, in any order. If `path`
 * does not exist and `create_size` is not 0, a file of that many bytes is created.
 */
int sp_appliance_add_disk(sp_appliance* appliance, const char* path, uint64_t create_size);

/*
 * Creates the cluster in `directory`, or restarts the one that is there. Blank disks are formatted.
 * Disks that are in no placement group join the group "default". If a known disk is missing or has
 * failed, the appliance logs that and starts without it.
 *
 * Refused, with nothing changed: a disk that holds anything else (SP_EEXIST), a directory of a
 * newer release, and a directory, disk or address in use.
 */
int sp_appliance_open(sp_appliance* appliance, const char* directory);

/*
 * Instead of sp_appliance_open(): makes this process one host of a cluster that spans several, as
 * "storpoolctl cluster create" and "cluster join" do. A host with disks needs etcd in PATH.
 *
 * The same call restarts the host, even if the token has expired, and finishes a call that was
 * interrupted. It waits for metadata's quorum, for two minutes at most.
 */
int sp_appliance_create_cluster(sp_appliance* appliance, const char* directory);
int sp_appliance_join_cluster(sp_appliance* appliance, const char* directory, const char* token);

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
 * Serves a volume (or a snapshot, read-only) over NBD, under its name, and iSCSI, also after a
 * restart. SP_EINVAL: neither "nbd" nor "iscsi" is set.
 */
int sp_appliance_export(sp_appliance* appliance, const char* name);

/* Stops serving it. SP_EBUSY: a host is connected to it. */
int sp_appliance_unexport(sp_appliance* appliance, const char* name);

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
