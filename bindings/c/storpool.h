/*
 * storpool.h - volumes of a storpool cluster for any program (libstorpool.so)
 *
 *     sp_cluster *cluster;
 *     if (sp_connect(NULL, 10000, &cluster) != SP_OK) puts(sp_last_message());
 *     sp_volume *volume;
 *     sp_volume_open(cluster, "data", SP_READ_WRITE, 10000, &volume);
 *     sp_write(volume, buffer, 4096, 0);
 *     sp_volume_close(volume);
 *     sp_cluster_free(cluster);
 *
 * storpool_admin.h, storpool_health.h and storpool_backup.h manage a cluster. storpool_appliance.h
 * runs one in the process.
 *
 * WHAT IS PROMISED
 *     A write, trim or write of zeroes that has completed without an error is durable on every
 *     serving mirror of its data and is seen by every later read, of any client. Nothing needs to
 *     be flushed. A write is split at multiples of 32 MiB of the volume, and
 *     into pieces of at most 1 MiB; each piece is atomic: done in whole or not at all.
 *     Requests that overlap and are under way at the same time are done in an order of the
 *     cluster's choosing; whoever needs an order waits for completions. Bytes read have been
 *     checked against the checksums that were made when they were written.
 *
 *     A request ends when the cluster has answered it, or when the session of its volume has ended:
 *     never because time has passed, unless sp_volume_set_timeout() asks for that. While mirrors
 *     fail over, requests wait and then succeed; the library sends them again itself, and each is
 *     done once.
 *
 * THREADS
 *     Every function may be called from any thread, unless its description says otherwise. Each
 *     connected cluster has one thread of the library's, on which callbacks run, one at a time. A
 *     callback must not wait: it may call all functions with "aio" in their name and those that
 *     only ask (size, message); the others answer SP_EDEADLOCK there and change nothing.
 *     Requests of all threads go to that thread through one queue, in the order of the calls; those
 *     that are made while it is busy wake it once. What is written is copied there once; what is
 *     read goes to the caller's memory directly.
 *     A handle may be freed or closed once, when no other thread is in a call with it.
 *     The library's threads take none of the program's signals. A thread that waits in a call still
 *     gets them, and goes on waiting after a handler. The library raises no SIGPIPE.
 *
 * FORK
 *     A child of fork() can connect if the parent had freed all its connected clusters before the
 *     fork. Otherwise connecting, and every call on an inherited handle, returns SP_EUNAVAILABLE.
 *     If the parent has ever connected, only one of the two may use the library at a time, or both
 *     can crash. Until the child exits or calls exec(), it holds an appliance's directory, disks
 * and ports. So fork workers before the first use.
 *
 * ERRORS
 *     Functions return SP_OK (0), or one of the negative numbers of enum sp_error: sp_strerror()
 *     has a text for each. The number decides what to do; what exactly happened, to which named
 *     thing, and the way out, is said for people: by sp_last_message() after a call that failed,
 *     and by the message that a completion brings.
 *
 * STABILITY
 *     Numbers and signatures of this header do not change; new ones may be added at the end.
 *     Handles are opaque. All symbols have the version STORPOOL_0.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The version of this header: major << 16 | minor. */
#define SP_VERSION 0x00000004u
/* That of the library in use. Less than SP_VERSION: functions of this header may be missing. */
uint32_t sp_version(void);

/* ------------------------------------------------------------------------------------- errors */

enum sp_error {
  SP_OK = 0,
  SP_EINVAL = -1,    /* an argument is wrong: no multiple of 512, beyond the end, an unknown key */
  SP_ENOENT = -2,    /* no such volume, snapshot, template or placement group */
  SP_EACCES = -3,    /* metadata refuses the client, or the volume was opened read-only */
  SP_EBUSY = -4,     /* in use: locked, attached in another mode, or being detached */
  SP_ENOSPC = -5,    /* the cluster has no room: nothing of the request was done */
  SP_EIO = -6,       /* all copies of the data are damaged or lost */
  SP_EFENCED = -7,   /* the session ended: detached by force, or taken over. Open again if right */
  SP_ETIMEDOUT = -8, /* no answer in time from metadata, or see sp_volume_set_timeout() */
  SP_EUNAVAILABLE = -9, /* not connected; or the volume is being closed; or after a fork */
  SP_EDEADLOCK = -10,   /* a call that waits, from within a callback */
  SP_EINTERNAL = -11,   /* a bug of the library: the message says more */
  SP_EEXIST = -12,      /* the name is taken */
  SP_ENOTSUP = -13      /* the cluster or this release lacks the feature */
};

