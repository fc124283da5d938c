#include "lib/embed/client_server.h"

#include <atomic>
#include <functional>

#include "absl/strings/str_cat.h"
#include "lib/client/client.h"
#include "lib/embed/exports.h"
#include "lib/embed/iscsi_exports.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/env/posix/posix_network.h"
#include "lib/env/tls/identity.h"
#include "lib/env/tls/tls_network.h"
#include "lib/frontends/kernel/choice.h"
#include "lib/frontends/kernel/linux/open_driver.h"
#include "lib/rpc/control_link.h"
#include "lib/server/listeners/encryption.h"
#include "lib/server/process/headroom.h"
#include "lib/server/process/program.h"
#include "lib/server/process/reactor_thread.h"
#include "storpool/v1/local.pb.h"

namespace storpool::embed {

class ClientServer::Impl {
 public:
  explicit Impl(const ClientServerOptions& options) : options_(options) {}
  ~Impl() { Stop(); }

  absl::Status Start() {
    return thread_.Await<absl::Status>(
        [this](absl::AnyInvocable<void(absl::Status)> done) { done(StartOnReactor()); });
  }
  const std::string& nbd_address() const { return nbd_address_; }
  ClientId id() const { return exports_->id(); }
  uint64_t lease() const { return client_->lease(); }

  // Returns a copy of what `ask` says on the reactor.
  template <class Value, class Ask>
  Value Copy(Ask ask) {
    Value value;
    thread_.Run([&] { value = std::invoke(ask, *client_); });
    return value;
  }

  // On the reactor.
  LocalStatusAnswer LocalStatus() const {
    LocalStatusAnswer answer;
    answer.set_client(id().value());
    answer.set_cluster_name(client_->cluster_name());
    answer.set_hears_metadata(client_->registered());
    const std::optional<kernel::Devices>& devices = exports_->devices();
    answer.set_makes_devices(devices.has_value());
    if (!devices.has_value()) return answer;
    for (const kernel::Devices::Present& present : devices->List()) {
      LocalDevice& device = *answer.add_devices();
      device.set_global_id(present.global_id);
      device.set_path(present.path);
      device.set_size_bytes(present.state.size_bytes);
      device.set_read_only(present.state.read_only);
      device.set_served(present.usable);
      device.set_first_generation(present.state.first_generation.value_or(0));
    }
    return answer;
  }

  env::Reactor& reactor() { return thread_.reactor(); }
  void Run(absl::AnyInvocable<void()> fn) { thread_.Run(std::move(fn)); }
  void Post(absl::AnyInvocable<void(Exports&)> fn) {
    reactor().Post([this, fn = std::move(fn)]() mutable { fn(*exports_); });
  }
  // Runs fn(exports, done) on the reactor and waits for done.
  absl::Status AwaitExports(absl::AnyInvocable<void(Exports&, Waiters::Done)> fn) {
    return thread_.Await<absl::Status>(
        [this, fn = std::move(fn)](Waiters::Done done) mutable { fn(*exports_, std::move(done)); });
  }

 private:
  absl::Status StartOnReactor() {
    const absl::StatusOr<Encryption> encryption = ParseEncryption(options_.encryption);
    if (!encryption.ok()) return encryption.status();
    const auto key = MemberKey(options_.cluster, *encryption, options_.authority);
    if (!key.ok()) return key.status();
    env::PosixReactor& reactor = thread_.reactor();
    network_ = std::make_unique<env::PosixNetwork>(reactor, options_.log);
    data_network_ = DataNetwork(*network_, options_.cluster, *encryption);
    const absl::StatusOr<kernel::Wish> devices = kernel::WishFor(options_.devices);
    if (!devices.ok()) return devices.status();
    if (*devices != kernel::Wish::kNone) OpenDriver(*devices);
    auto iscsi = IscsiExports::Start(
        options_, reactor, *network_,
        [this](const FromController& message) { return client_->Send(message); });
    if (!iscsi.ok()) return iscsi.status();
    iscsi_ = *std::move(iscsi);
    exports_ = std::make_unique<Exports>(options_, reactor, reactor.pool(), driver_.get());
    if (!options_.nbd.empty()) {
      const bool secured = !options_.nbd_tls.empty();
      if (secured) SP_RETURN_IF_ERROR(SecureNbd());
      env::Network& network = secured ? static_cast<env::Network&>(*tls_network_) : *network_;
      SP_RETURN_IF_ERROR(exports_->server().Listen(network, options_.nbd, secured));
      nbd_address_ = exports_->server().address();
    }
    metadata_ = std::make_unique<rpc::ControlLink>(reactor, *options_.log, options_.metadata, *key);
    const client::ClientOptions options{
        .id = options_.id,
        .name = options_.name.empty() ? exports_->Who() : options_.name,
        .cluster = options_.cluster.uuid,
        .secret = options_.cluster.secret,
        .nbd_address = nbd_address_,
        .version = std::string(kVersion),
        .leased = options_.leased,
    };
    client_ =
        std::make_unique<client::Client>(options, reactor, *data_network_, entropy_, *options_.log,
                                         reactor.pool(), *metadata_, *exports_);
    client_->set_controller(&iscsi_->controller());
    client_->Start();
    return absl::OkStatus();
  }

  absl::StatusOr<env::CredentialsSource> CredentialsOfCluster() const {
    const Digest key = SecretKey(options_.cluster.secret);
    const auto certificate = env::ServerCertificate::Make(
        {.secret_key = key,
         .name = absl::StrCat("client ", options_.id.value(), " of ", options_.cluster.name),
         .log = options_.log});
    if (!certificate.ok()) return certificate.status();
    return [made = env::TlsCredentials::Showing(*certificate, env::ListenerAuthority(key))] {
      return made;
    };
  }

