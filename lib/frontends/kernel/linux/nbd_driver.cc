#include "lib/frontends/kernel/linux/nbd_driver.h"

#include <fcntl.h>
#include <sys/socket.h>

#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/env/posix/descriptor.h"

namespace storpool::kernel {

NbdDriver::NbdDriver(env::PosixReactor& reactor, env::LogSink& log,
                     std::unique_ptr<NbdKernel> kernel)
    : reactor_(reactor),
      kernel_(std::move(kernel)),
      network_(reactor),
      server_(reactor, log, *this) {}

NbdDriver::~NbdDriver() = default;

std::map<std::string, DeviceState> NbdDriver::Start(Events* events) {
  events_ = events;
  std::map<std::string, DeviceState> left;
  for (auto& [id, device] : kernel_->Find()) {
    devices_[id].number = device.number;
    left[id] = std::move(device.state);
  }
  return left;
}

absl::StatusOr<block::BlockDevice*> NbdDriver::Find(std::string_view) {
  return absl::NotFoundError("nothing is exported here");
}

int NbdDriver::Serve(const std::string& global_id, block::BlockDevice& device) {
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) return -1;
  fcntl(ends[0], F_SETFL, O_NONBLOCK);
  devices_[global_id].served = &device;
  env::Network::Acceptor accept = [&](std::unique_ptr<env::Stream> stream) {
    return server_.Serve(std::move(stream), device,
                         [this, global_id] { OnSessionOver(global_id); });
  };
  network_.Adopt(ends[0], absl::StrCat("the kernel, for volume ~", global_id), accept);
  return ends[1];
}

void NbdDriver::OnSessionOver(const std::string& global_id) {
  const auto it = devices_.find(global_id);
  if (it != devices_.end()) it->second.served = nullptr;
  events_->OnUnserved(global_id);
}

void NbdDriver::Run(const std::string& global_id,
                    absl::AnyInvocable<absl::Status(uint32_t number)> step, Done done) {
  Device& device = devices_[global_id];
  if (device.thread == nullptr) device.thread = std::make_unique<env::BlockingThread>(reactor_);
  const auto status = std::make_shared<absl::Status>();
  device.thread->Run([status, number = device.number,
                      step = std::move(step)]() mutable { *status = step(number); },
                     [status, done = std::move(done)]() mutable { done(*status); });
}

void NbdDriver::RunServing(const std::string& global_id, block::BlockDevice& device,
                           absl::AnyInvocable<absl::Status(uint32_t number, int socket)> step,
                           Done done) {
  const auto socket = std::make_shared<env::Descriptor>(Serve(global_id, device));
  const bool serves = socket->fd() >= 0;
  Run(
      global_id,
      [socket, step = std::move(step)](uint32_t number) mutable {
        if (socket->fd() < 0) return absl::ResourceExhaustedError("no socket is left");
        absl::Status status = step(number, socket->fd());
        socket->Close();  // the kernel has its own; if it took none, the session ends
        return status;
      },
      [this, global_id, serves, done = std::move(done)](const absl::Status& status) mutable {
        if (!serves) events_->OnUnserved(global_id);
        done(status);
      });
}

std::string NbdDriver::PathOf(const std::string& global_id) const {
  return absl::StrCat("/dev/nbd", devices_.at(global_id).number);
}

void NbdDriver::Create(const DeviceOrder& order, block::BlockDevice& device, Done done) {
  const auto made = std::make_shared<uint32_t>();
  RunServing(
      order.global_id, device,
      [this, order, made](uint32_t, int socket) {
        const absl::StatusOr<uint32_t> number = kernel_->Connect(order, socket);
        if (number.ok()) *made = *number;
        return number.status();
      },
      [this, id = order.global_id, made,
       done = std::move(done)](const absl::Status& status) mutable {
        if (status.ok()) devices_[id].number = *made;
        done(status);
      });
}

void NbdDriver::Reconnect(const DeviceOrder& order, block::BlockDevice& device, Done done) {
  RunServing(
      order.global_id, device,
      [this, order](uint32_t number, int socket) {
        return kernel_->Reconnect(number, order, socket);
      },
      std::move(done));
}

void NbdDriver::Resize(const DeviceOrder& order, Done done) {
  Run(
      order.global_id, [this, order](uint32_t number) { return kernel_->Resize(number, order); },
      std::move(done));
}

void NbdDriver::Rename(const DeviceOrder& order, Done done) {
  Run(
      order.global_id, [this, order](uint32_t number) { return kernel_->Rename(number, order); },
      std::move(done));
}

void NbdDriver::End(const std::string& global_id, bool force, Done done) {
  Run(
      global_id,
      [this, global_id, force](uint32_t number) { return kernel_->End(number, global_id, force); },
      [this, global_id, done = std::move(done)](const absl::Status& status) mutable {
        if (status.ok()) devices_.erase(global_id);
        done(status);
      });
}

void NbdDriver::Cut(const std::string& global_id) {
  const auto it = devices_.find(global_id);
  if (it != devices_.end() && it->second.served != nullptr) server_.Cut(*it->second.served);
}

void NbdDriver::Stop(absl::AnyInvocable<void()> done) { server_.Stop(std::move(done)); }

}  // namespace storpool::kernel
