// Objects in a bucket. Every request is safe to repeat, so brief failures are retried here.
#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <ctime>
#include <mutex>
#include <set>
#include <thread>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "lib/backup/posix/s3_protocol.h"
#include "lib/backup/posix/stores.h"
#include "lib/base/assign_or_return.h"
#include "lib/env/curl/http_client.h"

namespace storpool::backup {
namespace {

// After these, the job waits and lets other jobs run.
constexpr int kRequestAttemptsMax = 6;
constexpr std::chrono::seconds kRetryTimeMax(10);
constexpr std::chrono::milliseconds kFirstRetryPause(50);
constexpr int kRedirectsMax = 4;

absl::Status StatusOfAnswer(const env::HttpAnswer& answer) {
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
  if (code == "ExpiredToken" || code == "TokenRefreshRequired") {
    return absl::FailedPreconditionError(text + "; renew the credentials and AWS_SESSION_TOKEN");
  }
  if (status == 401 || status == 403 || code == "InvalidToken") {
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
        settings_(settings),
        place_{url_.authority, settings.region.empty() ? "us-east-1" : settings.region},
        http_({settings.ca_file, settings.proxy, kStoredBytesMax}) {}

  absl::Status Put(const std::string& name, const std::string& bytes) override {
    S3Request request = {"PUT", PathOf(name)};
    request.headers["content-type"] = "application/octet-stream";
    if (std::string md5 = Md5Of(bytes); !md5.empty()) request.headers["content-md5"] = md5;
    return Send("write", request, &bytes).status();
  }

  absl::StatusOr<std::string> Get(const std::string& name) override {
    return Send("read", {"GET", PathOf(name)});
  }

  absl::Status Delete(const std::string& name) override {
    const absl::Status status = Send("delete", {"DELETE", PathOf(name)}).status();
    return absl::IsNotFound(status) ? absl::OkStatus() : status;
  }

  // Only a listing differs between a bucket that the path names and one that the host names. The
  // first one finds out which it is.
  absl::Status List(const std::string& prefix, const OnObject& on_object) override {
    if (const size_t known = root_bytes_; known != 0) return ListIn(known, prefix, on_object);
    absl::Status first_error;
    for (const size_t root_bytes : {url_.path.find('/', 1) + 1, size_t{1}}) {
      if (root_bytes == 0) continue;
      const absl::Status status = ListIn(root_bytes, prefix, on_object);
      if (status.ok()) root_bytes_ = root_bytes;
      if (status.ok()) return status;
      first_error.Update(status);
      if (absl::IsUnavailable(status)) break;
    }
    return first_error;
  }

 private:
  // What redirects have taught.
  struct Place {
    std::string authority;
    std::string region;
  };

  // The first `root_bytes` of the URL's path lead to the bucket.
  absl::Status ListIn(size_t root_bytes, const std::string& prefix, const OnObject& on_object) {
    const std::string own = url_.path.substr(root_bytes);
    S3Request request = {"GET", url_.path.substr(0, std::max<size_t>(root_bytes - 1, 1))};
    request.query = {{"list-type", "2"}, {"prefix", own + prefix}};
    for (std::set<std::string> tokens;;) {
      const absl::StatusOr<std::string> xml = Send("list", request);
      if (absl::IsNotFound(xml.status()) || absl::IsDataLoss(xml.status())) {
        return absl::InvalidArgumentError(absl::StrCat(xml.status().message(), "; check URL"));
      }
      if (!xml.ok()) return xml.status();
      const absl::StatusOr<ListingPage> page = ParseListing(*xml);
      if (!page.ok() && xml->find("</ListAllMyBucketsResult>") != std::string::npos) {
        return Explained("list", request, absl::InvalidArgumentError("the URL names no bucket"));
      }
      if (!page.ok()) return Explained("list", request, page.status());
      for (const auto& [key, size_bytes] : page->objects) {
        if (key.starts_with(own + prefix)) on_object(key.substr(own.size()), size_bytes);
      }
      if (page->next_token.empty()) return absl::OkStatus();
      if (!tokens.insert(page->next_token).second) {
        return Explained("list", request, absl::UnavailableError("the server repeats a page"));
      }
      request.query["continuation-token"] = page->next_token;
    }
  }

  std::string PathOf(const std::string& name) const { return url_.path + name; }

  absl::Status Explained(const char* action, const S3Request& request,
                         const absl::Status& why) const {
    return {why.code(), absl::StrCat("cannot ", action, " ", url_.scheme, url_.authority,
                                     request.path, ": ", why.message())};
  }

  absl::StatusOr<env::HttpAnswer> SendTo(const std::string& scheme, const Place& place,
                                         S3Request request, const std::string* body) {
    request.headers["host"] = place.authority;
    request.headers["x-amz-content-sha256"] = "UNSIGNED-PAYLOAD";  // Content-MD5 is signed.
    request.headers["x-amz-date"] = TimeOfRequest();
    if (!settings_.session_token.empty()) {
      request.headers["x-amz-security-token"] = settings_.session_token;
    }
    const S3Credentials credentials = {settings_.access_key_id, settings_.secret_access_key,
                                       place.region};
    env::HttpRequest http = {request.method,
                             scheme + place.authority + TargetOf(request),
                             {"authorization: " + AuthorizationOf(request, credentials)},
                             body};
    for (const auto& [name, value] : request.headers) {
      http.headers.push_back(absl::StrCat(name, ": ", value));
    }
    http.wanted_header = "x-amz-bucket-region";
    return http_.Send(http);
  }

  // A signature covers host, path and region, so each redirect needs a new one.
  absl::StatusOr<env::HttpAnswer> SendAndFollow(S3Request request, const std::string* body) {
    std::string scheme = url_.scheme;
    std::unique_lock lock(mutex_);
    Place place = place_;
    lock.unlock();
    bool is_lasting = true;
    for (int redirects = 0; redirects <= kRedirectsMax; ++redirects) {
      SP_ASSIGN_OR_RETURN(env::HttpAnswer answer, SendTo(scheme, place, request, body));
      if (answer.status < 300 && redirects > 0) {
        lock.lock();
        place_ = {is_lasting ? place.authority : place_.authority, place.region};
      }
      if (answer.status < 300 || answer.status > 400) return answer;
      const Place before = place;
      const std::string region = RegionOf(answer.body, answer.header);
      if (!region.empty()) place.region = region;
      if (answer.redirect_url.empty()) {
        if (answer.status != 400) place.authority = EndpointFor(answer.body, place.authority);
        if (place.authority == before.authority && place.region == before.region) return answer;
        continue;
      }
      const absl::StatusOr<BucketUrl> to =
          ParseBucketUrl(answer.redirect_url.substr(0, answer.redirect_url.find('?')));
      if (!to.ok() || (scheme == "https://" && to->scheme != scheme)) {
        return absl::InvalidArgumentError("the server redirects to an invalid or unencrypted URL");
      }
      is_lasting = false;
      scheme = to->scheme;
      place.authority = to->authority;
      request.path = to->path.substr(0, std::max<size_t>(to->path.size() - 1, 1));
    }
    return absl::InvalidArgumentError("the server redirects too often; check URL");
  }

  // Amazon's answer names the bucket in the host, also if our path does.
  std::string EndpointFor(const std::string& error, const std::string& authority) const {
    const std::string endpoint = EndpointOf(error);
    const std::string label = url_.path.substr(1, url_.path.find('/', 1) - 1) + ".";
    const bool has_label = endpoint.starts_with(label) && !authority.starts_with(label);
    return endpoint.empty() ? authority : endpoint.substr(has_label ? label.size() : 0);
  }

  absl::StatusOr<std::string> Send(const char* action, const S3Request& request,
                                   const std::string* body = nullptr) {
    const auto give_up = std::chrono::steady_clock::now() + kRetryTimeMax;
    for (int attempt = 1;; ++attempt) {
      absl::StatusOr<env::HttpAnswer> answer = SendAndFollow(request, body);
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
  const LocationSettings settings_;
  std::atomic<size_t> root_bytes_ = 0;  // 0: not known yet
  std::mutex mutex_;
  Place place_;  // guarded by mutex_
  env::HttpClient http_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<ObjectStore>> OpenBucket(const LocationSettings& settings) {
  SP_ASSIGN_OR_RETURN(BucketUrl url, ParseBucketUrl(settings.url));
  if (settings.access_key_id.empty() || settings.secret_access_key.empty()) {
    return absl::InvalidArgumentError(
        "a bucket needs credentials: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
  }
  if (!std::ranges::all_of(settings.access_key_id + settings.session_token + settings.region,
                           absl::ascii_isgraph)) {
    return absl::InvalidArgumentError(
        "the access key id, session token or region has spaces or invalid characters");
  }
  return std::make_unique<BucketStore>(std::move(url), settings);
}

}  // namespace storpool::backup
