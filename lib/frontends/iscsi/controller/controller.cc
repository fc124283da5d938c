#include "lib/frontends/iscsi/controller/controller.h"

#include <utility>

#include "absl/strings/str_cat.h"

namespace storpool::controller {

Controller::Controller(const Options& options)
    : options_(options),
      units_(options.reactor, options.log, options.cluster_uuid, options.send),
      attached_(units_, options.accounts),
      exported_(units_, options.id),
      own_server_(Around(attached_)),
      server_(Around(exported_)),
      portals_({options.reactor, options.network, options.addresses, options.log, server_},
               [this] { Report(); }),
      review_(options.reactor, [this] {
        own_server_.Review();
        server_.Review();
      }) {}

iscsi::Surroundings Controller::Around(iscsi::TargetDirectory& targets) const {
  return {options_.reactor, options_.pool,     options_.entropy,
          options_.log,     options_.refusals, targets};
}

absl::Status Controller::Listen(const std::string& address) {
  const absl::StatusOr<std::string> taken =
      own_server_.Listen(options_.network, {attached_.AddPort(), address});
  if (!taken.ok()) return taken.status();
  options_.log.Log(env::LogLevel::kInfo, "iscsi",
                   absl::StrCat("listens at ", *taken,
                                !options_.accounts ? ", without authentication" : ", with CHAP"));
  return absl::OkStatus();
}

void Controller::Stop(absl::AnyInvocable<void()> done) {
  is_stopped_ = true;
  own_server_.Stop(nullptr);
  // The addresses stay until initiators have been told.
  server_.Stop([this, done = std::move(done)]() mutable {
    FollowSettings();
    own_server_.Stop(std::move(done));
  });
}

void Controller::OnRegistered() {
  reported_.clear();
  units_.OnRegistered();
}

void Controller::OnAttachments(const std::set<std::string>& global_ids) {
  attached_.Expect(global_ids);
  ReviewSoon();
}

void Controller::OnAttached(const Attachment& attachment, block::BlockDevice& device) {
  units_.Add(attachment, device);
  ReviewSoon();
}

void Controller::OnGone(VolumeId volume) {
  const Units::Entry* const entry = units_.Find(volume);
  if (entry == nullptr) return;
  (entry->attachment.for_iscsi() ? server_ : own_server_).DismissFrom(*entry->unit);
  units_.Remove(volume);
}

std::string Controller::HoldersOf(VolumeId volume) {
  const Units::Entry* const entry = units_.Find(volume);
  std::string all;
  for (const iscsi::Connection* one : own_server_.Serving()) {
    if (entry != nullptr && one->unit() == entry->unit.get())
      absl::StrAppend(&all, all.empty() ? "" : ", ", one->Who());
  }
  return all;
}

void Controller::OnMessage(const ToController& message) {
  if (message.has_kept()) return units_.OnKept(message.kept());
  if (!message.has_settings()) return;
  exported_.Follow(message.settings());
  FollowSettings();
  server_.Review();
  Report();
}

void Controller::FollowSettings() {
  portals_.Follow(
      is_cut_off_ || is_stopped_ ? IscsiSettings::default_instance() : exported_.settings(),
      options_.id);
}

void Controller::OnTick(bool is_cut_off) {
  if (std::exchange(is_cut_off_, is_cut_off) != is_cut_off) {
    if (is_cut_off)
      options_.log.Log(env::LogLevel::kWarning, "iscsi",
                       "another controller has taken over and metadata is unreachable: the portals "
                       "are released until metadata responds");
    FollowSettings();
  }
  portals_.TryAgain();
  Report();
}

void Controller::Report() {
  if (exported_.settings().version() == 0) return;
  FromController message;
  IscsiReport& report = *message.mutable_report();
  report.set_version(exported_.settings().version());
  portals_.AddTo(report);
  for (const iscsi::Connection* one : server_.Serving()) {
    IscsiReport::Session& session = *report.add_sessions();
    session.set_initiator(one->login().name().initiator);
    session.set_target(one->login().name().target);
    session.set_isid(one->login().name().isid);
    session.set_connection(one->login().connection_id());
    session.set_from(one->machine());
    session.set_portal(one->visitor().portal.address);
    session.set_since_seconds(one->since_seconds());
  }
  std::string bytes = report.SerializeAsString();
  if (bytes != reported_ && options_.send(message)) reported_ = std::move(bytes);
}

}  // namespace storpool::controller