/*
 * A short English text for a result ("no such volume"). Never NULL, also for numbers that are none;
 * static, not to be freed.
 */
const char* sp_strerror(int error);

/* The closest errno value (positive) to a result; 0 for SP_OK. */
int sp_errno(int error);

/*
 * Why the calling thread's last failed call failed: the object, the cause and the remedy. Never
 * NULL. Valid until this thread next calls the library.
 */
const char* sp_last_message(void);

/*
 * Empty, unless the calling thread's last admin command withdrew access, and most nodes with disks
 * could not store that: it is in effect, but a metadata restore could undo it. Never NULL. Valid
 * until this thread next calls the library. Since version 4.
 */
const char* sp_last_warning(void);

typedef struct sp_remedy {
  const char* text;
  const char* commands; /* for a shell, one on each line; words in capitals are placeholders */
  const char* machine;  /* where to run them, such as "node 3"; "": anywhere */
} sp_remedy;

typedef struct sp_error_object {
  const char* kind; /* "volume" */
  const char* name; /* its name, ID or path */
} sp_error_object;

/* See docs/reference/errors.md. Later releases may add members at the end. */
typedef struct sp_error_details {
  const char* reason; /* "writeLocked"; "": none */
  const sp_error_object* objects;
  size_t object_count;
  const sp_remedy* remedies;
  size_t remedy_count;
  const char* json; /* the same fields of ApiError, in which remedies also have their steps */
} sp_error_details;

/*
 * What programs can read of the failure that sp_last_message() describes. Calls `visit` once; the
 * details are valid until it returns. Since version 4.
 */
void sp_last_error(void (*visit)(void* context, const sp_error_details* details), void* context);

/* ------------------------------------------------------------------------------------ logging */

enum sp_log_level { SP_LOG_DEBUG = 0, SP_LOG_INFO = 1, SP_LOG_WARNING = 2, SP_LOG_ERROR = 3 };

/* Runs on any thread, one call at a time. Must not block or call the library. */
typedef void (*sp_logger)(void* context, int level, const char* component, const char* text);

/*
 * Sends the library's log lines of `level` and above to `logger`, for the whole process. This
 * includes the lines of gRPC (component "grpc"), which otherwise go to standard error. NULL removes
 * the logger. The previous logger is not called after this function returns.
 */
void sp_set_logger(int level, sp_logger logger, void* context);

/* ------------------------------------------------------------------------------------ cluster */

typedef struct sp_cluster sp_cluster;

/*
 * Connects with this machine's settings and a leased client id: sp_cluster_new(),
 * sp_cluster_configure() and sp_cluster_connect() in one call. On failure *cluster is NULL.
 */
int sp_connect(const char* config_file, int64_t timeout_ms, sp_cluster** cluster);

/*
 * A cluster that is not connected yet. NULL if there is no memory. To be freed by
 * sp_cluster_free().
 */
sp_cluster* sp_cluster_new(void);

