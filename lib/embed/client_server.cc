#include "lib/embed/client_server.h"

#include <algorithm>
#include <atomic>
#include <ctime>
#include <future>
#include <map>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/client/client.h"
#include "lib/embed/client_credentials.h"
#include "lib/embed/client_reactors.h"
#include "lib/embed/exports.h"
#include "lib/embed/iscsi_exports.h"
#include "lib/env/posix/posix_network.h"
#include "lib/env/tls/peer_certificates.h"
#include "lib/env/tls/tls_network.h"
#include "lib/frontends/kernel/choice.h"
#include "lib/frontends/kernel/linux/open_driver.h"
#include "lib/rpc/control_link.h"
#include "lib/server/listeners/encryption.h"
#include "lib/server/listeners/host_link.h"
#include "lib/server/process/headroom.h"
#include "lib/server/process/polling_setting.h"
#include "lib/server/process/program.h"
#include "lib/server/process/reactor_count.h"
#include "storpool/v1/local.pb.h"

namespace storpool::embed {

class ClientServer::Impl {
 public:
  Impl(const ClientServerOptions& options, size_t reactors,
       const env::PosixReactor::Options& polling)
      : options_(options), reactors_(reactors, polling, options.caller_drives) {}
  ~Impl() { Stop(); }

  absl::Status Start() {
    SP_ASSIGN_OR_RETURN(credentials_, ClientCredentials::Of(options_));
    absl::Status status;
    for (const auto& one : reactors_.all()) {
      one->thread.Run([&] { status = OpenReactor(*one); });
      SP_RETURN_IF_ERROR(status);
    }
    first().thread.Run([&] { status = OpenShared(); });
    SP_RETURN_IF_ERROR(status);
    if (options_.direct_reads && OptionsOfClient().clock_may_stand_still) {
      options_.log->Log(
          env::LogLevel::kInfo, "client",
          "this is a virtual machine, so only snapshots and volumes with a write lock "
          "are read directly; set --never_paused if it is never paused");
    }
    reactors_.StartClients(OptionsOfClient(), *options_.log, *metadata_, iscsi_->controller());
    return absl::OkStatus();
  }

  // A client keeps its id for life, so another one takes its place.
  absl::Status RenewLease() {
    if (!options_.leased) return absl::FailedPreconditionError("this client has a configured id");
    ClientReactor& one = first();
    one.thread.Run([&] { one.client->EndAll(absl::AbortedError("the client's lease has ended")); });
    absl::Status status;
    one.thread.Run([&] {
      auto link = MakeLink();
      status = link.status();
      if (!link.ok()) return;
      one.client.reset();
      metadata_ = *std::move(link);
      one.exports->ForgetLease();
      reactors_.StartClient(one, OptionsOfClient(), *options_.log, *metadata_,
                            iscsi_->controller());
    });
    return status;
  }

  const std::string& nbd_address() const { return nbd_address_; }
  std::shared_ptr<const Keyring> keyring() const { return credentials_.keyring; }
  ClientReactors& reactors() { return reactors_; }
  ClientReactor& first() const { return reactors_.first(); }

 private:
  client::ClientOptions OptionsOfClient() {
    return {
        .id = options_.id,
        .name = options_.name.empty() ? first().exports->Who() : options_.name,
        .cluster = options_.cluster.uuid,
        .secret = options_.cluster.secret,
        .nbd_address = nbd_address_,
        .version = std::string(server::kVersion),
        .leased = options_.leased,
        .extend_heartbeat = [this](Heartbeat& heartbeat) { ReportCertificates(heartbeat); },
        .keyring = credentials_.keyring.get(),
        .clock_may_stand_still = !options_.never_paused && env::PosixClock::MayStandStill(),
        .on_host_key = credentials_.on_host_key,
    };
  }

