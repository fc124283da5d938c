// Loaded before all other libraries, it moves the date that certificates are judged by: by as many
// seconds as the file says, at that moment, that SHIFTED_TIME_FILE names. Timers are as they were.
#include <cstdlib>
#include <ctime>
#include <fstream>

extern "C" time_t time(time_t* timer) noexcept {
  timespec now = {};
  clock_gettime(CLOCK_REALTIME, &now);
  time_t shift = 0;
  if (const char* path = std::getenv("SHIFTED_TIME_FILE")) std::ifstream(path) >> shift;
  if (timer != nullptr) *timer = now.tv_sec + shift;
  return now.tv_sec + shift;
}
