// Metadata for one node and one client, on a thread of its own. All volumes are on one chain.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"
#include "lib/control/link.h"
#include "lib/model/cluster_level.h"
#include "lib/server/process/reactor_thread.h"

namespace storpool {

class ScriptedMetadata {
 public:
  // A peer's end. Everything but Post runs on the peer's reactor.
  class Link final : public control::MetadataLink {
   public:
    Link(ScriptedMetadata& metadata, env::Reactor& reactor)
        : metadata_(metadata), reactor_(reactor) {}

    void Start(Handler* handler) override {
      handler_ = handler;
      reactor_.Post([this] { handler_->OnLinkUp(); });
    }
    void Send(const ToMetadata& message) override {
      metadata_.thread_.reactor().Post([this, message] { metadata_.OnMessage(*this, message); });
    }
    void Post(const FromMetadata& message) {
      reactor_.Post([this, message] {
        if (handler_ != nullptr) handler_->OnLinkMessage(message);
      });
    }
    void Close() { handler_ = nullptr; }

   private:
    ScriptedMetadata& metadata_;
    env::Reactor& reactor_;
    Handler* handler_ = nullptr;
  };

  // What the peers have reported.
  struct Reports {
    std::map<uint32_t, uint32_t> reactor_of_disk;
    std::map<uint64_t, bool> is_attached;  // by volume
    bool is_chain_open = false;
    uint64_t node_heartbeats = 0, client_heartbeats = 0;
  };

  // The functions below are for the test's thread.
  Reports reports() {
    Reports copy;
    thread_.Run([&] { copy = reports_; });
    return copy;
  }

  // The peer has closed the link.
  void Forget(const Link& link) {
    thread_.Run(
        [&] { std::erase_if(links_, [&](const auto& one) { return one.second == &link; }); });
  }

  // Begins an epoch with these disks, head first.
  void NameChain(const std::vector<uint32_t>& disks) {
    Change([&] {
      ChainConfig& named = *chain_.mutable_named();
      named.set_chain(ChainId(TableId(1), 0).raw());
      named.set_epoch(named.epoch() + 1);
      named.clear_opened();
      named.clear_opened_at();
      named.clear_members();
      for (const uint32_t disk : disks) {
        ChainMember& member = *named.add_members();
        member.set_disk(disk);
        member.set_store(disk);
        member.set_role(CHAIN_ROLE_SERVING);
      }
      reports_.is_chain_open = false;
    });
  }

  // Creates the next volume, counted from 1, and attaches it to client 1.
  void Attach() {
    Change([&] {
      const uint64_t id = attachments_.attachments_size() + 1;
      Attachment& attachment = *attachments_.add_attachments();
      attachment.set_volume(id);
      attachment.set_volume_name(absl::StrCat("v", id));
      attachment.set_client(1);
      attachment.set_rights(READ_WRITE);
      attachment.set_generation(1);
      attachment.set_granted(true);
      attachment.set_layer(1);
      Volume& volume = *attachments_.add_volumes();
      volume.set_id(id);
      volume.set_lineage(id);
      Line& line = *attachments_.add_lines();
      line.set_lineage(id);
      line.set_volume(id);
      line.set_table(1);
      line.set_version(1);
      Layer& layer = *line.add_layers();
      layer.set_id(1);
      layer.set_size_bytes(kChunkBytes);
      layer.set_cut_bytes(kChunkBytes);
    });
  }

  void DetachAll() {
    Change([&] {
      for (Attachment& one : *attachments_.mutable_attachments()) one.set_detaching(true);
    });
  }

 private:
  void Change(const std::function<void()>& change) {
    thread_.Run([&] {
      change();
      PublishMap();
    });
  }

  void OnMessage(Link& link, const ToMetadata& message) {
    if (message.has_register_()) return OnRegister(link, message.register_());
    if (message.has_open_ready()) return OnOpenReady(link, message.open_ready());
    if (message.has_attachment_ready()) {
      const AttachmentReady& ready = message.attachment_ready();
      reports_.is_attached[ready.volume()] = ready.attached();
    } else if (message.has_heartbeat()) {
      ++(message.heartbeat().disks().empty() ? reports_.client_heartbeats
                                             : reports_.node_heartbeats);
    }
  }

  void OnRegister(Link& link, const Register& hello) {
    links_[hello.who_case()] = &link;
    if (hello.has_node()) disks_.clear_disks();
    for (const DiskHere& here : hello.node().disks()) {
      Disk& disk = *disks_.add_disks();
      disk.set_id(here.id());
      disk.set_node(hello.node().id());
      disk.set_store(here.store());
      disk.set_state(Disk::UP);
      disk.set_address(hello.node().address());
      disk.set_reactor(here.reactor());
      reports_.reactor_of_disk[here.id()] = here.reactor();
    }
    disks_.set_cluster_level(model::kClusterLevelMax);
    FromMetadata answer;
    answer.mutable_registered()->set_term(1);
    answer.mutable_registered()->set_heartbeat_ms(50);
    answer.mutable_registered()->set_cluster_level(model::kClusterLevelMax);
    link.Post(answer);
    PublishMap();
  }

  void OnOpenReady(Link& link, const OpenReady& ready) {
    ChainConfig& named = *chain_.mutable_named();
    if (ready.epoch() != named.epoch()) return;
    named.set_opened(true);
    named.set_opened_at(ready.opened_at());
    *chain_.mutable_last_opened() = named;
    reports_.is_chain_open = true;
    FromMetadata answer;
    *answer.mutable_opened()->add_configs() = named;
    link.Post(answer);
    PublishMap();
  }

  // Every peer gets the whole map, whatever it has subscribed to.
  void PublishMap() {
    FromMetadata message;
    const auto add = [&, version = ++version_](const std::string& name) {
      Section* section = message.mutable_sections()->add_sections();
      section->set_name(name);
      section->set_version(version);
      return section;
    };
    *add("disks")->mutable_disks() = disks_;
    *add("attachments/1")->mutable_attachments() = attachments_;
    TableSection& table = *add("table/1")->mutable_table();
    table.set_table(1);
    table.set_chains(1);
    if (chain_.has_named()) *table.add_configs() = chain_;
    for (const auto& [who, link] : links_) link->Post(message);
    // Repeated, because a node registers again when one of its reactors was starved.
    if (chain_.has_named() && !reports_.is_chain_open) {
      *message.mutable_names()->add_configs() = chain_;
      links_.at(Register::kNode)->Post(message);
    }
  }

  std::map<Register::WhoCase, Link*> links_;
  uint64_t version_ = 0;
  DisksSection disks_;
  NamedConfig chain_;
  AttachmentsSection attachments_;
  Reports reports_;
  server::ReactorThread thread_;
};

}  // namespace storpool
