#include "lib/backup/posix/s3_protocol.h"

#include <algorithm>
#include <optional>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "lib/base/digest.h"

namespace storpool::backup {
namespace {

bool ConsistsOf(const std::string& text, std::string_view punctuation) {
  return !text.empty() && std::ranges::all_of(text, [&](char c) {
    return absl::ascii_isalnum(c) || punctuation.find(c) != std::string_view::npos;
  });
}

std::string PercentEncoded(const std::string& text, std::string_view kept) {
  std::string encoded;
  for (const char c : text) {
    const std::string one(1, c);
    const bool is_kept = ConsistsOf(one, "-_.~") || ConsistsOf(one, kept);
    encoded += is_kept ? one : "%" + absl::AsciiStrToUpper(absl::BytesToHexString(one));
  }
  return encoded;
}

std::string QueryOf(const S3Request& request) {
  std::string query;
  for (const auto& [name, value] : request.query) {
    absl::StrAppend(&query, query.empty() ? "" : "&", name, "=", PercentEncoded(value, ""));
  }
  return query;
}

std::string HmacOf(const std::string& key, const std::string& message) {
  return std::string(
      AsText(KeyedDigest({reinterpret_cast<const uint8_t*>(key.data()), key.size()}, message)));
}

// The content of the first element of this name. `xml` continues after it.
std::optional<std::string_view> TakeElement(std::string_view& xml, const std::string& name) {
  const size_t open = xml.find("<" + name + ">");
  const size_t close = open == std::string_view::npos ? open : xml.find("</" + name + ">", open);
  if (close == std::string_view::npos) return std::nullopt;
  const size_t begin = open + name.size() + 2;
  const std::string_view content = xml.substr(begin, close - begin);
  xml.remove_prefix(close + name.size() + 3);
  return content;
}

std::string TextOf(std::string_view xml, const std::string& name) {
  return absl::StrReplaceAll(std::string(TakeElement(xml, name).value_or("")), {{"&amp;", "&"},
                                                                                {"&lt;", "<"},
                                                                                {"&gt;", ">"},
                                                                                {"&quot;", "\""},
                                                                                {"&#34;", "\""},
                                                                                {"&apos;", "'"},
                                                                                {"&#39;", "'"}});
}

}  // namespace

absl::StatusOr<BucketUrl> ParseBucketUrl(const std::string& url) {
  const auto invalid = [](const char* why) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the URL ", why, "; write https://HOST[:PORT]/BUCKET[/PREFIX], or an absolute path"));
  };
  BucketUrl parsed;
  for (const char* scheme : {"http://", "https://"}) {
    if (absl::AsciiStrToLower(url).starts_with(scheme)) parsed.scheme = scheme;
  }
  if (parsed.scheme.empty()) return invalid("names neither a server nor a directory");
  if (url.find('@') != std::string::npos) return invalid("must not contain credentials");
  const std::vector<std::string> parts =
      absl::StrSplit(url.substr(parsed.scheme.size()), '/', absl::SkipEmpty());
  if (parts.empty() || !ConsistsOf(parts[0], "-_.:[]")) return invalid("has an invalid host");
  parsed.authority = parts[0];
  parsed.path = "/";
  for (size_t i = 1; i < parts.size(); ++i) {
    if (!ConsistsOf(parts[i], "-_.") || parts[i] == "." || parts[i] == "..") {
      return invalid("may have only letters, digits and -_. in its bucket and prefix");
    }
    parsed.path += parts[i] + "/";
  }
  return parsed;
}

std::string TargetOf(const S3Request& request) {
  return PercentEncoded(request.path, "/") + (request.query.empty() ? "" : "?") + QueryOf(request);
}

std::string AuthorizationOf(const S3Request& request, const S3Credentials& credentials) {
  std::string lines, names;
  for (const auto& [name, value] : request.headers) {
    absl::StrAppend(&lines, name, ":", value, "\n");
    absl::StrAppend(&names, names.empty() ? "" : ";", name);
  }
  Sha256 canonical;
  canonical.Add(absl::StrCat(request.method, "\n", PercentEncoded(request.path, "/"), "\n",
                             QueryOf(request), "\n", lines, "\n", names, "\n",
                             request.headers.at("x-amz-content-sha256")));
  const std::string& time = request.headers.at("x-amz-date");
  const std::vector<std::string> parts = {time.substr(0, 8), credentials.region, "s3",
                                          "aws4_request"};
  std::string key = "AWS4" + credentials.secret_access_key;
  for (const std::string& part : parts) key = HmacOf(key, part);
  const std::string scope = absl::StrJoin(parts, "/");
  const std::string digest = absl::BytesToHexString(std::string(AsText(canonical.Finish())));
  const std::string signature =
      HmacOf(key, absl::StrCat("AWS4-HMAC-SHA256\n", time, "\n", scope, "\n", digest));
  return absl::StrCat("AWS4-HMAC-SHA256 Credential=", credentials.access_key_id, "/", scope,
                      ", SignedHeaders=", names, ", Signature=", absl::BytesToHexString(signature));
}

absl::StatusOr<ListingPage> ParseListing(std::string_view xml) {
  const absl::Status invalid = absl::UnavailableError("the answer is not a complete S3 listing");
  const std::string truncated = TextOf(xml, "IsTruncated");
  if (xml.find("</ListBucketResult>") == std::string_view::npos) return invalid;
  if (truncated != "true" && truncated != "false") return invalid;
  ListingPage page;
  if (truncated == "true") page.next_token = TextOf(xml, "NextContinuationToken");
  if (truncated == "true" && page.next_token.empty()) return invalid;
  while (const std::optional<std::string_view> object = TakeElement(xml, "Contents")) {
    uint64_t size_bytes = 0;
    if (!absl::SimpleAtoi(TextOf(*object, "Size"), &size_bytes)) return invalid;
    page.objects.emplace_back(TextOf(*object, "Key"), size_bytes);
  }
  return page;
}

std::string ErrorCodeOf(std::string_view xml) {
  const std::string code = TextOf(xml, "Code");
  return code.size() <= 64 && ConsistsOf(code, "") ? code : "";
}

std::string RegionOf(std::string_view xml, const std::string& header) {
  const std::string region = header.empty() ? TextOf(xml, "Region") : header;
  return region.size() <= 64 && ConsistsOf(region, "-_") ? region : "";
}

std::string EndpointOf(std::string_view xml) {
  const std::string endpoint = TextOf(xml, "Endpoint");
  return endpoint.size() <= 260 && ConsistsOf(endpoint, "-_.:") ? endpoint : "";
}

}  // namespace storpool::backup
