#include "lib/env/curl/http_client.h"

#include <curl/curl.h>
#include <dlfcn.h>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"

namespace storpool::env {
namespace {

constexpr long kConnectSeconds = 10, kStalledSeconds = 60, kTransferBufferBytes = 256L << 10;
constexpr long kProxyAuthenticationRequired = 407;

struct Curl {
  decltype(&curl_global_init) global_init = nullptr;
  decltype(&curl_easy_init) init = nullptr;
  decltype(&curl_easy_reset) reset = nullptr;
  decltype(&curl_easy_cleanup) cleanup = nullptr;
  decltype(&curl_easy_setopt) set = nullptr;
  decltype(&curl_easy_perform) perform = nullptr;
  decltype(&curl_easy_getinfo) get = nullptr;
  decltype(&curl_easy_strerror) describe = nullptr;
  decltype(&curl_slist_append) append = nullptr;
  decltype(&curl_slist_free_all) free_list = nullptr;
};

// nullptr if it is not installed.
const Curl* LoadCurl() {
  static std::mutex mutex;
  static Curl curl;
  static bool is_loaded = false;
  const std::lock_guard lock(mutex);
  if (is_loaded) return &curl;
  void* const library = dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL);
  const auto find = [library]<class Function>(Function& function, const char* name) {
    function = reinterpret_cast<Function>(dlsym(library, name));
    return function != nullptr;
  };
  is_loaded = library != nullptr && find(curl.global_init, "curl_global_init") &&
              find(curl.init, "curl_easy_init") && find(curl.reset, "curl_easy_reset") &&
              find(curl.cleanup, "curl_easy_cleanup") && find(curl.set, "curl_easy_setopt") &&
              find(curl.perform, "curl_easy_perform") && find(curl.get, "curl_easy_getinfo") &&
              find(curl.describe, "curl_easy_strerror") && find(curl.append, "curl_slist_append") &&
              find(curl.free_list, "curl_slist_free_all") &&
              curl.global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK;
  return is_loaded ? &curl : nullptr;
}

struct Reception {
  HttpAnswer answer;
  size_t bytes_max = 0;
  std::string header_prefix;
};

size_t AppendToBody(char* data, size_t, size_t size, void* context) {
  Reception& reception = *static_cast<Reception*>(context);
  if (reception.answer.body.size() + size > reception.bytes_max) return 0;
  reception.answer.body.append(data, size);
  return size;
}

size_t TakeHeader(char* data, size_t, size_t size, void* context) {
  Reception& reception = *static_cast<Reception*>(context);
  const std::string line = absl::AsciiStrToLower({data, size});
  if (line.starts_with(reception.header_prefix)) {
    reception.answer.header =
        std::string(absl::StripAsciiWhitespace(line.substr(reception.header_prefix.size())));
  }
  return size;
}

// Only curl's fixed texts: its detailed ones may contain the proxy's password.
absl::Status StatusOfCurl(const Curl& curl, CURLcode code) {
  switch (code) {
    case CURLE_WRITE_ERROR:
    case CURLE_FILESIZE_EXCEEDED:
      return absl::DataLossError("it is larger than any valid answer");
    case CURLE_PEER_FAILED_VERIFICATION:
      return absl::InvalidArgumentError(
          "the server's certificate is not trusted, or is for another name; check URL and CA_FILE");
    case CURLE_SSL_CACERT_BADFILE:
      return absl::InvalidArgumentError("cannot read certificates; check CA_FILE");
    case CURLE_URL_MALFORMAT:
    case CURLE_UNSUPPORTED_PROTOCOL:
      return absl::InvalidArgumentError(absl::StrCat(curl.describe(code), "; check URL and PROXY"));
    default:
      return absl::UnavailableError(curl.describe(code));
  }
}

// `status`: its answer to CONNECT, or to a request without TLS.
absl::Status StatusOfProxy(long status) {
  const std::string text = absl::StrCat(" (HTTP ", status, "); check PROXY and the proxy's rules");
  return status < 500 ? absl::InvalidArgumentError("the proxy refuses the connection" + text)
                      : absl::UnavailableError("the proxy does not reach the server" + text);
}

}  // namespace