/*
 * Before sp_cluster_connect(): how to reach the cluster. Copies `value`. Keys:
 *
 *     metadata   addresses of the metadata daemons, "host:port", separated by commas. Required.
 *     client     the number of this client, 1..4095: one process at a time has it. A second one
 *                is refused, and the first goes on. Or "auto": metadata leases an id to this
 *                connection (feature level 4), and detaches its volumes if the process dies.
 *                Required.
 *     cluster    the cluster file, which says which cluster it is and holds its secret: made by
 *                `storpoolctl metadata init`. Required.
 *     token      in place of "cluster" and "client", for management only: no volume can be opened.
 *                It needs "authority".
 *     encryption "auto", the default: the talk with metadata is encrypted, unless that is of a
 *                release without TLS; "control": it always is; "data": so are reads and writes.
 *     authority  a PEM file: who has signed metadata's certificate, if not the cluster itself.
 *     log        "error", "warning", "info" or "debug": how much is said on standard error;
 *                "none", the default: nothing.
 *     timeout    milliseconds that a call of storpool_admin.h may take; negative: no limit.
 *                Default 60000.
 *     host       this machine's name in the cluster, by which direct reads find the nearest copy.
 *                Default: its hostname.
 *     driver     which thread does the I/O: "library", the default, or "caller" (see event loops).
 *     poll       "on": that thread polls between requests instead of sleeping, which is faster and
 *                uses more CPU; "auto": only while it has a core to itself; "off", the default.
 *     never_paused  "true" declares that this virtual machine is never paused or migrated (see
 *                SP_DIRECT_READS). Default "false".
 *
 * SP_EINVAL: unknown key, malformed value, or connected already.
 */
int sp_cluster_set(sp_cluster* cluster, const char* key, const char* value);

/*
 * Fills in the keys that are not set yet from `config_file` or, if that is NULL, from where
 * storpoolctl finds its settings. "client" becomes "auto": the configured id belongs to the
 * machine's storpool_client. SP_EINVAL: the file is unreadable or malformed.
 */
int sp_cluster_configure(sp_cluster* cluster, const char* config_file);

/*
 * Connects and waits until metadata has accepted this client, at most `timeout_ms` milliseconds
 * (negative: for ever). Once. Later losses of the connection mend themselves; volumes go on without
 * it until a node or disk fails: then requests for what lies there wait for metadata. A leased id
 * expires after 30 s of silence: open volumes then give SP_EFENCED, and the next sp_volume_open()
 * leases a new id. No other call for this cluster may be under way.
 *
 * SP_EINVAL: a required key is missing, the cluster file cannot be read, or connected already.
 * SP_EACCES: another cluster, a wrong secret, or another process has had this client's number for
 * some seconds; within these it is SP_ETIMEDOUT, as when nobody answered. The message says which,
 * and names the addresses. SP_EUNAVAILABLE: after a fork, see FORK. After an error it may be
 * called again.
 */
int sp_cluster_connect(sp_cluster* cluster, int64_t timeout_ms);

/* The client id of this connection, configured or leased; 0 if it has none. */
uint32_t sp_cluster_client(const sp_cluster* cluster);

/*
 * What the last call for this cluster or its volumes that failed on this handle had to say: a full
 * sentence that names the thing and the way out. Copies at most `size` bytes, ended by 0, to
 * `text`, and returns the length of the whole (without the 0), as snprintf() does.
 */
size_t sp_cluster_message(const sp_cluster* cluster, char* text, size_t size);

/*
 * Disconnects and frees. All volumes must be closed before (else the process is stopped: requests
 * might refer to freed memory). NULL is allowed. Not from within a callback.
 */
void sp_cluster_free(sp_cluster* cluster);

/* ------------------------------------------------------------------------------------ volumes */

typedef struct sp_volume sp_volume;

enum sp_open_mode {
  SP_READ_ONLY = 0,
  /* Other clients may have the volume attached at the same time, also to write: whoever shares it
   * brings a cluster file system, or some other order of his own. */
  SP_READ_WRITE = 1,
  /* Flag for SP_READ_WRITE: takes the volume's write lock (feature level 4). SP_EBUSY if there is
   * another writer; later writers get SP_EBUSY until this handle is closed or fenced. */
  SP_EXCLUSIVE = 0x100,
  /* Flag: callbacks of this handle run in sp_volume_poll(), not on the library's thread. */
  SP_POLLED = 0x200,
  /* Flag: reads go to the nearest copy, which answers alone (feature level 5). That holds for a
   * snapshot, and for a volume while this client is its only writer. In a virtual machine a volume
   * also needs SP_EXCLUSIVE, or the setting "never_paused". Other reads work as without the flag.
   *
   * One promise is weaker. After the session has been ended by force, reads may succeed until the
   * library learns of it. They show all its completed writes, and none of a session granted
   * afterwards. No change that it begins after such an outdated read takes effect. */
  SP_DIRECT_READS = 0x400
};

