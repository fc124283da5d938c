// The addresses of metadata that a program has learned, kept in a file for its next start.
//
// Invariants: a file belongs to one cluster and one configured list, so changing the configuration
// voids what was learned. It is replaced atomically, and several programs may share it. A missing
// or damaged file only leaves the configured addresses.
#pragma once

#include <functional>
#include <future>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"

namespace storpool::server {

// `configured` if it is not empty; else /var/lib/storpool if this user may write there; else a
// directory of the user; else empty.
std::string StateFolder(const std::string& configured);

// Atomic and durable. The file is readable by all: root's commands and the daemons share it.
absl::Status ReplaceStateFile(const std::string& path, const std::string& text);

// Reads addresses separated by white space. None if any is malformed, or if there are too many.
std::vector<std::string> ParseAddressList(std::string_view text);

// Not for several threads at once.
class AddressBook {
 public:
  using OnError = std::function<void(const absl::Status& error)>;  // called on another thread

  // `credential` is the cluster's UUID or a token. An empty `folder` keeps nothing.
  AddressBook(const std::string& folder, const std::string& credential,
              std::vector<std::string> configured, OnError on_error = nullptr);
  AddressBook(const AddressBook&) = delete;
  AddressBook& operator=(const AddressBook&) = delete;
  ~AddressBook();  // waits until the file is written

  // To be tried before the configured ones. Empty if those are complete, unless the host has
  // followed a restore: the former metadata may answer too, so the restored one comes first.
  std::vector<std::string> learned() const;
  // Writes in the background, and only if the set of addresses has changed.
  void Keep(std::vector<std::string> addresses);

 private:
  const std::vector<std::string> configured_;
  const OnError on_error_;
  std::string path_;
  std::vector<std::string> learned_;
  std::vector<std::string> restored_;
  std::future<void> written_;
};

}  // namespace storpool::server