  absl::StatusOr<std::unique_ptr<rpc::ControlLink>> MakeLink() {
    const absl::StatusOr<rpc::LinkOptions> link =
        server::LinkOptionsOf(options_, server::kHistoryOfClients, credentials_.keyring);
    if (!link.ok()) return link.status();
    return std::make_unique<rpc::ControlLink>(first().thread.reactor(), *options_.log,
                                              options_.metadata, credentials_.key, *link);
  }

  absl::Status OpenReactor(ClientReactor& one) {
    env::PosixReactor& reactor = one.thread.reactor();
    one.network = std::make_unique<env::PosixNetwork>(reactor, options_.log);
    one.data_network = server::DataNetwork(*one.network, credentials_.keyring);
    const absl::StatusOr<kernel::Wish> devices = kernel::WishFor(options_.devices);
    if (!devices.ok()) return devices.status();
    if (*devices != kernel::Wish::kNone) SP_RETURN_IF_ERROR(OpenDriver(one, *devices));
    std::unique_ptr<vhost::Server> vhost;
    if (!options_.vhost.empty()) {
      auto started = vhost::Server::Start(reactor, *options_.log, options_.vhost);
      if (!started.ok()) return started.status();
      vhost = *std::move(started);
    }
    one.exports = std::make_unique<Exports>(options_, reactor, reactor.pool(), one.driver.get(),
                                            std::move(vhost));
    return absl::OkStatus();
  }

  // What the process has only once, on its first reactor.
  absl::Status OpenShared() {
    env::PosixReactor& reactor = first().thread.reactor();
    env::Network& plain = *first().network;
    auto iscsi = IscsiExports::Start(
        options_, reactor, plain,
        [this](const FromController& message) { return first().client->Send(message); });
    if (!iscsi.ok()) return iscsi.status();
    iscsi_ = *std::move(iscsi);
    if (!options_.nbd.empty()) {
      const bool secured = !options_.nbd_tls.empty();
      if (secured) SP_RETURN_IF_ERROR(SecureNbd());
      nbd::Server& server = first().exports->server();
      SP_RETURN_IF_ERROR(server.Listen(secured ? *tls_network_ : plain, options_.nbd, secured));
      nbd_address_ = server.address();
    }
    auto link = MakeLink();
    if (link.ok()) metadata_ = *std::move(link);
    return link.status();
  }

  void ReportCertificates(Heartbeat& heartbeat) {
    constexpr int kReportedMax = 16;  // the most urgent
    const int64_t now = std::time(nullptr);
    for (const env::PeerCertificates::Peer& peer : guest_certificates_.Expiring(now)) {
      GuestCertificate& certificate = *heartbeat.add_expiring_certificates();
      certificate.set_name(peer.name);
      certificate.set_expires_seconds(peer.expires_seconds);
      certificate.set_expired(peer.expires_seconds < now);
      certificate.set_built_in_authority(options_.nbd_tls == "cluster");
      if (heartbeat.expiring_certificates_size() == kReportedMax) break;
    }
  }

  absl::Status SecureNbd() {
    const absl::StatusOr<env::CredentialsSource> credentials = credentials_.ForNbd(options_);
    if (!credentials.ok()) return credentials.status();
    tls_network_ =
        std::make_unique<env::TlsNetwork>(*first().network, guest_certificates_.Watch(*credentials),
                                          env::TlsStream::Begins::kWhenTold);
    return absl::OkStatus();
  }

  // Either all reactors have kernel devices, or none has.
  absl::Status OpenDriver(ClientReactor& one, kernel::Wish wish) {
    if (one.index > 0 && first().driver == nullptr) return absl::OkStatus();
    const std::string owner =
        absl::StrCat("storpool/", FormatUuid(options_.cluster.uuid), "/", options_.id.value(), "/");
    auto driver = kernel::OpenDriver(wish, owner, one.thread.reactor(), *options_.log);
    if (driver.ok()) {
      one.driver = *std::move(driver);
    } else if (one.index > 0) {
      return driver.status();
    } else {
      options_.log->Log(
          env::LogLevel::kWarning, "client",
          absl::StrCat("kernel block devices are unavailable: ", driver.status().message()));
    }
    return absl::OkStatus();
  }

