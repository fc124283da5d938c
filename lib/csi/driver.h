// The methods of CSI by their paths, over bytes: identity, and whichever of controller and node
// service it is given. Calls block; any thread.
//
// Always holds: of two calls that change one volume or snapshot the second is ABORTED; an error is
// a code and a sentence.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "absl/status/status.h"
#include "lib/csi/inventory.h"
#include "lib/csi/node_service.h"

namespace storpool::csi {

// Who works on what just now.
class Claims {
 public:
  virtual ~Claims() = default;
  // False: another call has it.
  virtual bool Take(const std::string& subject) = 0;
  virtual void Release(const std::string& subject) = 0;
};

class Driver {
 public:
  // False: the caller has gone.
  using Send = std::function<bool(const std::string& response)>;

  // All outlive it. `inventory`, `node`: nullptr if it is not that service.
  Driver(std::string version, const Inventory* inventory, const NodeService* node, Claims& claims,
         env::LogSink& log);

  absl::Status Serve(const std::string& method, const std::string& request, const Send& send) const;
  // Unmounts what has died, of all volumes that no call works on. What fails is logged.
  void Sweep() const;

 private:
  using Method = std::function<absl::Status(const std::string& request, const Send& send)>;

  // `subject`: what a request claims; nullptr, or empty: nothing.
  template <class Request, class Answer, class Subject = std::nullptr_t>
  void Add(const std::string& path, const Answer& answer, Subject subject = nullptr);
  void AddIdentity(std::string version);
  void AddController(const Inventory& inventory);
  void AddSnapshots(const Inventory& inventory);
  void AddNode(const NodeService& node);

  const NodeService* const node_;
  Claims& claims_;
  env::LogSink& log_;
  std::map<std::string, Method> methods_;
};

}  // namespace storpool::csi
