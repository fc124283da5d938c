// The text of S3: bucket URLs, request signatures (SigV4), listings and errors. Pure.
//
// Invariant: no error repeats a URL that was refused, which may contain a password.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"

namespace storpool::backup {

struct BucketUrl {
  std::string scheme;     // "https://"
  std::string authority;  // "host:port"
  std::string path;       // "/" or "/BUCKET/PREFIX/"; the host may name the bucket instead
};
// "http[s]://HOST[:PORT][/PATH]". There is no default host.
absl::StatusOr<BucketUrl> ParseBucketUrl(const std::string& url);

struct S3Credentials {
  std::string access_key_id;
  std::string secret_access_key;
  std::string region;
};

struct S3Request {
  std::string method;
  std::string path;                                 // not encoded
  std::map<std::string, std::string> query = {};    // likewise
  std::map<std::string, std::string> headers = {};  // lower-case names; all are signed
};
// The encoded path and query.
std::string TargetOf(const S3Request& request);
// The value of the header Authorization. `request` has host, x-amz-date and x-amz-content-sha256.
std::string AuthorizationOf(const S3Request& request, const S3Credentials& credentials);

struct ListingPage {
  std::vector<std::pair<std::string, uint64_t>> objects;  // keys and sizes
  std::string next_token;                                 // empty on the last page
};
// An answer to ListObjectsV2. Anything else is an error, never an empty listing.
absl::StatusOr<ListingPage> ParseListing(std::string_view xml);

// The letters and digits of an error's Code. The rest of an error may repeat credentials.
std::string ErrorCodeOf(std::string_view xml);
// Where an error says that the bucket is; empty if it names nothing valid.
std::string RegionOf(std::string_view xml, const std::string& header);
std::string EndpointOf(std::string_view xml);

}  // namespace storpool::backup
