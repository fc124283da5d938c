/* A user of what the C API of 8d6c3c7 has beyond that of 90b4f6d, with an appliance in
 * $TEST_TMPDIR. The numbers and layouts here are compiled into programs, so they never change. */
#include <errno.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <storpool.h>
#include <storpool_admin.h>
#include <storpool_appliance.h>
#include <string.h>
#include <unistd.h>

#define CHECK(condition) check(condition, #condition, __LINE__)
#define OK(call) CHECK((call) == SP_OK)
#define MIB (UINT64_C(1) << 20)

static void check(int good, const char* condition, int line) {
  if (good) return;
  fprintf(stderr, "line %d: %s: %s\n", line, condition, sp_last_message());
  _Exit(1);
}

static void numbers(void) {
  CHECK(sp_version() >= 2 && SP_JOIN_TOKEN_MAX == 4097);
  CHECK(SP_EEXIST == -12 && SP_ENOTSUP == -13 && sp_errno(SP_EEXIST) == EEXIST);
  CHECK(SP_EXCLUSIVE == 0x100 && SP_POLLED == 0x200);
  CHECK(SP_LOG_DEBUG == 0 && SP_LOG_INFO == 1 && SP_LOG_WARNING == 2 && SP_LOG_ERROR == 3);
  CHECK(sizeof(sp_volume_info) == 56 && offsetof(sp_volume_info, size) == 32);
  CHECK(sizeof(sp_template) == 64 && offsetof(sp_template, size) == 40);
  CHECK(sizeof(sp_disk) == 24 && sizeof(sp_group) == 24 && sizeof(sp_chain) == 32);
  CHECK(sizeof(sp_plan_input) == 56 && sizeof(sp_plan_result) == 32);
}

/* Each visitor adds to the number that its context points to. */

static int add(void* context, uint64_t value) {
  *(uint64_t*)context += value;
  return 0;
}
static int extent_size(void* sum, uint64_t offset, uint64_t size) {
  CHECK(offset % 512 == 0);
  return add(sum, size);
}
static int volume_size(void* sum, const sp_volume_info* volume) { return add(sum, volume->size); }
static int disk_count(void* sum, const sp_disk* disk) { return add(sum, disk->capacity > 0); }
static int group_disks(void* sum, const sp_group* group) { return add(sum, group->disk_count); }
static int template_size(void* sum, const sp_template* one) { return add(sum, one->size); }
static int chain_count(void* sum, const sp_chain* chain) { return add(sum, chain->disk_count); }
static int plan_capacity(void* sum, const sp_plan_result* plan) { return add(sum, plan->capacity); }

static uint64_t sum;

/* Returns what the visitors of a successful call have added. */
static uint64_t visited(int result) {
  const uint64_t found = sum;
  OK(result);
  sum = 0;
  return found;
}

static void done(void* context, int result, const char* message) {
  CHECK(result == SP_OK && message != NULL);
  add(context, 1);
}

static void print(void* context, int level, const char* component, const char* text) {
  fprintf(context, "%d %s: %s\n", level, component, text);
}

static void placement(sp_cluster* cluster) {
  const sp_template single = {"single", 1, 1, "default", "", "", 8 * MIB, 0, 0};
  const sp_group empty = {"empty", NULL, 0};
  const sp_disk disk = {101, 1, "rack", sp_disk_capacity(1024 * MIB)};
  const sp_plan_input input = {&disk, 1, NULL, 0, &single, NULL, 0};
  CHECK(visited(sp_plan(&input, plan_capacity, &sum)) > 512 * MIB);
  CHECK(visited(sp_disk_list(cluster, disk_count, &sum)) == 1);
  OK(sp_group_put(cluster, &empty));
  CHECK(visited(sp_group_list(cluster, group_disks, &sum)) == 1);
  OK(sp_group_delete(cluster, "empty"));
  OK(sp_template_put(cluster, &single));
  CHECK(visited(sp_template_list(cluster, template_size, &sum)) == 8 * MIB);
  CHECK(sp_template_delete(cluster, "nobody") == SP_ENOENT);
}

