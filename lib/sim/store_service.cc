#include "lib/sim/store_service.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "lib/base/check.h"

namespace storpool::sim {
namespace {

using Operation = env::SharedStore::Operation;

constexpr Duration kTimeout = Duration::Millis(300);
constexpr uint64_t kWritesBetweenStates = 8;  // of which a read may see the earlier one

bool OnlyReads(const StoreService::Transaction& transaction) {
  const auto reads = [](const Operation& operation) {
    return operation.kind == Operation::Kind::kRead;
  };
  return std::all_of(transaction.then.begin(), transaction.then.end(), reads) &&
         std::all_of(transaction.otherwise.begin(), transaction.otherwise.end(), reads);
}

bool Holds(const StoreService::Content& content, const StoreService::Transaction& transaction) {
  for (const auto& comparison : transaction.compare) {
    const auto it = content.find(comparison.key);
    const bool there = it != content.end();
    if (comparison.any_value) {
      if (!there) return false;
    } else if (there ? it->second != comparison.value : comparison.value.has_value()) {
      return false;
    }
  }
  return true;
}

std::vector<env::SharedStore::KeyValue> Read(const StoreService::Content& content,
                                             const Operation& operation) {
  std::vector<env::SharedStore::KeyValue> found;
  for (auto it = content.lower_bound(operation.key); it != content.end(); ++it) {
    if (operation.end.empty() ? it->first != operation.key : it->first >= operation.end) break;
    found.push_back({it->first, it->second});
    if (found.size() == operation.limit) break;
  }
  return found;
}

}  // namespace

class StoreService::Client final : public env::SharedStore {
 public:
  Client(StoreService& service, uint64_t id, env::Reactor& reactor, std::string host)
      : service_(service), id_(id), reactor_(reactor), host_(std::move(host)) {
    service_.clients_[id_] = this;
  }
  ~Client() override {
    *alive_ = false;
    service_.clients_.erase(id_);
  }

  void Commit(const Transaction& transaction, Done done) override {
    const uint64_t question = next_question_++;
    questions_.emplace(question, std::move(done));
    service_.After(kTimeout + service_.latency_ * 2,
                   [service = &service_, id = id_, question, failures = failures_] {
                     const auto it = service->clients_.find(id);
                     if (it != service->clients_.end()) it->second->TimeOut(question, failures);
                   });
    if (cut() || service_.Chance(service_.trouble_.lost)) return;
    Transaction sent = transaction;
    if (service_.spoil_) service_.spoil_(sent);
    const bool late = service_.Chance(service_.trouble_.late);
    const bool answered = !late && !service_.Chance(service_.trouble_.unanswered);
    const Duration delay =
        late ? Duration::Millis(static_cast<int64_t>(service_.world_.random().Below(20000)))
             : service_.Delay() + service_.latency_;
    service_.After(delay, [service = &service_, id = id_, sent = std::move(sent), question,
                           answered] { service->Arrive(sent, id, question, answered); });
  }

  void Watch(const std::string& prefix, absl::AnyInvocable<void()> on_ring) override {
    prefix_ = prefix;
    on_ring_ = std::move(on_ring);
    if (std::exchange(missed_, false)) Ring();
  }

  void Answer(uint64_t question, absl::StatusOr<Result> result) {
    const auto it = questions_.find(question);
    if (it == questions_.end()) return;
    reactor_.Post(
        [alive = alive_, done = std::move(it->second), result = std::move(result)]() mutable {
          if (*alive) done(std::move(result));
        });
    questions_.erase(it);
  }
  // As the etcd client does, it turns to the next member.
  void TimeOut(uint64_t question, size_t failures_before) {
    if (questions_.contains(question) && failures_ == failures_before) ++failures_;
    Answer(question, absl::DeadlineExceededError("the store does not answer"));
  }
  void FailAll() {
    while (!questions_.empty()) {
      Answer(questions_.begin()->first, absl::UnavailableError("the store was restored"));
    }
  }
  void Ring() {
    reactor_.Post([this, alive = alive_] {
      if (!*alive) return;
      if (on_ring_) {
        std::exchange(on_ring_, nullptr)();
      } else {
        missed_ = true;
      }
    });
  }
  bool cut() const {
    return service_.cut_.contains(host_) || !service_.votes_.Passes(host_, failures_);
  }
  const std::string& prefix() const { return prefix_; }

