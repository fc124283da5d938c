/* A process that has freed its handles can fork, and parent and child can both connect again. */
#define _POSIX_C_SOURCE 200809L

#include <stdio.h>
#include <stdlib.h>
#include <storpool_admin.h>
#include <storpool_appliance.h>
#include <sys/wait.h>
#include <unistd.h>

#define CHECK(condition) \
  if (!(condition)) fprintf(stderr, "line %d: %s\n", __LINE__, sp_last_message()), _exit(1)

enum { ROUNDS = 10 };

/* Writes the settings that clients need to `settings`, and serves until `stop` is closed. */
static void serve(int settings, int stop) {
  const sp_template single = {"single", 1, 0, NULL, NULL, NULL, 0, 0, 0};
  sp_appliance* appliance = sp_appliance_new();
  char byte;
  CHECK(sp_appliance_add_disk(appliance, "disk", 128 << 20) == SP_OK);
  CHECK(sp_appliance_open(appliance, "box") == SP_OK);
  CHECK(sp_template_put(sp_appliance_cluster(appliance), &single) == SP_OK);
  CHECK(sp_volume_create(sp_appliance_cluster(appliance), "counter", 1 << 20, "single") == SP_OK);
  dprintf(settings, "%s", sp_appliance_admin_address(appliance));
  CHECK(read(stop, &byte, 1) == 0);
  sp_appliance_free(appliance);
  _exit(0);
}

static int increment_counter(void) {
  unsigned char sector[512];
  sp_cluster* cluster;
  sp_volume* volume;
  CHECK(sp_connect(NULL, 60000, &cluster) == SP_OK);
  CHECK(sp_volume_open(cluster, "counter", SP_READ_WRITE | SP_EXCLUSIVE, 60000, &volume) == SP_OK);
  CHECK(sp_read(volume, sector, sizeof sector, 0) == SP_OK);
  ++sector[0];
  CHECK(sp_write(volume, sector, sizeof sector, 0) == SP_OK);
  CHECK(sp_volume_close(volume) == SP_OK);
  sp_cluster_free(cluster);
  return sector[0];
}

int main(void) {
  const char* directory = getenv("TEST_TMPDIR");
  char address[256] = "";
  int settings[2], stop[2], status;
  CHECK(directory != NULL && chdir(directory) == 0 && pipe(settings) == 0 && pipe(stop) == 0);
  if (fork() == 0) {
    close(stop[1]);
    serve(settings[1], stop[0]);
  }
  close(settings[1]);
  CHECK(read(settings[0], address, sizeof address - 1) > 0);
  setenv("STORPOOL_METADATA", address, 1);
  setenv("STORPOOL_CLUSTER", "box/appliance/cluster", 1);

  for (int round = 0; round < ROUNDS; ++round) {
    CHECK(increment_counter() == 2 * round + 1);
    if (fork() == 0) _exit(increment_counter() == 2 * round + 2 ? 0 : 1);
    CHECK(wait(&status) > 0 && status == 0);
  }
  close(stop[1]);
  CHECK(wait(&status) > 0 && status == 0);
  return 0;
}
