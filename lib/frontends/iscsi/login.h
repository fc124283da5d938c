// The login of one connection, from request to answer (RFC 7143, 6.3). Pure.
//
// Always holds: it is complete only when CHAP is content. It knows no targets, so a stranger learns
// of none; the initiator's name is taken from the first request.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "lib/frontends/iscsi/chap.h"
#include "lib/frontends/iscsi/keys.h"

namespace storpool::iscsi {

// Class and detail.
enum class LoginStatus : uint16_t {
  kGood = 0x0000,
  kMovedForNow = 0x0101,
  kInitiatorError = 0x0200,
  kNotAuthenticated = 0x0201,
  kNotAuthorized = 0x0202,
  kNoSuchTarget = 0x0203,
  kWrongVersion = 0x0205,
  kTooManyConnections = 0x0206,
  kMissingKey = 0x0207,
  kWrongSessionType = 0x0209,
  kNoSuchSession = 0x020a,
  kUnavailable = 0x0301,
  kOutOfResources = 0x0302,
};

// What makes a session the same one. Names are in lower case.
struct SessionName {
  std::string initiator;
  uint64_t isid = 0;
  std::string target;  // empty: it is for discovery
  uint16_t portal_group = 0;
  bool operator==(const SessionName&) const = default;
};

class Login {
 public:
  struct Answer {
    Header header;
    std::string text = "";
    std::string refusal = "";  // for the log; not empty: the connection ends with this answer
    bool is_last = false;      // the session begins with it
  };

  // Of the initiator that name() says, as TargetDirectory::AccountsOf.
  using AccountsOf = std::function<absl::StatusOr<std::vector<Account>>()>;

  Login(AccountsOf accounts_of, env::Entropy& entropy, uint16_t portal_group)
      : accounts_of_(std::move(accounts_of)),
        chap_(accounts_, entropy),
        name_{"", 0, "", portal_group} {}

  // Not again after a refusal, or the last answer.
  Answer Step(const Header& request, std::string_view text);
  // In place of the answer to the latest request.
  Answer Refuse(LoginStatus status, std::string why) const;

  const SessionName& name() const { return name_; }
  const Terms& terms() const { return terms_; }
  // Of the session that the initiator wants to join; 0: a new one.
  uint16_t session_handle() const { return LoadBig<uint16_t>(&request_.bytes[14]); }
  uint16_t connection_id() const { return LoadBig<uint16_t>(&request_.bytes[20]); }

 private:
  Header HeaderOfAnswer(uint8_t flags) const;
  LoginStatus TakeNames(Keys& keys, std::string& answer);
  Answer AnswerKeys(Keys keys);

  const AccountsOf accounts_of_;
  std::vector<Account> accounts_;
  Chap chap_;
  SessionName name_;
  Terms terms_;
  Header request_;
  int stage_ = 0;
  int requests_ = 0;
  std::string text_;  // of requests that said that more follows
};

}  // namespace storpool::iscsi