 private:
  StoreService& service_;
  const uint64_t id_;
  env::Reactor& reactor_;
  const std::string host_;
  std::map<uint64_t, Done> questions_;
  uint64_t next_question_ = 1;
  size_t failures_ = 0;
  std::string prefix_;
  absl::AnyInvocable<void()> on_ring_;
  bool missed_ = false;  // nobody watched
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

StoreService::StoreService(World& world)
    : world_(world), reactor_(world.MakeReactor()), timer_(*reactor_, [this] { Deliver(); }) {}

StoreService::~StoreService() { SP_CHECK(clients_.empty()); }

std::unique_ptr<env::SharedStore> StoreService::MakeClient(env::Reactor& reactor,
                                                           std::string host) {
  return std::make_unique<Client>(*this, next_client_++, reactor, std::move(host));
}

void StoreService::CutOff(const std::string& host, bool cut) {
  cut ? (void)cut_.insert(host) : (void)cut_.erase(host);
}

void StoreService::StandStill(bool still) {
  stands_still_ = still;
  if (still) return;
  for (auto& happen : std::exchange(waiting_, {})) After(Delay(), std::move(happen));
}

void StoreService::Restore(Content content) {
  content_ = earlier_ = std::move(content);
  events_.clear();
  waiting_.clear();
  for (const auto& [id, client] : clients_) client->FailAll();
}

void StoreService::After(Duration delay, absl::AnyInvocable<void()> happen) {
  events_.emplace(Event{reactor_->Now() + delay, next_event_++}, std::move(happen));
  timer_.StartAt(events_.begin()->first.at);
}

void StoreService::Deliver() {
  while (!events_.empty() && events_.begin()->first.at <= reactor_->Now()) {
    auto event = events_.extract(events_.begin());
    event.mapped()();
  }
  if (!events_.empty()) timer_.StartAt(events_.begin()->first.at);
}

Duration StoreService::Delay() {
  return Duration::Micros(static_cast<int64_t>(200 + world_.random().Below(1800)));
}

void StoreService::Arrive(const Transaction& transaction, uint64_t client, uint64_t question,
                          bool answered) {
  if (stands_still_) {
    waiting_.push_back([this, transaction, client, question, answered] {
      Arrive(transaction, client, question, answered);
    });
    return;
  }
  env::SharedStore::Result result = CarryOut(transaction);
  if (!answered) return;
  After(Delay(), [this, client, question, result = std::move(result)] {
    const auto it = clients_.find(client);
    if (it != clients_.end() && !it->second->cut()) it->second->Answer(question, result);
  });
}

env::SharedStore::Result StoreService::CarryOut(const Transaction& transaction) {
  const bool old = OnlyReads(transaction) && Chance(trouble_.old_read);
  Content& content = old ? earlier_ : content_;
  env::SharedStore::Result result{Holds(content, transaction), {}};
  std::set<std::string> changed;
  for (const Operation& operation : result.held ? transaction.then : transaction.otherwise) {
    switch (operation.kind) {
      case Operation::Kind::kRead:
        result.found.push_back(Read(content, operation));
        break;
      case Operation::Kind::kPut:
        content[operation.key] = operation.value;
        changed.insert(operation.key);
        break;
      case Operation::Kind::kDelete:
        for (const auto& [key, value] : Read(content, operation)) {
          content.erase(key);
          changed.insert(key);
        }
        break;
    }
  }
  if (!changed.empty()) {
    if (++writes_ % kWritesBetweenStates == 0) earlier_ = content_;
    Ring(changed);
  }
  return result;
}

void StoreService::Ring(const std::set<std::string>& keys) {
  for (const auto& [id, client] : clients_) {
    const auto first = keys.lower_bound(client->prefix());
    if (first == keys.end() || !first->starts_with(client->prefix())) continue;
    if (Chance(trouble_.not_rung)) continue;
    After(Delay(), [this, id = id] {
      const auto it = clients_.find(id);
      if (it != clients_.end() && !it->second->cut()) it->second->Ring();
    });
  }
}

}  // namespace storpool::sim
