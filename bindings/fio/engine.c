/*
 * An external I/O engine for fio (README.md). Each job has its own connection and drives it, so a
 * request involves no other thread.
 */
#include <fio.h>
#include <optgroup.h>
#include <storpool.h>

enum { TIMEOUT_MS = 20000 };

struct options {
  void* unused; /* fio takes offset 0 for "no option" */
  char* volume;
  char* config;
  char* settings;
  unsigned int exclusive;
  unsigned int direct_reads;
};

#define OPTION(member, kind, initial, text)                                                      \
  {                                                                                              \
    .name = #member, .lname = #member, .type = (kind), .off1 = offsetof(struct options, member), \
    .def = (initial), .help = (text), .category = FIO_OPT_C_ENGINE, .group = FIO_OPT_G_INVALID   \
  }

static struct fio_option options[] = {
    OPTION(volume, FIO_OPT_STR_STORE, NULL, "Name of the volume or snapshot"),
    OPTION(config, FIO_OPT_STR_STORE, NULL, "Configuration file; default: this machine's"),
    OPTION(settings, FIO_OPT_STR_STORE, NULL, "KEY=VALUE of sp_cluster_set, separated by spaces"),
    OPTION(exclusive, FIO_OPT_BOOL, "0", "Take the volume's write lock"),
    OPTION(direct_reads, FIO_OPT_BOOL, "1", "Read from the nearest copy"),
    {.name = NULL}};

struct job {
  sp_cluster* cluster;
  sp_volume* volume;
  struct io_u** completed; /* the first `reported` were counted by the last get_events */
  unsigned int count, reported;
};

static int failed(struct thread_data* td, int error) {
  log_err("storpool: %s\n", sp_last_message());
  td_verror(td, sp_errno(error), "storpool");
  return 1;
}

static int apply_settings(sp_cluster* cluster, const char* settings) {
  char* copy = strdup(settings != NULL ? settings : "");
  char* rest = NULL;
  int error = SP_OK;
  for (char* key = strtok_r(copy, " ", &rest); key != NULL && error == SP_OK;
       key = strtok_r(NULL, " ", &rest)) {
    char* value = strchr(key, '=');
    if (value != NULL) *value++ = '\0';
    error = sp_cluster_set(cluster, key, value != NULL ? value : "");
  }
  free(copy);
  return error;
}

static int open_volume(struct thread_data* td, struct job* job, int mode) {
  const struct options* o = td->eo;
  int error = sp_cluster_set(job->cluster, "driver", "caller");
  if (error == SP_OK) error = apply_settings(job->cluster, o->settings);
  if (error == SP_OK) error = sp_cluster_configure(job->cluster, o->config);
  if (error == SP_OK) error = sp_cluster_connect(job->cluster, TIMEOUT_MS);
  if (error != SP_OK) return error;
  const int flags = SP_POLLED | (o->direct_reads ? SP_DIRECT_READS : 0);
  error = sp_volume_open(job->cluster, o->volume, mode | flags, TIMEOUT_MS, &job->volume);
  if (error != SP_EINVAL || td_write(td) || td_trim(td)) return error;
  /* A snapshot. */
  return sp_volume_open(job->cluster, o->volume, SP_READ_ONLY | flags, TIMEOUT_MS, &job->volume);
}

static void clean_up(struct thread_data* td) {
  struct job* job = td->io_ops_data;
  if (job == NULL) return;
  const int error = sp_volume_close(job->volume);
  if (error != SP_OK) failed(td, error);
  sp_cluster_free(job->cluster);
  free((void*)job->completed);
  free(job);
  td->io_ops_data = NULL;
}

static int begin(struct thread_data* td, int mode) {
  struct job* job = td->io_ops_data = calloc(1, sizeof *job);
  job->completed = (struct io_u**)calloc(td->o.iodepth, sizeof *job->completed);
  job->cluster = sp_cluster_new();
  const int error = open_volume(td, job, mode);
  if (error == SP_OK) return 0;
  failed(td, error);
  clean_up(td);
  return 1;
}

