// Asks metadata to attach volumes to this client and to detach them: the admin commands that
// `storpoolctl attach` and `detach` send. Any thread; blocks.
#pragma once

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "bindings/c/admin_client.h"
#include "lib/base/types.h"

namespace storpool::capi {

enum class Access { kReadOnly, kReadWrite, kExclusive };

class Attachments {
 public:
  // `lease`: 0 for a configured client id.
  Attachments(AdminClient& admin, ClientId client, uint64_t lease = 0)
      : admin_(admin), client_(client), lease_(lease) {}

  ClientId client() const { return client_; }
  uint64_t lease() const { return lease_; }

  // Metadata has taken note; the client hears of it by itself. It may be attached in this way
  // already. kNotFound, kFailedPrecondition (attached in another way, being detached),
  // kDeadlineExceeded (it may still happen); all name the volume.
  absl::Status Attach(const std::string& volume, Access access, Deadline deadline) const;
  // Waits until its session is fenced. kNotFound: it is not attached.
  absl::Status Detach(const std::string& volume, Deadline deadline) const;

 private:
  AdminClient& admin_;
  const ClientId client_;
  const uint64_t lease_;
};

}  // namespace storpool::capi
