#include "cli/image/qemu_img.h"

#include <cstdlib>
#include <set>
#include <vector>

#include "absl/strings/match.h"
#include "lib/base/check.h"
#include "lib/env/posix/child_process.h"
#include "lib/env/posix/run_program.h"
#include "lib/json/json.h"

namespace storpool::cli {
namespace {

// Returns what it has printed. `if_damaged` replaces its complaint about an image that it has
// opened.
absl::StatusOr<std::string> RunQemuImg(std::vector<std::string> words, const CopyProgress& progress,
                                       const std::set<int>& good_codes = {0},
                                       const std::string& if_damaged = "") {
  const absl::StatusOr<std::string> program = env::FindProgram("qemu-img");
  if (!program.ok()) {
    return absl::UnimplementedError(
        "formats other than raw need qemu-img: install the package qemu-utils");
  }
  words.insert(words.begin(), *program);
  const auto watch = [&progress](const std::string& output) {
    const size_t last = output.rfind("    (");  // "    (12.34/100%)\r"
    const double percent = last == std::string::npos ? 0 : std::strtod(&output[last + 5], nullptr);
    return progress ? progress(percent / 100) : absl::OkStatus();
  };
  const auto result = env::RunProgram(
      words, {.environment = std::vector<std::string>(), .is_confined = true, .watch = watch});
  if (!result.ok()) return result.status();
  const std::string& output = result->output;
  if (good_codes.contains(result->exit_code)) return output;
  if (!if_damaged.empty() && !absl::StrContains(output, "Could not open")) {
    return absl::InvalidArgumentError(if_damaged);
  }
  const size_t error = output.find("qemu-img: ");
  if (error == std::string::npos)
    return absl::InternalError("qemu-img failed: " + result->how_it_ended);
  return absl::InvalidArgumentError(output.substr(error, output.find('\n', error) - error));
}

}  // namespace

absl::StatusOr<ImageFacts> InspectImage(const QemuImage& image) {
  const auto output = RunQemuImg({"info", "--output=json", "-f", image.format, image.location}, {});
  if (!output.ok()) return output.status();
  // Warnings may come first.
  absl::StatusOr<json::Json> info = json::ParseJson(output->substr(output->find("\n{") + 1));
  if (!info.ok() || !info->is_object() || !(*info)["virtual-size"].is_number_unsigned()) {
    return absl::InternalError("qemu-img info did not report the size of " + image.location);
  }
  ImageFacts facts;
  facts.size_bytes = (*info)["virtual-size"].get<uint64_t>();
  const json::Json fields = info->flatten();
  for (const auto& field : fields.items()) {
    const bool is_file = field.key().ends_with("filename") || field.key().ends_with("/data-file");
    if (is_file && field.value().is_string() && field.value() != image.location) {
      facts.external_file = field.value().get<std::string>();
    }
  }
  return facts;
}

absl::Status CheckImage(const QemuImage& image) {
  // 3: only space is wasted. 63: the format has no check.
  const std::string if_damaged =
      image.location + " is incomplete or damaged: copy it again, or see 'qemu-img check'";
  return RunQemuImg({"check", "-q", "-f", image.format, image.location}, {}, {0, 3, 63}, if_damaged)
      .status();
}

absl::Status ConvertImage(const QemuImage& source, const QemuImage& target,
                          const CopyProgress& progress) {
  std::vector<std::string> words = {"convert", "-p", "-f", source.format, "-O", target.format};
  if (target.format == "raw") words.insert(words.end(), {"-n", "--target-is-zero", "-W"});
  words.insert(words.end(), {source.location, target.location});
  return RunQemuImg(words, progress).status();
}

}  // namespace storpool::cli
