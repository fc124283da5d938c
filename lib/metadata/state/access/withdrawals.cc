#include "lib/metadata/state/access/withdrawals.h"

#include <algorithm>
#include <map>
#include <string_view>

#include "lib/metadata/state/access/restricted_hosts.h"
#include "lib/metadata/state/iscsi/iscsi.h"

namespace storpool::metadata {
namespace {

template <class Record>
const Record& OrEmpty(const Record* record) {
  return record != nullptr ? *record : Record::default_instance();
}

bool AreDifferent(const google::protobuf::Message& a, const google::protobuf::Message& b) {
  return a.SerializeAsString() != b.SerializeAsString();
}

// Of lists that allow everything when they are empty.
template <class List>
bool AllowsLess(const List& before, const List& now) {
  const auto is_gone = [&now](const auto& one) { return std::ranges::count(now, one) == 0; };
  return !now.empty() && (before.empty() || std::ranges::any_of(before, is_gone));
}

}  // namespace

bool Withdraws(const Records&, const ClusterRecord* before, const ClusterRecord* now) {
  const SecurityRecord &was = before->security(), &is = now->security();
  return (!before->locked() && now->locked()) || (!was.encrypts() && is.encrypts()) ||
         was.initial_token_revoked() != is.initial_token_revoked() ||
         AreDifferent(was.order().rotation(), is.order().rotation()) ||
         AreDifferent(was.order().disks(), is.order().disks());
}

bool Withdraws(const Records&, const TokenRecord* before, const TokenRecord*) {
  return before != nullptr;
}

bool Withdraws(const Records&, const Revocation* before, const Revocation* now) {
  return OrEmpty(before).min_serial() < OrEmpty(now).min_serial();
}

bool Withdraws(const Records&, const Host* before, const Host* now) {
  const Host &was = OrEmpty(before), &is = OrEmpty(now);
  return was.project() != is.project() || was.state() < is.state() ||
         AreDifferent(was.restriction(), is.restriction());
}

bool Withdraws(const Records&, const Project* before, const Project* now) {
  return before != nullptr &&
         (now == nullptr || AllowsLess(before->template_ids(), now->template_ids()));
}

bool Withdraws(const Records&, const Volume* before, const Volume* now) {
  const auto is_shared = [](const Volume& one) { return one.is_public() && !one.deleted(); };
  if (before == nullptr) return false;
  return (now != nullptr && before->project() != now->project()) ||
         (is_shared(*before) && !is_shared(OrEmpty(now)));
}

// Other hosts have the cluster secret, and so can attach whatever they like. A change of rights
// ends the attachment first.
bool Withdraws(const Records& r, const AttachmentRecord* before, const AttachmentRecord* now) {
  if (before == nullptr) return false;
  const Attachment& was = before->attachment();
  return (now == nullptr || (!was.detaching() && now->attachment().detaching())) &&
         RestrictedHostOfClient(r, was.client()) != nullptr;
}

bool Withdraws(const Records&, const IscsiSettings* before, const IscsiSettings* now) {
  const IscsiSettings &was = OrEmpty(before), &is = OrEmpty(now);
  std::map<std::string_view, const IscsiInitiator*> left;
  for (const IscsiInitiator& initiator : is.initiators()) left[initiator.name()] = &initiator;
  const auto has_lost = [&left](const IscsiInitiator& one) {
    const IscsiInitiator* same = left[one.name()];
    return same == nullptr || one.project() != same->project() ||
           AreDifferent(one.chap(), same->chap()) || AllowsLess(one.nets(), same->nets());
  };
  return std::ranges::any_of(was.initiators(), has_lost) ||
         !std::ranges::includes(ExportsOf(is), ExportsOf(was));
}

}  // namespace storpool::metadata
