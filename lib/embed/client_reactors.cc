#include "lib/embed/client_reactors.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"

namespace storpool::embed {
namespace {

constexpr uint32_t kClientReactorsMax = 16;
// Each reactor makes batches smaller, and the users of the volumes need cores too.
constexpr uint32_t kDefaultClientReactorsMax = 4;
constexpr uint32_t kCoresPerClientReactor = 2;

}  // namespace

absl::StatusOr<uint32_t> CountClientReactors(const ClientServerOptions& options, uint32_t cores) {
  if (options.reactors > kClientReactorsMax) {
    return absl::InvalidArgumentError(
        absl::StrCat("a client can have at most ", kClientReactorsMax, " reactors"));
  }
  if (options.caller_drives) {
    if (options.reactors <= 1) return 1;
    return absl::InvalidArgumentError("a client that its caller drives has one reactor");
  }
  if (options.leased || !options.iscsi.empty()) {
    if (options.reactors <= 1) return 1;
    return absl::InvalidArgumentError(
        options.leased ? "a client with a leased id has one reactor; configure a client id"
                       : "--iscsi serves all volumes on one reactor; set --reactors=auto");
  }
  if (options.reactors != 0) return options.reactors;
  return std::clamp(cores / kCoresPerClientReactor, 1u, kDefaultClientReactorsMax);
}

ClientReactor::ClientReactor(size_t number, const env::PosixReactor::Options& polling,
                             bool is_shared)
    : index(number), thread(absl::StrCat("client/", number), polling, is_shared) {}

absl::Status ClientReactor::AwaitExports(absl::AnyInvocable<void(Exports&, Waiters::Done)> fn) {
  return thread.Await<absl::Status>(
      [this, fn = std::move(fn)](Waiters::Done done) mutable { fn(*exports, std::move(done)); });
}

// Only the first reactor knows where volumes are, so the others send it every question.
class ClientReactors::NbdRouter final : public nbd::Router {
 public:
  NbdRouter(ClientReactors& reactors, bool is_first) : reactors_(reactors), is_first_(is_first) {}

  bool IsElsewhere(std::string_view name) override {
    return !is_first_ || reactors_.group_->assignment().ReactorOf(name) != 0;
  }
  void Forward(const std::string& name, nbd::Handover handover) override {
    reactors_.PostFor(name, [handover = std::move(handover)](ClientReactor& owner) mutable {
      owner.exports->server().Adopt(std::move(handover));
    });
  }
  std::vector<std::string> ListElsewhere() override {
    return reactors_.group_->assignment().NamesElsewhere();
  }

 private:
  ClientReactors& reactors_;
  const bool is_first_;
};

ClientReactors::ClientReactors(size_t count, const env::PosixReactor::Options& polling,
                               bool is_shared) {
  while (all_.size() < count) {
    all_.push_back(std::make_unique<ClientReactor>(all_.size(), polling, is_shared));
  }
}

void ClientReactors::MakeGroup(control::MetadataLink& metadata) {
  std::vector<env::Reactor*> reactors;
  reactors.reserve(all_.size());
  for (const auto& one : all_) reactors.push_back(&one->thread.reactor());
  group_ = std::make_unique<client::ReactorGroup>(reactors, metadata,
                                                  Incarnation(first().entropy.Next()));
  if (const std::optional<kernel::Devices>& devices = first().exports->devices()) {
    for (const auto& left : devices->List()) group_->assignment().AddLeftDevice(left.global_id);
  }
}

void ClientReactors::StartClients(const client::ClientOptions& options, env::LogSink& log,
                                  control::MetadataLink& metadata,
                                  client::ControllerEvents& controller) {
  if (all_.size() > 1) first().thread.Run([&] { MakeGroup(metadata); });
  for (size_t index = all_.size(); index-- > 0;) {
    ClientReactor& one = *all_[index];
    one.thread.Run([&] { StartClient(one, options, log, metadata, controller); });
  }
}

void ClientReactors::StartClient(ClientReactor& one, const client::ClientOptions& options,
                                 env::LogSink& log, control::MetadataLink& metadata,
                                 client::ControllerEvents& controller) {
  if (group_) {
    one.router = std::make_unique<NbdRouter>(*this, one.index == 0);
    one.exports->server().Join(*one.router, options.nbd_address);
  }
  env::PosixReactor& reactor = one.thread.reactor();
  one.client =
      std::make_unique<client::Client>(group_ ? group_->OptionsOf(one.index, options) : options,
                                       reactor, *one.data_network, one.entropy, log, reactor.pool(),
                                       group_ ? group_->LinkOf(one.index) : metadata, *one.exports);
  if (one.index == 0) one.client->set_controller(&controller);
  one.client->Start();
}

void ClientReactors::CloseLink() {
  if (group_) group_->Close();
}

void ClientReactors::PostFor(const std::string& name, absl::AnyInvocable<void(ClientReactor&)> fn) {
  first().thread.reactor().Post([this, name, fn = std::move(fn)]() mutable {
    ClientReactor& owner = *all_[group_ ? group_->assignment().ReactorOf(name) : 0];
    if (owner.index == 0) return fn(owner);
    owner.thread.reactor().Post([&owner, fn = std::move(fn)]() mutable { fn(owner); });
  });
}

ClientReactor& ClientReactors::Find(const std::string& name) {
  size_t index = 0;
  if (group_) first().thread.Run([&] { index = group_->assignment().ReactorOf(name); });
  return *all_[index];
}

}  // namespace storpool::embed
