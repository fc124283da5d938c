#include "lib/csi/linux/programs.h"

#include "lib/env/posix/run_program.h"

namespace storpool::csi {

absl::StatusOr<Host::Exit> RunProgram(const std::vector<std::string>& words) {
  constexpr size_t kOutputBytesMax = 1000;  // It ends up in the header of an error.
  const auto result = env::RunProgram(words, {.output_bytes_max = kOutputBytesMax});
  if (!result.ok()) return absl::InternalError(result.status().message());
  if (result->exit_code < 0) return absl::UnavailableError(words[0] + " was killed");
  return Host::Exit{result->exit_code, result->output};
}

}  // namespace storpool::csi