absl::StatusOr<HttpAnswer> HttpClient::Send(const HttpRequest& request) {
  const Curl* const curl = LoadCurl();
  if (curl == nullptr) return absl::InvalidArgumentError("libcurl.so.4 is missing; install it");
  std::shared_ptr<void> owner;
  if (const std::lock_guard lock(mutex_); !idle_.empty()) {
    owner = std::move(idle_.back());
    idle_.pop_back();
  }
  if (owner == nullptr) owner.reset(curl->init(), curl->cleanup);
  CURL* const handle = owner.get();
  SP_CHECK(handle != nullptr);
  curl_slist* headers = nullptr;
  for (const std::string& line : request.headers) headers = curl->append(headers, line.c_str());
  Reception reception = {{}, options_.answer_bytes_max, request.wanted_header + ":"};
  HttpAnswer& answer = reception.answer;
  curl->set(handle, CURLOPT_URL, request.url.c_str());
  curl->set(handle, CURLOPT_CUSTOMREQUEST, request.method.c_str());
  curl->set(handle, CURLOPT_HTTPHEADER, headers);
  curl->set(handle, CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1});
  curl->set(handle, CURLOPT_PROXY, options_.proxy.c_str());
  curl->set(handle, CURLOPT_NOPROXY, "");
  curl->set(handle, CURLOPT_NOSIGNAL, 1L);
  curl->set(handle, CURLOPT_CONNECTTIMEOUT, kConnectSeconds);
  curl->set(handle, CURLOPT_TIMEOUT, options_.seconds_max);
  curl->set(handle, CURLOPT_LOW_SPEED_LIMIT, 1L);
  curl->set(handle, CURLOPT_LOW_SPEED_TIME, kStalledSeconds);
  curl->set(handle, CURLOPT_BUFFERSIZE, kTransferBufferBytes);
  curl->set(handle, CURLOPT_UPLOAD_BUFFERSIZE, kTransferBufferBytes);
  curl->set(handle, CURLOPT_MAXFILESIZE_LARGE, static_cast<curl_off_t>(reception.bytes_max));
  curl->set(handle, CURLOPT_WRITEFUNCTION, AppendToBody);
  curl->set(handle, CURLOPT_WRITEDATA, &reception);
  curl->set(handle, CURLOPT_HEADERFUNCTION, TakeHeader);
  curl->set(handle, CURLOPT_HEADERDATA, &reception);
  if (!options_.ca_file.empty()) curl->set(handle, CURLOPT_CAINFO, options_.ca_file.c_str());
  if (!options_.certificate_file.empty()) {
    curl->set(handle, CURLOPT_SSLCERT, options_.certificate_file.c_str());
    curl->set(handle, CURLOPT_SSLKEY, options_.key_file.c_str());
  }
  if (request.body != nullptr) {
    curl->set(handle, CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body->size()));
    curl->set(handle, CURLOPT_POSTFIELDS, request.body->data());
  }
  const CURLcode code = curl->perform(handle);
  long status = 0, tunnel_status = 0;
  curl->get(handle, CURLINFO_HTTP_CONNECTCODE, &tunnel_status);
  curl->get(handle, CURLINFO_RESPONSE_CODE, &status);
  answer.status = static_cast<int>(status);
  const char* redirect_url = nullptr;
  curl->get(handle, CURLINFO_REDIRECT_URL, &redirect_url);
  if (redirect_url != nullptr) answer.redirect_url = redirect_url;
  curl->reset(handle);
  curl->free_list(headers);
  if (tunnel_status >= 300) return StatusOfProxy(tunnel_status);
  if (status == kProxyAuthenticationRequired) return StatusOfProxy(status);
  if (code == CURLE_COULDNT_CONNECT && !options_.proxy.empty()) {
    return absl::UnavailableError("cannot connect to the proxy; check PROXY");
  }
  // A server that refuses an upload may close the connection before the upload has ended.
  const bool was_refused = status >= 300 && (!answer.body.empty() || !answer.redirect_url.empty());
  if (code != CURLE_OK && !was_refused) return StatusOfCurl(*curl, code);
  const std::lock_guard lock(mutex_);
  idle_.push_back(std::move(owner));
  return std::move(answer);
}

}  // namespace storpool::env
