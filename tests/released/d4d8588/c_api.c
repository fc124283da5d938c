/* A user of what the C API of d4d8588 has beyond that of 8d6c3c7, with an appliance in
 * $TEST_TMPDIR. The numbers and layouts here are compiled into programs, so they never change.
 * Structures that only visitors receive may grow at their end. */
#define _POSIX_C_SOURCE 200809L
#include <poll.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <storpool.h>
#include <storpool_admin.h>
#include <storpool_appliance.h>
#include <storpool_backup.h>
#include <storpool_health.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define CHECK(condition) check(condition, #condition, __LINE__)
#define OK(call) CHECK((call) == SP_OK)
#define AT(type, member, offset) CHECK(offsetof(type, member) == (offset))
#define MIB (UINT64_C(1) << 20)
#define WAIT_MS 120000

static void check(int good, const char* condition, int line) {
  if (good) return;
  fprintf(stderr, "line %d: %s: %s\n", line, condition, sp_last_message());
  _Exit(1);
}

static void numbers(void) {
  CHECK(sp_version() >= 3 && SP_DIRECT_READS == 0x400);
  CHECK(SP_ROLE_READ == 1 && SP_ROLE_OPERATE == 2 && SP_ROLE_ADMIN == 3);
  CHECK(SP_JOB_QUEUED == 0 && SP_JOB_RUNNING == 1 && SP_JOB_DONE == 2 && SP_JOB_FAILED == 3);
  CHECK(SP_NOTE == 1 && SP_WARNING == 2 && SP_DEGRADED == 3 && SP_CRITICAL == 4);
  CHECK(SP_DISK_UP == 1 && SP_DISK_MISSING == 2 && SP_DISK_EJECTED == 3 && SP_DISK_LOCKED == 4);
  CHECK(SP_DISK_OPENING == 5 && SP_FINDING_APPEARED == 1 && SP_FINDING_ENDED == 2);
  CHECK(SP_VOLUME_RESIZED == 3 && SP_VOLUME_FENCED == 4 && SP_EVENTS_LOST == 5);
}

static void layouts(void) {
  CHECK(sizeof(sp_tag) == 16 && sizeof(sp_volume_settings) == 32 && sizeof(sp_trashed) == 32);
  CHECK(sizeof(sp_drive) == 32 && sizeof(sp_export) == 32 && sizeof(sp_location) == 56);
  CHECK(sizeof(sp_schedule) == 56 && sizeof(sp_backup) == 64 && sizeof(sp_job) == 40);
  CHECK(sizeof(sp_remedy) == 24 && sizeof(sp_finding) == 80 && sizeof(sp_smart) == 32);
  CHECK(sizeof(sp_space) == 32 && sizeof(sp_load) == 40);
  AT(sp_volume_settings, tags, 16);
  AT(sp_trashed, seconds_left, 24);
  AT(sp_drive, journal, 16);
  AT(sp_location, ca_file, 48);
  AT(sp_schedule, keep_last, 32);
  AT(sp_schedule, metadata, 52);
  AT(sp_backup, created, 32);
  AT(sp_job, done, 24);
  AT(sp_finding, severity, 24);
  AT(sp_finding, remedies, 64);
  AT(sp_health, finding_count, 24);
  AT(sp_work, seconds_left, 32);
  AT(sp_disk_status, chains, 64);
  AT(sp_disk_status, load, 128);
  AT(sp_disk_status, smart, 168);
  AT(sp_event, finding, 16);
  AT(sp_event, size, 40);
}

/* Each visitor stores a number and a text of what it has seen last. */

typedef struct Seen {
  uint64_t number;
  char text[256];
} Seen;

static Seen seen;

static int note(void* context, uint64_t number, const char* text) {
  ((Seen*)context)->number = number;
  snprintf(((Seen*)context)->text, sizeof(seen.text), "%s", text);
  return 0;
}
static int settings(void* to, const sp_volume_settings* s) {
  return note(to, s->iops + s->bandwidth, s->tag_count == 1 ? s->tags[0].value : "");
}
static int trashed(void* to, const sp_trashed* t) { return note(to, t->size, t->name); }
static int health(void* to, const sp_health* h) { return note(to, h->summary[0] != 0, ""); }
static int work(void* to, const sp_work* w) { return note(to, w->left, w->kind); }
static int disk(void* to, const sp_disk_status* d) { return note(to, d->id, d->journal); }
static int exported(void* to, const sp_export* e) {
  return note(to, e->nbd_uri[0] != 0, e->volume);
}
static int schedule(void* to, const sp_schedule* s) { return note(to, s->keep_daily, s->name); }
static int backup(void* to, const sp_backup* b) { return note(to, b->size, b->id); }
static int job_state(void* to, const sp_job* j) { return note(to, j->state, j->error); }
static int resized(void* to, const sp_event* e) {
  return e->type == SP_VOLUME_RESIZED ? note(to, e->size, e->volume) : 0;
}
static int token(void* to, const char* word, const char* authority) {
  FILE* file = fopen("ca.pem", "w");
  CHECK(file != NULL && fputs(authority, file) >= 0 && fclose(file) == 0);
  return note(to, 0, word);
}
static void done(void* to, int result, const char* message) { note(to, result == SP_OK, message); }
static void released(void* pipe_end) { CHECK(write(*(int*)pipe_end, "x", 1) == 1); }

