// The server's side of fixed newstyle negotiation: what a client says in, what it is answered out.
// Pure but for the directory of exports.
//
// Invariant: every option is answered exactly once, in order, whatever it is; a client that leaves
// the protocol is dropped.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "lib/base/limits.h"
#include "lib/frontends/nbd/constants.h"
#include "lib/frontends/nbd/export_directory.h"
#include "lib/frontends/nbd/options.h"

namespace storpool::nbd {

// What was agreed on.
struct Agreement {
  std::string export_name;
  block::BlockDevice* device = nullptr;
  bool structured_replies = false;
  bool allocation_context = false;  // base:allocation, as kAllocationContextId
  bool extended_headers = false;    // then replies are structured, too
  // The contexts qemu:dirty-bitmap:SNAPSHOT, from kFirstBitmapContextId on.
  std::vector<std::shared_ptr<block::BlockDevice>> bitmaps = {};
};

inline constexpr uint32_t kAllocationContextId = 1;
inline constexpr uint32_t kFirstBitmapContextId = 2;

class Negotiation {
 public:
  enum class Next {
    kOption,    // the client goes on
    kStartTls,  // secure what comes after the answer, then call OnTls
    kTransmit,  // agreement() holds from the next byte on
    kFinish,    // say what is to be said, then close
    kDrop,      // close: drop_reason()
  };

  // `needs_tls`: a client learns and opens nothing before the connection is secured.
  explicit Negotiation(ExportDirectory& exports, bool needs_tls = false)
      : exports_(&exports), needs_tls_(needs_tls) {}
  // Nothing is left to negotiate.
  Negotiation(ExportDirectory& exports, Agreement agreement)
      : exports_(&exports), agreement_(std::move(agreement)) {}

  // Both append to *out what the client is answered.
  Next OnClientFlags(uint32_t flags);
  Next OnOption(Option option, std::span<const uint8_t> data, bool too_big, std::string* out);

  // The export that OnOption would look up; the empty name if it would list them.
  std::optional<std::string> ExportOf(Option option, std::span<const uint8_t> data) const;
  void set_exports(ExportDirectory& exports) { exports_ = &exports; }

  // What the client said before does not count any more.
  void OnTls();

  const Agreement& agreement() const { return agreement_; }
  const std::string& drop_reason() const { return drop_reason_; }

 private:
  Next Drop(std::string reason);
  Next Unsecured(Option option, std::string* out);
  Next ExportName(std::span<const uint8_t> data, std::string* out);
  Next InfoOrGo(Option option, std::span<const uint8_t> data, std::string* out);
  Next List(std::span<const uint8_t> data, std::string* out);
  Next StructuredReply(std::span<const uint8_t> data, std::string* out);
  Next ExtendedHeaders(std::span<const uint8_t> data, std::string* out);
  Next MetaContext(Option option, std::span<const uint8_t> data, std::string* out);
  void AnswerBitmaps(Option option, const MetaContextOption& request, std::string* out);
  void Agree(const std::string& name, block::BlockDevice* device);

  ExportDirectory* exports_;
  const bool needs_tls_ = false;
  bool secured_ = false;
  uint32_t options_ = 0;
  uint32_t options_max_ = kNbdOptionsMax;  // more once the exports have been listed
  bool fixed_newstyle_ = false;
  bool no_zeroes_ = false;
  bool structured_replies_ = false;
  bool extended_headers_ = false;
  // The last kSetMetaContext: it counts only for the export that it named.
  bool allocation_chosen_ = false;
  std::vector<std::string> bitmaps_chosen_;  // their snapshots
  std::string contexts_export_;
  Agreement agreement_;
  std::string drop_reason_;
};

// What the server tells of a device in both phases.
uint16_t TransmissionFlags(const block::BlockDeviceInfo& info, bool structured_replies);

}  // namespace storpool::nbd
