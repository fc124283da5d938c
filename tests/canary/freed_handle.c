/* The read of freed memory is inside bindings/c, so it is found only if that code is sanitized. */
#include <storpool_appliance.h>

int main(void) {
  sp_appliance* appliance = sp_appliance_new();
  sp_appliance_free(appliance);
  return sp_appliance_add_disk(appliance, "disk", 0);
}
