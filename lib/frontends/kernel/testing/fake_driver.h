// A driver over a kernel that takes its time, forgets nothing, and outlives its clients, under
// virtual time. It fails the test if it is asked for what a driver must not be asked for.
#pragma once

#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "lib/base/random.h"
#include "lib/env/memory/manual_reactor.h"
#include "lib/frontends/kernel/driver.h"

namespace storpool::kernel {

// A device as the kernel has it.
struct Node {
  DeviceState state;
  bool open = false;  // somebody on this machine uses it

  bool operator==(const Node&) const = default;
};
using Nodes = std::map<std::string, Node>;

class FakeDriver final : public Driver {
 public:
  FakeDriver(env::ManualReactor& reactor, Nodes& nodes, uint64_t seed)
      : reactor_(reactor), nodes_(nodes), random_(seed) {}
  // A crash: the kernel is told nothing, and keeps what it has.
  ~FakeDriver() override {
    for (auto& [id, node] : nodes_) node.state.served = false;
  }

  std::map<std::string, DeviceState> Start(Events* events) override {
    events_ = events;
    std::map<std::string, DeviceState> left;
    for (const auto& [id, node] : nodes_) left[id] = node.state;
    return left;
  }
  std::string PathOf(const std::string& global_id) const override { return "/dev/" + global_id; }
  void Create(const DeviceOrder& order, block::BlockDevice& device, Done done) override {
    Serve(order.global_id, device);
    Step(order.global_id, std::move(done), [this, order] {
      EXPECT_FALSE(nodes_.contains(order.global_id)) << "two devices of one volume";
      nodes_[order.global_id].state = {
          "", std::nullopt, order.size_bytes, order.read_only, true, order.first_generation};
      return absl::OkStatus();
    });
  }
  void Reconnect(const DeviceOrder& order, block::BlockDevice& device, Done done) override {
    Serve(order.global_id, device);
    Step(order.global_id, std::move(done), [this, order] {
      Node* node = Find(order.global_id);
      if (node == nullptr) return absl::NotFoundError("ended");
      node->state.served = true;
      return absl::OkStatus();
    });
  }
  void Resize(const DeviceOrder& order, Done done) override {
    Step(order.global_id, std::move(done), [this, order] {
      Node* node = Find(order.global_id);
      if (node == nullptr) return absl::NotFoundError("ended");
      if (!resizes) return absl::UnimplementedError("it is too old");
      node->state.size_bytes = order.size_bytes;
      return absl::OkStatus();
    });
  }
  void Rename(const DeviceOrder& order, Done done) override {
    Step(order.global_id, std::move(done), [this, order] {
      Node* node = Find(order.global_id);
      if (node == nullptr) return absl::NotFoundError("ended");
      node->state.file_name = order.name;
      node->state.position = order.position;
      return absl::OkStatus();
    });
  }
  void End(const std::string& global_id, bool force, Done done) override {
    Step(global_id, std::move(done), [this, global_id, force] {
      const Node* node = Find(global_id);
      if (node == nullptr) return absl::NotFoundError("ended");
      if (node->open && !force) return absl::FailedPreconditionError("it is mounted");
      nodes_.erase(global_id);
      Lose(global_id);
      return absl::OkStatus();
    });
  }
  void Cut(const std::string& global_id) override { Lose(global_id); }
  void Stop(absl::AnyInvocable<void()> done) override { done(); }

  // The connection ends.
  void Lose(const std::string& global_id) {
    if (served.erase(global_id) == 0) return;
    if (Node* node = Find(global_id)) node->state.served = false;
    After([this, global_id] { events_->OnUnserved(global_id); });
  }

  std::map<std::string, block::BlockDevice*> served;
  absl::Status failure;  // of each step, unless OK
  int steps = 0;
  bool resizes = true;

 private:
  Node* Find(const std::string& global_id) {
    const auto it = nodes_.find(global_id);
    return it == nodes_.end() ? nullptr : &it->second;
  }
  void Serve(const std::string& global_id, block::BlockDevice& device) {
    EXPECT_TRUE(served.emplace(global_id, &device).second) << "served twice";
  }
  void Step(const std::string& global_id, Done done, absl::AnyInvocable<absl::Status()> work) {
    ++steps;
    EXPECT_FALSE(std::exchange(busy_[global_id], true)) << "one step at a time";
    After([this, global_id, done = std::move(done), work = std::move(work)]() mutable {
      const absl::Status status = failure.ok() ? work() : failure;
      busy_[global_id] = false;
      const Node* node = Find(global_id);
      if (node == nullptr || !node->state.served) Lose(global_id);  // the kernel took no socket
      done(status);
    });
  }
  void After(absl::AnyInvocable<void()> fn) {
    timers_.push_back(std::make_unique<env::Timer>(reactor_, std::move(fn)));
    timers_.back()->StartIn(Duration::Micros(static_cast<int64_t>(random_.Below(50'000))));
  }

  env::ManualReactor& reactor_;
  Nodes& nodes_;
  Random random_;
  Events* events_ = nullptr;
  std::map<std::string, bool> busy_;
  std::vector<std::unique_ptr<env::Timer>> timers_;
};

}  // namespace storpool::kernel