/*
 * Attaches volume `name` to this client, waits until it can be used (at most `timeout_ms`, as
 * above), and stores a handle in *volume (NULL if it fails). A volume that is attached to this
 * client in the same mode already is taken as it is. `name` may be that of a snapshot, which is
 * opened SP_READ_ONLY; one without a name is "~" and its global id.
 *
 * Threads may open and close one volume as they like: while one detaches it, another one's open
 * waits.
 *
 * SP_ENOENT; SP_EBUSY: this client has it in the other mode, or somebody else is detaching it;
 * SP_ETIMEDOUT: then it is detached again, which may take another second; SP_EUNAVAILABLE: not
 * connected.
 *
 * While it is open, a plain `storpoolctl detach` is refused; one with force ends the session:
 * SP_EFENCED.
 */
int sp_volume_open(sp_cluster* cluster, const char* name, int mode, int64_t timeout_ms,
                   sp_volume** volume);

/*
 * Its size now, in bytes, a multiple of 512. It may grow while the volume is open: requests up to
 * the new end work at once. After the session has ended: what it was last.
 */
uint64_t sp_volume_size(const sp_volume* volume);

/*
 * Waits for the requests under way and their callbacks, detaches the volume unless another handle
 * of this process has it open, and frees the handle, whatever is returned. Requests that callbacks
 * make meanwhile are refused: SP_EUNAVAILABLE. NULL is allowed. Not from within a callback
 * (SP_EDEADLOCK: the only result after which the handle still lives).
 *
 * SP_ETIMEDOUT: metadata has not confirmed the detach within 10 s. The library keeps trying until
 * the cluster is freed.
 */
int sp_volume_close(sp_volume* volume);

/*
 * Closes the volume from anywhere: at once if that is possible, otherwise after the calling
 * callback has returned. Then calls `released`, unless it is NULL, perhaps on another thread; that
 * may free the cluster. sp_cluster_free() waits for such a close.
 */
void sp_volume_release(sp_volume* volume, void (*released)(void* context), void* context);

/*
 * Limits how long requests wait, including those in flight; negative, the default: no limit. A
 * failover takes some seconds, so choose well above that. sp_volume_close() then takes at most
 * about twice as long.
 *
 * When a request is late, the session ends: all requests of this connection's handles of the volume
 * fail with SP_ETIMEDOUT, now and later, and their buffers are left alone. Each piece of an
 * abandoned write is done whole or not at all, and may still be done until the volume is detached.
 * The library detaches it as soon as the cluster answers, and opening it again waits for that: from
 * then on its contents change only through new requests.
 */
int sp_volume_set_timeout(sp_volume* volume, int64_t timeout_ms);

/* ------------------------------------------------------------------------- requests that wait */

/*
 * Offsets and sizes are in bytes and multiples of 512; [offset, offset + size) lies within the
 * volume; any size above 0 is allowed (multiples of 4096 on their borders are fastest). They return
 * when the request has ended.
 *
 * SP_EINVAL, SP_EACCES (a change to a volume opened SP_READ_ONLY), SP_ENOSPC, SP_EIO, SP_EFENCED,
 * SP_ENOENT (the volume was deleted), SP_EUNAVAILABLE, SP_EDEADLOCK.
 *
 * After an error a read has left anything in `buffer`; a write of more than one piece (see above)
 * may have done some of them, and each piece in whole or not at all. After SP_EFENCED an unfinished
 * change may have been done or not, but will not be done later.
 */
int sp_read(sp_volume* volume, void* buffer, size_t size, uint64_t offset);
int sp_write(sp_volume* volume, const void* buffer, size_t size, uint64_t offset);

/* The bytes read as zeroes from now on and take no room. Both do the same; size may be anything. */
int sp_trim(sp_volume* volume, uint64_t size, uint64_t offset);
int sp_write_zeroes(sp_volume* volume, uint64_t size, uint64_t offset);