  // On all reactors at once, because each may wait some seconds for chains that are down.
  void StopFrontEnds() {
    // Initiators go first, and are waited for last: what they have under way ends with the
    // volumes.
    first().thread.Run([this] { iscsi_->controller().Stop([] {}); });
    std::vector<std::future<void>> stopped;
    for (const auto& one : reactors_.all()) {
      const auto done = std::make_shared<std::promise<void>>();
      stopped.push_back(done->get_future());
      one->thread.Run(
          [&] { one->exports->Stop(one->client.get(), [done] { done->set_value(); }); });
    }
    for (const std::future<void>& one : stopped) one.wait();
    first().thread.Await<bool>([this](absl::AnyInvocable<void(bool)> done) {
      iscsi_->controller().Stop([done = std::move(done)]() mutable { done(true); });
    });
  }

  void Stop() {
    if (iscsi_ != nullptr) StopFrontEnds();
    if (options_.leased && first().client != nullptr) {
      const auto give_back = [this](Exports& exports, Waiters::Done done) {
        exports.ReturnLease(*first().client, std::move(done));
      };
      first().AwaitExports(give_back).IgnoreError();  // Otherwise it expires.
    }
    // In order: only the first reactor posts to the others.
    for (const auto& one : reactors_.all()) {
      one->thread.Run([&] {
        one->client.reset();
        one->exports.reset();
        if (one->index == 0) {
          reactors_.CloseLink();
          metadata_.reset();
          iscsi_.reset();
        }
        one->driver.reset();
        one->network.reset();
      });
    }
  }