static int saw(int result, uint64_t number, const char* text) {
  const int same = seen.number == number && strcmp(seen.text, text) == 0;
  OK(result);
  note(&seen, 0, "");
  return same;
}

static sp_cluster* connected(const sp_appliance* box, const char* const* keys_and_values) {
  sp_cluster* cluster = sp_cluster_new();
  OK(sp_cluster_set(cluster, "metadata", sp_appliance_admin_address(box)));
  for (; *keys_and_values != NULL; keys_and_values += 2) {
    OK(sp_cluster_set(cluster, keys_and_values[0], keys_and_values[1]));
  }
  OK(sp_cluster_connect(cluster, WAIT_MS));
  return cluster;
}

static void driven_by_the_caller(const sp_appliance* box) {
  const char* const options[] = {"cluster",
                                 "box/appliance/cluster",
                                 "client",
                                 "auto",
                                 "driver",
                                 "caller",
                                 "poll",
                                 "off",
                                 "host",
                                 "here",
                                 "never_paused",
                                 "true",
                                 NULL};
  sp_cluster* cluster = connected(box, options);
  sp_volume* volume = NULL;
  char data[4096] = "data", found[4096] = "";
  int ends[2];
  OK(sp_volume_open(cluster, "db", SP_READ_WRITE | SP_DIRECT_READS, WAIT_MS, &volume));
  OK(sp_volume_set_timeout(volume, WAIT_MS));
  OK(sp_write(volume, data, sizeof(data), 0));
  OK(sp_aio_read(volume, found, sizeof(found), 0, done, &seen));
  while (sp_volume_poll(volume, 0) == 0) {
    struct pollfd ready = {sp_volume_fd(volume), POLLIN, 0};
    CHECK(poll(&ready, 1, WAIT_MS) == 1);
  }
  CHECK(saw(SP_OK, 1, "") && strcmp(found, "data") == 0);
  OK(pipe(ends));
  sp_volume_release(volume, released, &ends[1]);
  CHECK(read(ends[0], found, 1) == 1);
  sp_cluster_free(cluster);
}

static void volumes(sp_cluster* cluster) {
  const char *const both[] = {"db", "log"}, *const names[] = {"db1", "log1"};
  uint64_t used = 0;
  OK(sp_volume_used(cluster, "db", &used));
  CHECK(used == 4096);
  OK(sp_volume_create(cluster, "log", 4 * MIB, "single"));
  OK(sp_snapshot_create_group(cluster, both, names, 2));
  OK(sp_volume_revert(cluster, "log", "log1"));
  OK(sp_volume_move(cluster, "log", "single"));
  CHECK(sp_volume_rename(cluster, "log", "db") == SP_EEXIST);
  OK(sp_volume_rename(cluster, "log", "old"));
  OK(sp_volume_set_tag(cluster, "old", "vm", "17"));
  OK(sp_volume_set_limits(cluster, "old", 1000, MIB));
  CHECK(saw(sp_volume_settings_stat(cluster, "old", settings, &seen), MIB + 1000, "17"));
  OK(sp_trash_set_retention(cluster, 3600));
  OK(sp_volume_delete(cluster, "old"));
  CHECK(saw(sp_trash_list(cluster, trashed, &seen), 4 * MIB, "old"));
  OK(sp_trash_undelete(cluster, "old", "back"));
  OK(sp_volume_delete(cluster, "back"));
  OK(sp_trash_purge(cluster, "back"));
}

static void tokens(sp_appliance* box) {
  Seen created = {0, ""};
  const char* const options[] = {"token", created.text, "authority", "ca.pem", NULL};
  sp_cluster* reader = NULL;
  OK(sp_token_create(sp_appliance_cluster(box), "ui", SP_ROLE_READ, 3600, token, &created));
  reader = connected(box, options);
  CHECK(saw(sp_health_stat(reader, health, &seen), 1, ""));
  CHECK(sp_volume_rename(reader, "db", "other") == SP_EACCES);
  sp_cluster_free(reader);
  OK(sp_token_delete(sp_appliance_cluster(box), "ui"));
}

