// Tickets for metadata daemons that are to join: what `metadata add` prints, and `metadata join`
// takes.
//
// Always holds: a ticket is good once, for an hour, at the daemon that made it. What that answers
// is sealed with a key that only the ticket has, so who listens on the network learns nothing, and
// who answers in its place is noticed.
#pragma once

#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "lib/base/types.h"
#include "lib/env/entropy.h"
#include "storpool/v1/metadata_log.pb.h"

namespace storpool::server {

class Tickets {
 public:
  static constexpr Duration kLifetime = Duration::Seconds(3600);

  // `ticket` says all but what makes it one.
  std::string Make(Instant now, metadata::MetadataTicket ticket, env::Entropy& entropy);
  // `welcome`, sealed for who has the ticket with this id. kNotFound: it is no good, or no longer.
  absl::StatusOr<std::string> Take(Instant now, const std::string& id,
                                   const metadata::MetadataWelcome& welcome, env::Entropy& entropy);

 private:
  struct Open {
    std::string key;
    Instant until;
  };
  std::map<std::string, Open> open_;  // by id
};

// kInvalidArgument: it is no ticket, or not all of one.
absl::StatusOr<metadata::MetadataTicket> ParseTicket(const std::string& text);
absl::StatusOr<metadata::MetadataWelcome> OpenWelcome(const metadata::MetadataTicket& ticket,
                                                      const std::string& sealed);

}  // namespace storpool::server
