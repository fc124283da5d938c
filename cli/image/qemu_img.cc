#include "cli/image/qemu_img.h"

#include <sys/mman.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <thread>
#include <vector>

#include "lib/base/check.h"
#include "lib/env/posix/child_process.h"
#include "lib/env/posix/descriptor.h"
#include "lib/json/json.h"

namespace storpool::cli {
namespace {

constexpr size_t kQemuOutputBytesMax = 1 << 20;

void AppendNewOutput(int fd, std::string& output) {
  std::array<char, 4096> piece;
  while (output.size() < kQemuOutputBytesMax) {
    const ssize_t size = pread(fd, piece.data(), piece.size(), std::ssize(output));
    if (size <= 0) return;
    output.append(piece.data(), static_cast<size_t>(size));
  }
}

// Returns what it has printed.
absl::StatusOr<std::string> RunQemuImg(std::vector<std::string> words,
                                       const CopyProgress& progress) {
  const absl::StatusOr<std::string> program = env::FindProgram("qemu-img");
  if (!program.ok()) {
    return absl::UnimplementedError(
        "formats other than raw need qemu-img: install the package qemu-utils");
  }
  words.insert(words.begin(), *program);
  const env::Descriptor printed(memfd_create("qemu-img", MFD_CLOEXEC));
  if (printed.fd() < 0) return absl::ErrnoToStatus(errno, "cannot run qemu-img");
  const auto child = env::ChildProcess::Start(words, printed.fd());
  if (!child.ok()) return child.status();
  std::string output;
  for (bool running = true; running;) {
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
    running = (*child)->Running();
    AppendNewOutput(printed.fd(), output);
    const size_t last = output.rfind("    (");  // "    (12.34/100%)\r"
    const double percent = last == std::string::npos ? 0 : std::strtod(&output[last + 5], nullptr);
    if (progress) SP_RETURN_IF_ERROR(progress(percent / 100));
  }
  if ((*child)->succeeded()) return output;
  const size_t error = output.find("qemu-img: ");
  if (error == std::string::npos)
    return absl::InternalError("qemu-img failed: " + (*child)->how_it_ended());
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

absl::Status ConvertImage(const QemuImage& source, const QemuImage& target,
                          const CopyProgress& progress) {
  std::vector<std::string> words = {"convert", "-p", "-f", source.format, "-O", target.format};
  if (target.format == "raw") words.insert(words.end(), {"-n", "--target-is-zero", "-W"});
  words.insert(words.end(), {source.location, target.location});
  return RunQemuImg(words, progress).status();
}

}  // namespace storpool::cli