  absl::Status SecureNbd() {
    const absl::StatusOr<env::CredentialsSource> credentials =
        options_.nbd_tls == "cluster" ? CredentialsOfCluster()
                                      : env::CredentialsAt(options_.nbd_tls);
    if (!credentials.ok()) return credentials.status();
    tls_network_ = std::make_unique<env::TlsNetwork>(*network_, *credentials,
                                                     env::TlsStream::Begins::kWhenTold);
    return absl::OkStatus();
  }

  void OpenDriver(kernel::Wish wish) {
    const std::string owner =
        absl::StrCat("storpool/", FormatUuid(options_.cluster.uuid), "/", options_.id.value(), "/");
    auto driver = kernel::OpenDriver(wish, owner, thread_.reactor(), *options_.log);
    if (driver.ok()) {
      driver_ = *std::move(driver);
    } else {
      options_.log->Log(
          env::LogLevel::kWarning, "client",
          absl::StrCat("kernel block devices are unavailable: ", driver.status().message()));
    }
  }

  void Stop() {
    if (exports_ != nullptr) {
      thread_.Await<bool>([this](absl::AnyInvocable<void(bool)> done) {
        // Initiators go first, and are waited for last: what they have under way ends with the
        // volumes.
        iscsi_->controller().Stop([] {});
        exports_->Stop(client_.get(), [this, done = std::move(done)]() mutable {
          iscsi_->controller().Stop([done = std::move(done)]() mutable { done(true); });
        });
      });
    }
    if (options_.leased && client_ != nullptr) {
      AwaitExports([this](Exports& exports, Waiters::Done done) {
        exports.ReturnLease(*client_, std::move(done));
      }).IgnoreError();  // Otherwise it expires.
    }
    thread_.Run([this] {
      client_.reset();
      metadata_.reset();
      exports_.reset();
      iscsi_.reset();
      driver_.reset();
      network_.reset();
    });
  }

  const ClientServerOptions options_;
  env::PosixEntropy entropy_;
  std::string nbd_address_;
  ReactorThread thread_;
  // On the reactor.
  std::unique_ptr<env::PosixNetwork> network_;
  std::unique_ptr<env::Network> data_network_;    // the same, with encryption
  std::unique_ptr<env::TlsNetwork> tls_network_;  // the same, for NBD
  std::unique_ptr<kernel::Driver> driver_;        // nullptr: no block devices
  std::unique_ptr<IscsiExports> iscsi_;
  std::unique_ptr<Exports> exports_;
  std::unique_ptr<rpc::ControlLink> metadata_;
  std::unique_ptr<client::Client> client_;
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
  SP_RETURN_IF_ERROR(CheckHeadroom(1));
  auto impl = std::make_unique<Impl>(options);
  SP_RETURN_IF_ERROR(impl->Start());
  return std::unique_ptr<ClientServer>(new ClientServer(std::move(impl)));
}

ClientFigures ClientServer::Figures() const {
  return impl_->Copy<ClientFigures>(&client::Client::Figures);
}

std::optional<Readers> ClientServer::readers() const {
  return impl_->Copy<std::optional<Readers>>(&client::Client::readers);
}

LocalStatusAnswer ClientServer::LocalStatus() const {
  LocalStatusAnswer answer;
  impl_->Run([&] { answer = impl_->LocalStatus(); });
  return answer;
}

ClientId ClientServer::id() const { return impl_->id(); }

uint64_t ClientServer::lease() const { return impl_->lease(); }

const std::string& ClientServer::nbd_address() const { return impl_->nbd_address(); }

void ClientServer::Post(absl::AnyInvocable<void()> fn) { impl_->reactor().Post(std::move(fn)); }

void ClientServer::Run(absl::AnyInvocable<void()> fn) { impl_->Run(std::move(fn)); }

void ClientServer::WithDevice(const std::string& name, absl::AnyInvocable<void(Device device)> fn) {
  impl_->Post(
      [name, fn = std::move(fn)](Exports& exports) mutable { fn(exports.FindDevice(name)); });
}

std::string ClientServer::GlobalIdOf(const std::string& name) {
  std::string id;
  impl_
      ->AwaitExports([&](Exports& exports, Waiters::Done done) {
        id = exports.GlobalIdOf(name);
        done(absl::OkStatus());
      })
      .IgnoreError();  // it is OK
  return id;
}

absl::Status ClientServer::AwaitRegistered(Duration timeout) {
  return impl_->AwaitExports([timeout](Exports& exports, Waiters::Done done) {
    exports.AwaitRegistered(timeout, std::move(done));
  });
}

absl::Status ClientServer::AwaitDevice(const std::string& name, Duration timeout,
                                       absl::AnyInvocable<void(Device device)> fn) {
  return impl_->AwaitExports([&](Exports& exports, Waiters::Done done) {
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
    return client.AwaitExports(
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

  Impl& client;
  const std::string name;  // when it was opened; another volume may have it now
  const VolumeId id;
  std::atomic<uint64_t> size_bytes = 0;  // when it was last asked for
};

absl::StatusOr<ClientServer::Volume> ClientServer::Open(const std::string& name) {
  VolumeId id;
  SP_RETURN_IF_ERROR(impl_->AwaitExports([&](Exports& exports, Waiters::Done done) {
    id = exports.FindVolume(name);
    done(id == VolumeId() ? exports.NotAttached(name) : absl::OkStatus());
  }));
  auto shared = std::make_shared<Volume::Shared>(*impl_, name, id);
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
