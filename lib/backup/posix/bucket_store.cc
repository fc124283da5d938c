// Objects in a bucket. Every request is safe to repeat, so brief failures are retried here.
#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <ctime>
#include <set>
#include <thread>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "lib/backup/posix/http_client.h"
#include "lib/backup/posix/s3_protocol.h"
#include "lib/backup/posix/stores.h"
#include "lib/base/assign_or_return.h"

namespace storpool::backup {
namespace {

// After these, the job waits and lets other jobs run.
constexpr int kRequestAttemptsMax = 6;
constexpr std::chrono::seconds kRetryTimeMax(10);
constexpr std::chrono::milliseconds kFirstRetryPause(50);

absl::Status StatusOfAnswer(const HttpAnswer& answer) {
  const int status = answer.status;
  if (status >= 200 && status < 300) return absl::OkStatus();
  const std::string code = ErrorCodeOf(answer.body);
  const std::string text = absl::StrCat("HTTP ", status, code.empty() ? "" : " ", code);
  if (code == "NoSuchKey") return absl::NotFoundError(text);
  if (code == "NoSuchBucket") return absl::InvalidArgumentError(text + "; create the bucket");
  if (status == 507 || code == "XMinioStorageFull" || code.find("Quota") != std::string::npos) {
    return absl::ResourceExhaustedError(text + "; the target is full");
  }
  if (code == "RequestTimeTooSkewed") {
    return absl::PermissionDeniedError(text + "; correct the clock of this machine");
  }
  if (code == "InvalidObjectState") {
    return absl::PermissionDeniedError(text + "; retrieve the object from its archive class");
  }
  if (status == 401 || status == 403) {
    return absl::PermissionDeniedError(text + "; check the credentials and their permissions");
  }
  const bool was_cut = code == "RequestTimeout" || code == "IncompleteBody" || code == "BadDigest";
  if (status >= 500 || status == 408 || status == 409 || status == 429 || was_cut) {
    return absl::UnavailableError(text);
  }
  return absl::InvalidArgumentError(text + "; check URL and AWS_REGION");
}

// Empty if OpenSSL has no MD5, as in FIPS mode.
std::string Md5Of(const std::string& bytes) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest = {};
  unsigned int size = 0;
  EVP_Digest(bytes.data(), bytes.size(), digest.data(), &size, EVP_md5(), nullptr);
  return absl::Base64Escape(std::string(digest.begin(), digest.begin() + size));
}

std::string TimeOfRequest() {
  const std::time_t now = std::time(nullptr);
  std::tm parts = {};
  std::array<char, 32> text = {};
  std::strftime(text.data(), text.size(), "%Y%m%dT%H%M%SZ", gmtime_r(&now, &parts));
  return text.data();
}

class BucketStore final : public ObjectStore {
 public:
  BucketStore(BucketUrl url, const LocationSettings& settings)
      : url_(std::move(url)),
        credentials_{settings.access_key_id, settings.secret_access_key,
                     settings.region.empty() ? "us-east-1" : settings.region},
        http_(settings.ca_file, settings.proxy) {}

  absl::Status Put(const std::string& name, const std::string& bytes) override {
    S3Request request = {"PUT", PathOf(name)};
    request.headers["content-type"] = "application/octet-stream";
    if (std::string md5 = Md5Of(bytes); !md5.empty()) request.headers["content-md5"] = md5;
    return Send("write", std::move(request), &bytes).status();
  }

  absl::StatusOr<std::string> Get(const std::string& name) override {
    return Send("read", {"GET", PathOf(name)});
  }

  absl::Status Delete(const std::string& name) override {
    const absl::Status status = Send("delete", {"DELETE", PathOf(name)}).status();
    return absl::IsNotFound(status) ? absl::OkStatus() : status;
  }

  absl::Status List(const std::string& prefix, const OnObject& on_object) override {
    S3Request request = {"GET", "/" + url_.bucket};
    request.query = {{"list-type", "2"}, {"prefix", url_.prefix + prefix}};
    for (std::set<std::string> tokens;;) {
      const absl::StatusOr<std::string> xml = Send("list", request);
      if (absl::IsNotFound(xml.status()) || absl::IsDataLoss(xml.status())) {
        return absl::InvalidArgumentError(absl::StrCat(xml.status().message(), "; check URL"));
      }
      if (!xml.ok()) return xml.status();
      const absl::StatusOr<ListingPage> page = ParseListing(*xml);
      if (!page.ok()) return Explained("list", request, page.status());
      for (const auto& [key, size_bytes] : page->objects) {
        if (!key.starts_with(url_.prefix + prefix)) continue;
        on_object(key.substr(url_.prefix.size()), size_bytes);
      }
      if (page->next_token.empty()) return absl::OkStatus();
      if (!tokens.insert(page->next_token).second) {
        return Explained("list", request, absl::UnavailableError("the server repeats a page"));
      }
      request.query["continuation-token"] = page->next_token;
    }
  }

 private:
  std::string PathOf(const std::string& name) const {
    return absl::StrCat("/", url_.bucket, "/", url_.prefix, name);
  }

  absl::Status Explained(const char* action, const S3Request& request,
                         const absl::Status& why) const {
    return {why.code(), absl::StrCat("cannot ", action, " ", url_.scheme, url_.authority,
                                     request.path, ": ", why.message())};
  }

  absl::StatusOr<std::string> Send(const char* action, S3Request request,
                                   const std::string* body = nullptr) {
    request.headers["host"] = url_.authority;
    request.headers["x-amz-content-sha256"] = "UNSIGNED-PAYLOAD";  // Content-MD5 is signed.
    const auto give_up = std::chrono::steady_clock::now() + kRetryTimeMax;
    for (int attempt = 1;; ++attempt) {
      request.headers["x-amz-date"] = TimeOfRequest();
      HttpRequest http = {request.method,
                          url_.scheme + url_.authority + TargetOf(request),
                          {"authorization: " + AuthorizationOf(request, credentials_)},
                          body};
      for (const auto& [name, value] : request.headers) {
        http.headers.push_back(absl::StrCat(name, ": ", value));
      }
      absl::StatusOr<HttpAnswer> answer = http_.Send(http);
      const absl::Status status = answer.ok() ? StatusOfAnswer(*answer) : answer.status();
      if (status.ok()) return std::move(answer->body);
      if (!absl::IsUnavailable(status) || attempt == kRequestAttemptsMax ||
          std::chrono::steady_clock::now() >= give_up) {
        return Explained(action, request, status);
      }
      std::this_thread::sleep_for(kFirstRetryPause * (1 << (attempt - 1)));
    }
  }

  const BucketUrl url_;
  const S3Credentials credentials_;
  HttpClient http_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<ObjectStore>> OpenBucket(const LocationSettings& settings) {
  SP_ASSIGN_OR_RETURN(BucketUrl url, ParseBucketUrl(settings.url));
  if (settings.access_key_id.empty() || settings.secret_access_key.empty()) {
    return absl::InvalidArgumentError(
        "a bucket needs credentials: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
  }
  if (!std::ranges::all_of(settings.access_key_id + settings.region, absl::ascii_isgraph)) {
    return absl::InvalidArgumentError(
        "the access key id or region has spaces or invalid characters");
  }
  return std::make_unique<BucketStore>(std::move(url), settings);
}

}  // namespace storpool::backup