static void reports(sp_cluster* cluster) {
  sp_space space;
  sp_load load;
  sp_watch* watch = NULL;
  OK(sp_space_stat(cluster, "single", &space));
  CHECK(space.capacity > 0 && space.available <= space.capacity && space.provisioned >= 8 * MIB);
  OK(sp_load_stat(cluster, NULL, &load));
  OK(sp_work_list(cluster, work, &seen));
  note(&seen, 0, "");
  OK(sp_watch_open(cluster, NULL, NULL, &watch));
  OK(sp_volume_resize(cluster, "db", 16 * MIB, 0));
  while (seen.number == 0) CHECK(sp_watch_poll(watch, WAIT_MS, resized, &seen) >= 0);
  CHECK(saw(SP_OK, 16 * MIB, "db") && sp_watch_fd(watch) >= 0);
  sp_watch_close(watch);
}

static void backups(sp_appliance* box) {
  sp_cluster* cluster = sp_appliance_cluster(box);
  char url[4096] = "";
  const sp_location location = {"safe", url, NULL, NULL, NULL, NULL, NULL};
  const sp_schedule nightly = {"nightly", 86400, "safe", "", 1, 0, 7, 0, 0, 0};
  const char* const names[] = {"db"};
  Seen made = {0, ""};
  uint64_t job = 0;
  OK(mkdir("backups", 0700));
  snprintf(url, sizeof(url), "%s/backups", getenv("TEST_TMPDIR"));
  OK(sp_appliance_add_location(box, &location));
  OK(sp_backup_create(cluster, "safe", names, 1, &job));
  OK(sp_job_wait(cluster, job, WAIT_MS));
  CHECK(saw(sp_job_stat(cluster, job, job_state, &seen), SP_JOB_DONE, ""));
  CHECK(sp_job_cancel(cluster, job + 1000) == SP_ENOENT);
  OK(sp_backup_list(cluster, "safe", "db", backup, &made));
  CHECK(made.number == 16 * MIB);
  OK(sp_backup_restore(cluster, "safe", made.text, "restored", NULL, &job));
  OK(sp_job_wait(cluster, job, WAIT_MS));
  OK(sp_backup_delete(cluster, "safe", made.text, &job));
  OK(sp_schedule_put(cluster, &nightly));
  CHECK(saw(sp_schedule_list(cluster, schedule, &seen), 7, "nightly"));
  OK(sp_schedule_delete(cluster, "nightly"));
}

static void drives(sp_appliance* box) {
  const sp_drive second = {"second", 512 * MIB, "flash", 64 * MIB};
  sp_cluster* cluster = sp_appliance_cluster(box);
  uint32_t id = 0;
  OK(sp_appliance_add_drive(box, &second, &id));
  OK(sp_disk_status_list(cluster, disk, &seen));
  CHECK(seen.number == id && strstr(seen.text, "flash") != NULL);
  CHECK(sp_disk_forget(cluster, id, 0) == SP_EBUSY);
  OK(sp_disk_drain(cluster, id, 1));
  OK(sp_disk_drain(cluster, id, 0));
  CHECK(sp_appliance_replace_drive(box, id + 1000, &second, NULL) == SP_ENOENT);
}

int main(void) {
  const sp_drive first = {"first", 512 * MIB, NULL, 0};
  const sp_template single = {"single", 1, 1, "default", "", "", 8 * MIB, 0, 0};
  sp_appliance *box = sp_appliance_new(), *witness = sp_appliance_new();
  numbers();
  layouts();
  OK(chdir(getenv("TEST_TMPDIR")));
  OK(sp_appliance_set(witness, "site", "east"));
  CHECK(sp_appliance_join_as_witness(witness, "witness", "no token") == SP_EINVAL);
  sp_appliance_free(witness);

  OK(sp_appliance_set(box, "nbd", "127.0.0.1:0"));
  OK(sp_appliance_set(box, "disk_key", "key"));
  OK(sp_appliance_set(box, "memory", "268435456"));
  OK(sp_appliance_add_drive(box, &first, NULL));
  OK(sp_appliance_open(box, "box"));
  OK(sp_template_put(sp_appliance_cluster(box), &single));
  OK(sp_volume_create(sp_appliance_cluster(box), "db", 0, "single"));
  driven_by_the_caller(box);
  volumes(sp_appliance_cluster(box));
  tokens(box);
  reports(sp_appliance_cluster(box));
  backups(box);
  drives(box);
  OK(sp_appliance_export(box, "db"));
  CHECK(saw(sp_appliance_export_list(box, exported, &seen), 1, "db"));
  sp_appliance_free(box);
  return 0;
}
