#include "lib/rpc/socket_server.h"

#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/server.h>
#include <grpcpp/server_builder.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include <atomic>
#include <chrono>
#include <filesystem>
#include <future>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/socket_address.h"

namespace storpool::rpc {
namespace {

// Deletes itself when gRPC is done with it, which is after its thread has finished it.
class ThreadedCall final : public grpc::ServerGenericBidiReactor, private SocketCall {
 public:
  ThreadedCall(std::string method, const SocketServer::Serve& serve)
      : method_(std::move(method)), serve_(serve) {
    StartRead(&bytes_);
  }

 private:
  void OnReadDone(bool ok) override {
    std::vector<grpc::Slice> slices;
    if (!ok || !bytes_.Dump(&slices).ok()) {
      return Finish({grpc::StatusCode::INVALID_ARGUMENT, "the call has no request"});
    }
    for (const grpc::Slice& slice : slices) request_.append(slice.begin(), slice.end());
    std::thread([this] {
      const absl::Status status = serve_(*this);
      Finish({static_cast<grpc::StatusCode>(status.raw_code()), std::string(status.message())});
    }).detach();
  }
  void OnWriteDone(bool ok) override { std::exchange(written_, {}).set_value(ok); }
  void OnCancel() override { is_wanted_ = false; }
  void OnDone() override { delete this; }

  const std::string& method() const override { return method_; }
  const std::string& request() const override { return request_; }
  bool is_wanted() const override { return is_wanted_; }
  bool Send(const std::string& bytes) override {
    const grpc::Slice slice(bytes);
    bytes_ = grpc::ByteBuffer(&slice, 1);
    std::future<bool> written = written_.get_future();
    StartWrite(&bytes_);
    return written.get();
  }

  const std::string method_;
  const SocketServer::Serve& serve_;
  grpc::ByteBuffer bytes_;
  std::string request_;
  std::promise<bool> written_;
  std::atomic<bool> is_wanted_ = true;
};

// gRPC would take the socket away from whoever listens there.
absl::Status MakeWayFor(const std::string& path) {
  const auto address = env::SocketAddress::Parse("unix:" + path);
  if (!address.ok()) return address.status();
  const env::Descriptor probe(socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (connect(probe.fd(), address->raw(), address->size_bytes) == 0) {
    return absl::AlreadyExistsError(
        absl::StrCat("another process listens at ", path, ": stop it, or specify another socket"));
  }
  std::error_code error;
  const std::filesystem::path folder = std::filesystem::path(path).parent_path();
  if (!folder.empty()) std::filesystem::create_directories(folder, error);
  return error ? absl::ErrnoToStatus(error.value(), folder.string()) : absl::OkStatus();
}

}  // namespace

struct SocketServer::Parts final : grpc::CallbackGenericService {
  grpc::ServerGenericBidiReactor* CreateReactor(
      grpc::GenericCallbackServerContext* context) override {
    return new ThreadedCall(context->method(), serve);
  }

  Serve serve;
  std::unique_ptr<grpc::Server> server;
};

absl::StatusOr<std::unique_ptr<SocketServer>> SocketServer::Start(const std::string& path,
                                                                  Serve serve) {
  if (absl::Status way = MakeWayFor(path); !way.ok()) return way;
  auto parts = std::make_unique<Parts>();
  parts->serve = std::move(serve);
  grpc::ServerBuilder builder;
  builder.AddListeningPort("unix:" + path, grpc::InsecureServerCredentials());
  builder.RegisterCallbackGenericService(parts.get());
  parts->server = builder.BuildAndStart();
  if (parts->server == nullptr) {
    return absl::PermissionDeniedError(absl::StrCat(
        "cannot listen at ", path, ": name a socket in a directory that this user may write"));
  }
  std::unique_ptr<SocketServer> server(new SocketServer(std::move(parts)));
  if (chmod(path.c_str(), S_IRUSR | S_IWUSR) != 0) return absl::ErrnoToStatus(errno, path);
  return server;
}

SocketServer::SocketServer(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}

SocketServer::~SocketServer() {
  constexpr std::chrono::milliseconds kGrace(200);  // then calls are not wanted any more
  parts_->server->Shutdown(std::chrono::system_clock::now() + kGrace);
}

}  // namespace storpool::rpc