/*
 * Returns when all that had completed before is durable: at once, since it is. For programs that
 * run on other storage too.
 */
int sp_flush(sp_volume* volume);

/* Vectored I/O. Buffers may have any sizes whose sum is a multiple of 512. */
int sp_readv(sp_volume* volume, const struct iovec* buffers, int count, uint64_t offset);
int sp_writev(sp_volume* volume, const struct iovec* buffers, int count, uint64_t offset);

/*
 * Visitors run on the calling thread before the call returns, and may call the library. They return
 * 0 to continue; any other value ends the call, which returns that value.
 */
typedef int (*sp_extent_visitor)(void* context, uint64_t offset, uint64_t size);

/*
 * Visits the allocated extents within a range, in ascending order, adjacent ones merged. The rest
 * reads as zeroes. For changed extents see sp_snapshot_changes().
 */
int sp_extents(sp_volume* volume, uint64_t size, uint64_t offset, sp_extent_visitor visit,
               void* context);

/* ------------------------------------------------------------------- requests that call back */

/*
 * Called once for each request that was accepted, on the library's thread, when it has ended.
 * `context` is what the request was given; `message` says what happened if `error` is not SP_OK
 * ("" else), and is valid during the call only. See THREADS.
 */
typedef void (*sp_done)(void* context, int error, const char* message);

/*
 * As above, but return at once: SP_OK: `done` will be called, never from within this call; an
 * error: it will not. That a request goes beyond the end of the volume is told to `done`. `buffer`
 * must stay, and for a write stay unchanged, until then. As many as fit in memory may be under way;
 * 32 to 128 on a volume keep a cluster busy.
 */
int sp_aio_read(sp_volume* volume, void* buffer, size_t size, uint64_t offset, sp_done done,
                void* context);
int sp_aio_write(sp_volume* volume, const void* buffer, size_t size, uint64_t offset, sp_done done,
                 void* context);
int sp_aio_trim(sp_volume* volume, uint64_t size, uint64_t offset, sp_done done, void* context);
int sp_aio_write_zeroes(sp_volume* volume, uint64_t size, uint64_t offset, sp_done done,
                        void* context);
int sp_aio_flush(sp_volume* volume, sp_done done, void* context);
/* The array `buffers` is copied; the memory that it points to must stay valid. */
int sp_aio_readv(sp_volume* volume, const struct iovec* buffers, int count, uint64_t offset,
                 sp_done done, void* context);
int sp_aio_writev(sp_volume* volume, const struct iovec* buffers, int count, uint64_t offset,
                  sp_done done, void* context);

/* -------------------------------------------------------------------------------- event loops */

/*
 * With the setting "driver" = "caller", the program's own threads do the I/O, and no other thread
 * wakes for a request. Every volume is then SP_POLLED. sp_aio_*() only queues a request:
 * sp_volume_poll() sends all that are queued, receives the answers and runs the callbacks. So call
 * it after submitting, and whenever sp_volume_fd() is readable; it may then find nothing complete.
 * Calls that wait work as usual. One thread at a time drives a cluster, so connect once for each
 * thread that does I/O. While nobody polls, a thread of the library's keeps the connection alive.
 */

/*
 * A descriptor that is readable while completions wait for sp_volume_poll(), and while the caller
 * drives also when the connection has other work. It belongs to the handle: do not read or close
 * it. SP_EINVAL unless the volume was opened with SP_POLLED.
 */
int sp_volume_fd(const sp_volume* volume);

/*
 * Runs the callbacks of completed requests on the calling thread and returns their number, or an
 * error. If there are none, first waits up to `timeout_ms` (0: not at all; negative: no limit).
 * A signal ends the wait. These callbacks may make blocking calls, except closing their own volume
 * (SP_EDEADLOCK). sp_volume_close() runs the callbacks that are still outstanding.
 */
int sp_volume_poll(sp_volume* volume, int64_t timeout_ms);

#ifdef __cplusplus
}
#endif
