// Any bytes as each thing that the bridge reads: the first byte chooses the parser. What is
// accepted as a manifest or pack must restore within its volume, or fail.
#include <cstdint>
#include <cstdlib>
#include <string>

#include "lib/backup/posix/s3_protocol.h"
#include "lib/backup/repository/download.h"
#include "lib/backup/repository/envelope.h"
#include "lib/backup/state/jobs.h"
#include "lib/base/big_endian.h"
#include "lib/base/check.h"
#include "lib/base/crc32c.h"

namespace storpool::backup {
namespace {

constexpr char kSeries[] = "c/1";

class Zeroes final : public env::Entropy {
  void Fill(std::span<uint8_t> bytes) override { std::ranges::fill(bytes, 0); }
};

// Every object holds the same pack.
class OnePack final : public ObjectStore {
 public:
  explicit OnePack(std::string pack) : pack_(std::move(pack)) {}
  absl::StatusOr<std::string> Get(const std::string& name) override {
    return Seal(name, pack_, "", entropy);
  }
  absl::Status Put(const std::string&, const std::string&) override { std::abort(); }
  absl::Status Delete(const std::string&) override { std::abort(); }
  absl::Status List(const std::string&, const OnObject&) override { return absl::OkStatus(); }

  Zeroes entropy;

 private:
  const std::string pack_;
};

void Restore(const Manifest& manifest, const std::string& pack) {
  const auto store = std::make_shared<OnePack>(pack);
  Repository repository(store, "", store->entropy);
  const auto write = [&](const std::vector<Transfer>& transfers) {
    for (const Transfer& one : transfers) {
      SP_CHECK(one.range.begin < one.range.end && one.range.end <= manifest.info().size_bytes());
      Crc32c(one.data, one.range.end - one.range.begin);  // The sanitizer checks the memory.
    }
    return absl::OkStatus();
  };
  const auto download = Download::Begin(repository, manifest, {}, write, 0);
  MissingRanges missing;
  for (int step = 0; download.ok() && !(*download)->done() && step < 4; ++step) {
    if (!(*download)->Step(&missing).ok()) break;
  }
  for (const auto& range : missing) {
    SP_CHECK(range.offset_bytes() + range.size_bytes() <= manifest.info().size_bytes());
  }
}

void FuzzEnvelope(std::string bytes) {
  Zeroes entropy;
  SP_CHECK(Unseal("n", Seal("n", bytes, "key", entropy).value(), "key").value() == bytes);
  bytes.append(4, '\0');  // With a right checksum, so that the rest is parsed.
  StoreBig(reinterpret_cast<uint8_t*>(&bytes[bytes.size() - 4]),
           Crc32c(bytes.data(), bytes.size() - 4, Crc32c("n", 1)));
  Unseal("n", bytes, "").IgnoreError();
  Unseal("n", bytes, "key").IgnoreError();
}

void FuzzPack(const std::string& pack) {
  Manifest manifest;
  manifest.mutable_info()->set_size_bytes(3 * kBlockBytes + 512);
  PackRun& run = *manifest.add_spans()->add_runs();
  run.set_number(1);
  run.set_packs(1);
  Restore(manifest, pack);
}

void FuzzManifest(const std::string& bytes) {
  const absl::StatusOr<Manifest> manifest = ParseManifest(kSeries, 1, bytes);
  PackBuilder pack;
  pack.Add(1, std::string(kBlockBytes, 'x'));
  if (manifest.ok()) Restore(*manifest, std::string(pack.Finish()));
}

void FuzzNames(const std::string& text) {
  if (const std::optional<ParsedName> parsed = ParseName(text)) {
    SP_CHECK(parsed->series.find("..") == std::string::npos);
  }
  if (const absl::StatusOr<BucketUrl> url = ParseBucketUrl(text); url.ok()) {
    SP_CHECK((url->authority + url->path).find_first_of("@?# \r\n") == std::string::npos);
  }
}

void FuzzState(const std::string& text) {
  Tags values;
  for (const char* key : {"job/1", "location/a", "schedule/a", "bridge"}) SetTag(values, key, text);
  for (const auto& [id, job] : DecodeState(values, 1).jobs) {
    SP_CHECK(PercentDone(job) >= 0 && PercentDone(job) <= 100);
    OutcomeOf(job).IgnoreError();
    SubjectText(job);
  }
}

void Fuzz(char parser, const std::string& bytes) {
  if (parser == 'e') FuzzEnvelope(bytes);
  if (parser == 'p') FuzzPack(bytes);
  if (parser == 'm') FuzzManifest(bytes);
  if (parser == 'i') ParseIndex(kSeries, bytes).IgnoreError();
  if (parser == 'n') FuzzNames(bytes);
  if (parser == 's') FuzzState(bytes);
  if (parser == 'x') {
    ParseListing(bytes).IgnoreError();
    SP_CHECK(ErrorCodeOf(bytes).size() <= 64);
    SP_CHECK((RegionOf(bytes, "") + EndpointOf(bytes)).find_first_of("@/ \r\n") ==
             std::string::npos);
  }
}

}  // namespace
}  // namespace storpool::backup

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size > 0) storpool::backup::Fuzz(static_cast<char>(data[0]), {data + 1, data + size});
  return 0;
}
