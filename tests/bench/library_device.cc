// The public C++ API as a front end. Also reports the time of Appliance::Open.
#include <storpool/appliance.h>

#include <chrono>
#include <cstdio>
#include <future>
#include <memory>
#include <utility>

#include "lib/base/check.h"
#include "tests/bench/front_end.h"

namespace storpool::bench {
namespace {

using namespace literals;

// Lets the load generator drive a Device. As with the internal client, completions start the next
// requests on the connection's thread.
class LibraryDevice final : public block::BlockDevice {
 public:
  explicit LibraryDevice(Device device) : device_(std::move(device)) {}

  block::BlockDeviceInfo info() const override { return {.size_bytes = device_.size()}; }
  BufferPool& pool() override { return pool_; }
  void Start(block::BlockIo* io) override {
    const auto done = [io](const Result<>& result) {
      io->OnDone(result ? absl::OkStatus() : absl::UnknownError(result.error().what()));
    };
    if (io->op == block::BlockOp::kRead) {
      device_.AsyncRead(io->offset_bytes, io->target, done).value();
    } else {
      device_.AsyncWrite(io->offset_bytes, std::span(io->payload.data(), io->size_bytes), done)
          .value();
    }
  }

  void RunOnConnectionThread(const std::function<void(block::BlockDevice&)>& fn) {
    using Task = std::packaged_task<void()>;
    Task task([&] { fn(*this); });
    const std::future<void> ended = task.get_future();
    const auto run = [](void* context, int, const char*) {
      Task(std::move(*static_cast<Task*>(context)))();
    };
    SP_CHECK(sp_aio_flush(device_.native_handle(), run, &task) == SP_OK);
    ended.wait();
  }

 private:
  BufferPool pool_;
  Device device_;
};

void TimeAppliance(const std::filesystem::path& dir) {
  for (const char* start : {"first start", "restart"}) {
    const auto began = std::chrono::steady_clock::now();
    const auto seconds = [began] {
      return std::chrono::duration<double>(std::chrono::steady_clock::now() - began).count();
    };
    const auto box =
        Appliance::Open(dir, {{dir / "a", 1_GiB}, {dir / "b", 1_GiB}, {dir / "c", 1_GiB}}).value();
    const double opened = seconds();
    box.cluster().PutTemplate({.name = "three"}).value();
    auto device = box.cluster().EnsureVolume("db", 1_GiB, "three")->Open().value();
    device.Write(0, std::string(4_KiB, 'x')).value();
    std::fprintf(stderr, "Appliance::Open, %s: %.2f s; first write done at %.2f s\n", start, opened,
                 seconds());
  }
  std::filesystem::remove_all(dir);
}

}  // namespace

absl::StatusOr<Measurement::OnDevice> ConnectByLibrary(BenchCluster& cluster,
                                                       const std::string& volume) {
  SP_RETURN_IF_ERROR(cluster.AddVolume(volume, /*client=*/0));
  TimeAppliance(cluster.folder() + "/box");
  const auto connection = Cluster::Connect({.metadata = cluster.metadata_address(),
                                            .cluster_file = cluster.folder() + "/metadata/cluster",
                                            .client = BenchCluster::kDaemonClient + 1});
  const auto device =
      std::make_shared<LibraryDevice>(connection->GetVolume(volume)->Open().value());
  return Measurement::OnDevice([device](const auto& fn) { device->RunOnConnectionThread(fn); });
}

}  // namespace storpool::bench