  const ClientServerOptions options_;
  ClientCredentials credentials_;
  env::PeerCertificates guest_certificates_;
  std::string nbd_address_;
  ClientReactors reactors_;
  // On the first reactor.
  std::unique_ptr<env::TlsNetwork> tls_network_;  // for NBD
  std::unique_ptr<IscsiExports> iscsi_;
  std::unique_ptr<rpc::ControlLink> metadata_;
};

ClientServer::ClientServer(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
ClientServer::~ClientServer() = default;

absl::StatusOr<std::unique_ptr<ClientServer>> ClientServer::Start(
    const ClientServerOptions& options) {
  if (options.leased &&
      (options.id != ClientId() || options.devices != "none" || !options.iscsi.empty())) {
    return absl::InvalidArgumentError(
        "a leased client id cannot be combined with a configured id, kernel block devices or "
        "iSCSI");
  }
  const absl::StatusOr<uint32_t> reactors = CountClientReactors(options, server::AllowedCores());
  if (!reactors.ok()) return reactors.status();
  SP_RETURN_IF_ERROR(server::CheckHeadroom(*reactors));
  const absl::StatusOr<env::PosixReactor::Options> polling = server::ParsePolling(options.poll);
  if (!polling.ok()) return polling.status();
  auto impl = std::make_unique<Impl>(options, *reactors, *polling);
  SP_RETURN_IF_ERROR(impl->Start());
  return std::unique_ptr<ClientServer>(new ClientServer(std::move(impl)));
}

ClientFigures ClientServer::Figures() const {
  ClientFigures all;
  for (const auto& one : impl_->reactors().all()) {
    one->thread.Run([&] {
      if (one->index > 0) return client::MergeFigures(one->client->Figures(), all);
      all = one->client->Figures();
    });
  }
  return all;
}

std::optional<Readers> ClientServer::readers() const {
  std::optional<Readers> readers;
  impl_->first().thread.Run([&] { readers = impl_->first().client->readers(); });
  return readers;
}

LocalStatusAnswer ClientServer::LocalStatus() const {
  LocalStatusAnswer answer;
  answer.set_client(id().value());
  ClientReactor& first = impl_->first();
  first.thread.Run([&] {
    answer.set_cluster_name(first.client->cluster_name());
    answer.set_site(first.client->site());
    answer.set_hears_metadata(first.client->registered());
    answer.set_makes_devices(first.exports->devices().has_value());
  });
  if (!answer.makes_devices()) return answer;
  // Until the attachments are known, every reactor lists the devices of the previous process.
  std::map<std::string, kernel::Devices::Present> all;
  for (const auto& one : impl_->reactors().all()) {
    one->thread.Run([&] {
      for (const auto& present : one->exports->devices()->List()) all[present.global_id] = present;
    });
  }
  for (const auto& [global_id, present] : all) {
    LocalDevice& device = *answer.add_devices();
    device.set_global_id(global_id);
    device.set_path(present.path);
    device.set_size_bytes(present.state.size_bytes);
    device.set_read_only(present.state.read_only);
    device.set_served(present.usable);
    device.set_first_generation(present.state.first_generation.value_or(0));
  }
  return answer;
}

std::shared_ptr<const Keyring> ClientServer::keyring() const { return impl_->keyring(); }

ClientId ClientServer::id() const { return impl_->first().exports->id(); }

uint64_t ClientServer::lease() const { return impl_->first().client->lease(); }

absl::Status ClientServer::RenewLease() { return impl_->RenewLease(); }

env::Reactor& ClientServer::reactor() { return impl_->first().thread.reactor(); }

void ClientServer::Abandon(const Device& device, const std::function<void()>& before,
                           const absl::Status& reason) {
  ClientReactor& one = impl_->first();
  for (client::Volume* volume : one.client->Volumes()) {
    if (one.exports->FindDevice(volume->session().volume) != device || !volume->ended().ok())
      continue;
    before();
    return volume->End(reason);
  }
}

const std::string& ClientServer::nbd_address() const { return impl_->nbd_address(); }

void ClientServer::Post(absl::AnyInvocable<void()> fn) {
  impl_->first().thread.reactor().Post(std::move(fn));
}

void ClientServer::Run(absl::AnyInvocable<void()> fn) { impl_->first().thread.Run(std::move(fn)); }

bool ClientServer::TryRun(absl::FunctionRef<void()> fn) { return impl_->first().thread.TryRun(fn); }

void ClientServer::Drive(Duration limit, absl::FunctionRef<bool()> done) {
  impl_->first().thread.reactor().Drive(limit, done);
}

int ClientServer::descriptor() const { return impl_->first().thread.reactor().descriptor(); }

void ClientServer::WithDevice(const std::string& name, absl::AnyInvocable<void(Device device)> fn) {
  impl_->reactors().PostFor(name, [name, fn = std::move(fn)](ClientReactor& owner) mutable {
    fn(owner.exports->FindDevice(name));
  });
}

std::string ClientServer::GlobalIdOf(const std::string& name) {
  std::string id;
  ClientReactor& owner = impl_->reactors().Find(name);
  owner.thread.Run([&] { id = owner.exports->GlobalIdOf(name); });
  return id;
}

std::string ClientServer::NameOf(const std::string& name) {
  std::string own;
  ClientReactor& owner = impl_->reactors().Find(name);
  owner.thread.Run([&] { own = owner.exports->NameOf(name); });
  return own;
}

absl::Status ClientServer::CheckStarted() {
  absl::Status status;
  for (const auto& reactor : impl_->reactors().all()) {
    reactor->thread.Run([&] { status.Update(reactor->exports->CheckStarted()); });
  }
  return status;
}

absl::Status ClientServer::AwaitRegistered(Duration timeout) {
  return impl_->first().AwaitExports([timeout](Exports& exports, Waiters::Done done) {
    exports.AwaitRegistered(timeout, std::move(done));
  });
}

absl::Status ClientServer::AwaitDevice(const std::string& name, Duration timeout,
                                       absl::AnyInvocable<void(Device device)> fn) {
  if (impl_->reactors().all().size() > 1) {
    const env::Clock& clock = impl_->first().thread.reactor().clock();
    const Instant began = clock.Now();
    SP_RETURN_IF_ERROR(impl_->first().AwaitExports([&](Exports& exports, Waiters::Done done) {
      exports.AwaitAssigned(name, timeout, std::move(done));
    }));
    if (timeout > Duration()) timeout = std::max(timeout - (clock.Now() - began), Duration());
  }
  return impl_->reactors().Find(name).AwaitExports([&](Exports& exports, Waiters::Done done) {
    exports.AwaitDevice(name, timeout,
                        [&, done = std::move(done)](const absl::Status& status) mutable {
                          if (status.ok()) fn(exports.FindDevice(name));
                          done(status);
                        });
  });
}

// ---- Synchronous volumes ------------------------------------------------------------------------

namespace {

// Deletes itself when it is done.
class OneIo final : public block::BlockIo {
 public:
  explicit OneIo(absl::AnyInvocable<void(absl::Status)> done) : done_(std::move(done)) {}
  void OnDone(const absl::Status& status) override {
    auto done = std::move(done_);
    delete this;
    done(status);
  }

 private:
  absl::AnyInvocable<void(absl::Status)> done_;
};

}  // namespace

struct ClientServer::Volume::Shared {
  // Runs fn(device, done) on the reactor and waits for done. kNotFound once the volume is not
  // attached here any more.
  absl::Status Await(absl::AnyInvocable<void(block::BlockDevice&, Waiters::Done)> fn) {
    return owner.AwaitExports(
        [this, fn = std::move(fn)](Exports& exports, Waiters::Done done) mutable {
          const Device device = exports.FindDevice(id);
          if (device == nullptr) return done(exports.NotAttached(name));
          fn(*device, std::move(done));
        });
  }
  // Any thread.
  absl::Status LookUpSize() {
    return Await([this](block::BlockDevice& device, Waiters::Done done) {
      size_bytes.store(device.info().size_bytes);
      done(absl::OkStatus());
    });
  }

  ClientReactor& owner;
  const std::string name;  // when it was opened; another volume may have it now
  const VolumeId id;
  std::atomic<uint64_t> size_bytes = 0;  // when it was last asked for
};

absl::StatusOr<ClientServer::Volume> ClientServer::Open(const std::string& name) {
  VolumeId id;
  ClientReactor& owner = impl_->reactors().Find(name);
  SP_RETURN_IF_ERROR(owner.AwaitExports([&](Exports& exports, Waiters::Done done) {
    id = exports.FindVolume(name);
    done(id == VolumeId() ? exports.NotAttached(name) : absl::OkStatus());
  }));
  auto shared = std::make_shared<Volume::Shared>(owner, name, id);
  SP_RETURN_IF_ERROR(shared->LookUpSize());
  return Volume(std::move(shared));
}

uint64_t ClientServer::Volume::size_bytes() const {
  shared_->LookUpSize().IgnoreError();
  return shared_->size_bytes.load();
}

absl::Status ClientServer::Volume::Read(uint64_t offset_bytes, std::span<uint8_t> target) {
  return shared_->Await([=](block::BlockDevice& device, Waiters::Done done) {
    auto* io = new OneIo(std::move(done));
    io->op = block::BlockOp::kRead;
    io->offset_bytes = offset_bytes;
    io->size_bytes = target.size();
    io->target = target;
    device.Start(io);
  });
}

absl::Status ClientServer::Volume::Write(uint64_t offset_bytes, std::span<const uint8_t> bytes) {
  return shared_->Await([=](block::BlockDevice& device, Waiters::Done done) {
    auto* io = new OneIo(std::move(done));
    io->op = block::BlockOp::kWrite;
    io->offset_bytes = offset_bytes;
    io->size_bytes = bytes.size();
    io->payload = device.pool().Copy(bytes);
    device.Start(io);
  });
}

absl::Status ClientServer::Volume::Trim(uint64_t offset_bytes, uint64_t size_bytes) {
  return shared_->Await([=](block::BlockDevice& device, Waiters::Done done) {
    auto* io = new OneIo(std::move(done));
    io->op = block::BlockOp::kTrim;
    io->offset_bytes = offset_bytes;
    io->size_bytes = size_bytes;
    device.Start(io);
  });
}

}  // namespace storpool::embed
