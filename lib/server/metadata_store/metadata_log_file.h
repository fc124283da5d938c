// FOLDER/log says where the log of metadata is, when several daemons share it. Without that file it
// is in the folder's store, and the one daemon there leads alone.
//
//   daemon 3f2a90c1b2d4e5f6           the name of this copy of metadata
//   etcd 10.0.0.1:2379,10.0.0.2:2379  the members of the store that they share
//   ca FILE                           and, for TLS, who signs its certificates,
//   certificate FILE                  the one of this daemon
//   key FILE                          and its key
//   member 10.0.0.1:7488 10.0.0.1:7489  instead of these files: the daemon runs a member itself,
//   which
//                                     clients and other members find there
//   enters                            that member has never run
//   begins                            this daemon brings the log along, if nobody has yet
//   joins                             it has no record there yet; without one later, it was removed
//   ends                              the log is on its way back into the folder's store
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/env/entropy.h"

namespace storpool::server {

struct OwnMember {  // of etcd; "host:port"
  std::string client_address;
  std::string peer_address;
  bool operator==(const OwnMember&) const = default;
};

struct EtcdPlace {
  std::vector<std::string> members;  // "host:port"; none only if the own one is the first
  std::string ca, certificate, key;  // files; all or none
  std::optional<OwnMember> own = {};
  bool operator==(const EtcdPlace&) const = default;
};

struct MetadataLogFile {
  std::string daemon;
  EtcdPlace etcd;
  bool enters = false;
  bool begins = false;
  bool joins = false;
  bool ends = false;
  bool operator==(const MetadataLogFile&) const = default;
};

// The members as people write them, with commas between; an error names the one that is no address.
absl::StatusOr<std::vector<std::string>> ParseEtcdMembers(const std::string& text);

// A name that no other daemon has.
std::string DrawDaemonName(env::Entropy& entropy);

std::string FormatMetadataLogFile(const MetadataLogFile& file);
// kInvalidArgument names `path` and the line.
absl::StatusOr<MetadataLogFile> ParseMetadataLogFile(std::string_view text,
                                                     const std::string& path);

// None: the log is in the store.
absl::StatusOr<std::optional<MetadataLogFile>> LoadMetadataLogFile(const std::string& folder);
// Durable, in place of the one that is there.
absl::Status SaveMetadataLogFile(const std::string& folder, const MetadataLogFile& file);
// Durably: the log is in the store again.
absl::Status RemoveMetadataLogFile(const std::string& folder);

}  // namespace storpool::server