static void io(sp_cluster* cluster) {
  char written[4096] = "data", found[4096] = "";
  const struct iovec from[] = {{written, 1}, {written + 1, 4095}}, to = {found, 4096};
  uint64_t completed = 0;
  sp_volume* volume = NULL;
  OK(sp_volume_open(cluster, "db", SP_READ_WRITE | SP_EXCLUSIVE | SP_POLLED, 120000, &volume));
  OK(sp_writev(volume, from, 2, 0));
  OK(sp_readv(volume, &to, 1, 0));
  CHECK(strcmp(found, "data") == 0);
  strcpy(written, "more");
  OK(sp_aio_writev(volume, from, 2, 4096, done, &completed));
  CHECK(sp_volume_fd(volume) >= 0 && sp_volume_poll(volume, -1) == 1);
  OK(sp_aio_readv(volume, &to, 1, 4096, done, &completed));
  CHECK(sp_volume_poll(volume, -1) == 1 && completed == 2 && strcmp(found, "more") == 0);
  CHECK(visited(sp_extents(volume, 8 * MIB, 0, extent_size, &sum)) == 8192);
  OK(sp_volume_close(volume));
}

static void volumes(sp_cluster* cluster) {
  char* answer = NULL;
  OK(sp_volume_create(cluster, "db", 0, "single"));
  CHECK(sp_volume_create(cluster, "db", 0, "single") == SP_EEXIST);
  io(cluster);
  CHECK(visited(sp_volume_chains(cluster, "db", chain_count, &sum)) > 0);
  OK(sp_snapshot_create(cluster, "db", "monday"));
  CHECK(visited(sp_snapshot_changes(cluster, "monday", NULL, extent_size, &sum)) == 8192);
  CHECK(visited(sp_snapshot_list(cluster, "db", volume_size, &sum)) == 8 * MIB);
  OK(sp_volume_clone(cluster, "monday", "clone"));
  OK(sp_volume_resize(cluster, "clone", 16 * MIB, 0));
  CHECK(visited(sp_volume_stat(cluster, "clone", volume_size, &sum)) == 16 * MIB);
  CHECK(visited(sp_volume_list(cluster, volume_size, &sum)) == 24 * MIB);
  OK(sp_volume_detach(cluster, "clone", 0, 1));
  OK(sp_volume_delete(cluster, "clone"));
  OK(sp_snapshot_delete(cluster, "monday"));
  OK(sp_call(cluster, "VolumeList", NULL, &answer));
  CHECK(strstr(answer, "\"db\"") != NULL);
  sp_free(answer);
}

int main(void) {
  sp_appliance* box = sp_appliance_new();
  sp_cluster* remote = NULL;
  FILE* settings = NULL;
  numbers();
  sp_set_logger(SP_LOG_WARNING, print, stderr);
  OK(chdir(getenv("TEST_TMPDIR")));
  OK(sp_appliance_set(box, "nbd", "127.0.0.1:0"));
  OK(sp_appliance_add_disk(box, "disk", 256 * MIB));
  OK(sp_appliance_open(box, "box"));
  placement(sp_appliance_cluster(box));

  settings = fopen("storpool.conf", "w");
  fprintf(settings, "STORPOOL_METADATA=%s\nSTORPOOL_CLUSTER=box/appliance/cluster\n",
          sp_appliance_admin_address(box));
  fclose(settings);
  OK(sp_connect("storpool.conf", 120000, &remote));
  CHECK(sp_cluster_client(remote) != 0);
  volumes(remote);
  sp_cluster_free(remote);

  OK(sp_appliance_export(box, "db"));
  CHECK(strstr(sp_appliance_nbd_address(box), "127.0.0.1:") != NULL);
  OK(sp_appliance_unexport(box, "db"));
  OK(sp_appliance_wait(box, 0));
  sp_appliance_free(box);
  return 0;
}
