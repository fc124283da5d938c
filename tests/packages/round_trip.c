// Creates the volume named by its argument, writes it, takes a snapshot and reads that back.
#include <stdio.h>
#include <stdlib.h>
#include <storpool_admin.h>

static void Must(int result) {
  if (result == SP_OK) return;
  fprintf(stderr, "%s\n", sp_last_message());
  exit(1);
}

int main(int argc, char** argv) {
  char before[512] = "before", after[512] = "after", found[512], snapshot[64];
  sp_cluster* cluster = NULL;
  sp_volume* volume = NULL;
  if (argc != 2) return 2;
  snprintf(snapshot, sizeof snapshot, "%s-snapshot", argv[1]);

  Must(sp_connect(NULL, 60000, &cluster));
  Must(sp_volume_create(cluster, argv[1], 1 << 20, "t"));
  Must(sp_volume_open(cluster, argv[1], SP_READ_WRITE, 60000, &volume));
  Must(sp_write(volume, before, sizeof before, 0));
  Must(sp_snapshot_create(cluster, argv[1], snapshot));
  Must(sp_write(volume, after, sizeof after, 0));
  Must(sp_volume_close(volume));

  Must(sp_volume_open(cluster, snapshot, SP_READ_ONLY, 60000, &volume));
  Must(sp_read(volume, found, sizeof found, 0));
  Must(sp_volume_close(volume));
  sp_cluster_free(cluster);
  puts(found);
  return 0;
}
