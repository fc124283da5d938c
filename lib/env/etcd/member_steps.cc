#include "lib/env/etcd/member_steps.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/env/posix/host.h"

namespace storpool::env {
namespace {

// A single other voter has no quorum without this member, and could not agree to its removal.
bool CanBeRemoved(const EtcdPeer& member, const std::vector<EtcdPeer>& members) {
  return member.learns || std::ranges::count(members, false, &EtcdPeer::learns) >= 3;
}

// "a=https://10.0.0.1:7489,b=https://10.0.0.2:7489".
std::string Cluster(const EtcdMemberConfig& kept, const EtcdView& view) {
  std::string all = absl::StrCat(kept.name, "=https://", kept.peer_address);
  if (view.founds || !view.members) return all;
  for (const EtcdPeer& member : *view.members) {
    if (member.name.empty() || member.peer_address == kept.peer_address) continue;
    absl::StrAppend(&all, ",", member.name, "=https://", member.peer_address);
  }
  return all;
}

}  // namespace

const EtcdPeer* FindKept(const EtcdMemberConfig& kept, const std::vector<EtcdPeer>& members) {
  const auto it = std::ranges::find(members, kept.peer_address, &EtcdPeer::peer_address);
  return it == members.end() ? nullptr : &*it;
}

EtcdStep NextStep(const EtcdMemberConfig& kept, const EtcdView& view) {
  const EtcdPeer* const listed = view.members ? FindKept(kept, *view.members) : nullptr;
  const bool is_other = listed != nullptr && !listed->name.empty() && listed->name != kept.name;
  if (view.runs) return listed != nullptr && listed->learns ? EtcdStep::kPromote : EtcdStep::kNone;
  if (view.founds) return EtcdStep::kRun;
  if (view.is_broken && view.members && listed != nullptr && !is_other &&
      CanBeRemoved(*listed, *view.members)) {
    return EtcdStep::kReplace;
  }
  if (!view.enters) {
    // Another one may have come to its address since.
    return view.members && (listed == nullptr || is_other) ? EtcdStep::kRemoved : EtcdStep::kRun;
  }
  // The others may be waiting for its vote.
  if (!view.members) return view.has_data ? EtcdStep::kRun : EtcdStep::kNone;
  // With empty hands in its place this one would vote for what the former has promised otherwise.
  if (is_other) return EtcdStep::kReplace;
  return listed == nullptr ? EtcdStep::kAdd : EtcdStep::kRun;
}

std::string ListenAddressOf(const std::string& address) {
  return IsIpAddress(HostOf(address)) ? address : "0.0.0.0" + address.substr(address.rfind(':'));
}

std::vector<std::string> CommandOf(const std::string& program, const EtcdMemberConfig& kept,
                                   const EtcdView& view) {
  return {
      program,
      "--name=" + kept.name,
      "--data-dir=" + kept.folder,
      "--listen-client-urls=https://" + ListenAddressOf(kept.client_address),
      "--advertise-client-urls=https://" + kept.client_address,
      "--listen-peer-urls=https://" + ListenAddressOf(kept.peer_address),
      "--initial-advertise-peer-urls=https://" + kept.peer_address,
      // What follows counts at its first start only. "existing" keeps one whose data are lost from
      // beginning a second cluster.
      "--initial-cluster=" + Cluster(kept, view),
      absl::StrCat("--initial-cluster-state=", view.founds ? "new" : "existing"),
      "--trusted-ca-file=" + kept.authority_path,
      "--cert-file=" + kept.certificate_path,
      "--key-file=" + kept.key_path,
      "--client-cert-auth",
      "--peer-trusted-ca-file=" + kept.authority_path,
      "--peer-cert-file=" + kept.certificate_path,
      "--peer-key-file=" + kept.key_path,
      "--peer-client-cert-auth",
      // Whoever takes over does so within two seconds.
      "--heartbeat-interval=50",
      "--election-timeout=500",
      // A member that was cut off forces no election when it returns. The default from etcd 3.5 on.
      "--pre-vote",
      // A member that starts goes through all changes since its last snapshot. Of etcd's own
      // 100,000 a fifth takes seconds, in which nothing can be changed if all members start.
      "--snapshot-count=2000",
      // Former values of its keys, of which nobody asks: kept for an hour.
      "--auto-compaction-retention=1",
      "--logger=zap",
      "--log-outputs=stderr",
      "--log-level=warn",
  };
}

}  // namespace storpool::env
