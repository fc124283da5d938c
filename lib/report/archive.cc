#include "lib/report/archive.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/time.h"
#include "google/protobuf/io/coded_stream.h"
#include "google/protobuf/io/zero_copy_stream_impl.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::report {
namespace {

namespace io = google::protobuf::io;

constexpr std::string_view kDirectory = "storpool-report-";
constexpr size_t kBlockBytes = 512;
// Offsets in a header.
constexpr size_t kModeAt = 100, kChecksumAt = 148, kTypeAt = 156, kMagicAt = 257, kPrefixAt = 345;

std::string HeaderOf(const std::string& path, size_t size, int64_t seconds) {
  std::string header(kBlockBytes, '\0');
  const auto put = [&header](size_t at, const std::string& text) {
    header.replace(at, text.size(), text);
  };
  const size_t slash = path.rfind('/');
  SP_CHECK(path.size() - slash <= kModeAt && slash <= 155);
  put(0, path.substr(slash + 1));
  put(kModeAt, absl::StrFormat("0000600 0000000 0000000 %011o %011o         ", size, seconds));
  put(kTypeAt, "0");
  put(kMagicAt, "ustar");
  put(kMagicAt + 6, "00");
  put(kPrefixAt, path.substr(0, slash));
  unsigned sum = 0;
  for (const char byte : header) sum += static_cast<unsigned char>(byte);
  put(kChecksumAt, absl::StrFormat("%06o", sum) + '\0');
  return header;
}

bool IsReport(const std::string& path) {
  const env::Descriptor file(open(path.c_str(), O_RDONLY | O_CLOEXEC));
  io::FileInputStream packed(file.fd());
  io::GzipInputStream unpacked(&packed);
  std::string header;
  return io::CodedInputStream(&unpacked).ReadString(&header, kBlockBytes) &&
         header.substr(kPrefixAt).starts_with(kDirectory);
}

}  // namespace

absl::StatusOr<std::unique_ptr<Archive>> Archive::Begin(const std::string& path,
                                                        int64_t now_seconds) {
  if (struct stat found = {}; lstat(path.c_str(), &found) == 0 &&
                              !(S_ISREG(found.st_mode) && (found.st_size == 0 || IsReport(path)))) {
    return absl::AlreadyExistsError(path + " exists, and is not a report; choose another file");
  }
  SP_ASSIGN_OR_RETURN(auto file, env::DurableFile::Begin(path));
  return std::unique_ptr<Archive>(new Archive(std::move(file), now_seconds));
}

Archive::Archive(std::unique_ptr<env::DurableFile> file, int64_t now_seconds)
    : file_(std::move(file)), now_seconds_(now_seconds) {}

bool Archive::Write(const void* buffer, int size) {
  written_.Update(file_->Append({static_cast<const char*>(buffer), static_cast<size_t>(size)}));
  file_bytes_ += size;
  return written_.ok();
}

void Archive::Put(std::string_view bytes) {
  if (!written_.ok() || bytes.empty()) return;
  io::CodedOutputStream(&gzip_).WriteRaw(bytes.data(), static_cast<int>(bytes.size()));
}

void Archive::Add(const std::string& name, std::string_view content) {
  const std::string time =
      absl::FormatTime("%Y%m%dT%H%M%SZ", absl::FromUnixSeconds(now_seconds_), absl::UTCTimeZone());
  Put(HeaderOf(absl::StrCat(std::string(kDirectory), time, "/", name), content.size(),
               now_seconds_));
  Put(content);
  Put(std::string(-content.size() % kBlockBytes, '\0'));
  content_bytes_ += content.size();
}

absl::Status Archive::Finish() {
  Put(std::string(2 * kBlockBytes, '\0'));
  const bool is_complete = gzip_.Close() && output_.Flush();
  SP_RETURN_IF_ERROR(written_);
  return is_complete ? file_->Finish() : absl::InternalError("cannot compress the report");
}

}  // namespace storpool::report