/* Only learns the size: fio may still reject the job, and would then leave the volume attached. */
static int set_up(struct thread_data* td) {
  if (((struct options*)td->eo)->volume == NULL) {
    log_err("storpool: the job needs volume=NAME\n");
    return 1;
  }
  td->o.use_thread = 1; /* The library's threads do not survive fork(). */
  if (begin(td, SP_READ_ONLY) != 0) return 1;
  if (td->files_index == 0) {
    add_file(td, "volume", 0, 0);
    td->o.nr_files = 1;
    td->o.open_files++;
  }
  td->files[0]->real_file_size = sp_volume_size(((struct job*)td->io_ops_data)->volume);
  clean_up(td);
  return 0;
}

/* Only a writer reads a volume directly, so fio's --readonly alone opens it read-only. */
static int start(struct thread_data* td) {
  const int lock = ((struct options*)td->eo)->exclusive ? SP_EXCLUSIVE : 0;
  return begin(td, read_only ? SP_READ_ONLY : SP_READ_WRITE | lock);
}

static void on_done(void* context, int error, const char* message) {
  struct io_u* io = context;
  struct job* job = io->engine_data;
  if (error != SP_OK) log_err("storpool: %s\n", message);
  io->error = sp_errno(error);
  job->completed[job->count++] = io;
}

static int submit(sp_volume* volume, struct io_u* io) {
  switch (io->ddir) {
    case DDIR_READ:
      return sp_aio_read(volume, io->xfer_buf, io->xfer_buflen, io->offset, on_done, io);
    case DDIR_WRITE:
      return sp_aio_write(volume, io->xfer_buf, io->xfer_buflen, io->offset, on_done, io);
    case DDIR_TRIM:
      return sp_aio_trim(volume, io->xfer_buflen, io->offset, on_done, io);
    default:
      return sp_aio_flush(volume, on_done, io);
  }
}

static enum fio_q_status queue(struct thread_data* td, struct io_u* io) {
  struct job* job = io->engine_data = td->io_ops_data;
  fio_ro_check(td, io);
  const int error = submit(job->volume, io);
  if (error == SP_OK) return FIO_Q_QUEUED;
  failed(td, error);
  io->error = sp_errno(error);
  return FIO_Q_COMPLETED;
}

/* Requests leave when the volume is polled. That is put off while completions wait, so that the
 * requests which replace them leave together. */
static int get_events(struct thread_data* td, unsigned int min, unsigned int max,
                      const struct timespec* limit) {
  struct job* job = td->io_ops_data;
  job->count -= job->reported;
  for (unsigned int i = 0; i < job->count; ++i) {
    job->completed[i] = job->completed[job->reported + i];
  }
  job->reported = 0;
  const int64_t limit_ms = limit != NULL ? limit->tv_sec * 1000 + limit->tv_nsec / 1000000 : -1;
  while (job->count == 0 || job->count < min) {
    const int polled = sp_volume_poll(job->volume, min == 0 ? 0 : limit_ms);
    if (polled < 0) return -sp_errno(polled);
    if (min == 0 || limit != NULL) break;
  }
  job->reported = job->count < max ? job->count : max;
  return (int)job->reported;
}

static struct io_u* event(struct thread_data* td, int index) {
  return ((struct job*)td->io_ops_data)->completed[index];
}

static int no_file(struct thread_data* td, struct fio_file* file) {
  (void)td, (void)file;
  return 0;
}

struct ioengine_ops ioengine = {
    .name = "storpool",
    .version = FIO_IOOPS_VERSION,
    .flags = FIO_DISKLESSIO | FIO_NOEXTEND | FIO_NODISKUTIL | FIO_NO_OFFLOAD,
    .options = options,
    .option_struct_size = sizeof(struct options),
    .setup = set_up,
    .init = start,
    .queue = queue,
    .getevents = get_events,
    .event = event,
    .cleanup = clean_up,
    .open_file = no_file,
    .invalidate = no_file,
};
