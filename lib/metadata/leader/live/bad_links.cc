#include "lib/metadata/leader/live/bad_links.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace storpool::metadata {
namespace {

// Who complains does so at every attempt to connect, some 4 s apart at most.
constexpr Duration kLastsFirst = Duration::Seconds(6);
constexpr Duration kLastsMax = Duration::Seconds(60);
constexpr Duration kForgotten = Duration::Seconds(600);

std::string Complaint(const char* kind, uint32_t id, uint32_t about, const std::string& error) {
  constexpr size_t kErrorBytesMax = 512;
  const bool shows_error = !error.empty() && error.size() <= kErrorBytesMax;
  return absl::StrCat(kind, " ", id, " cannot reach node ", about, shows_error ? ": " + error : "");
}

// Links that were due by `due` become good.
template <class Links>
void Forget(Links& links, Instant due, Instant now) {
  for (auto& [ends, link] : links) {
    if (due - link.last_complaint >= link.lasts) link.bad = false;
  }
  std::erase_if(links, [now](const auto& e) { return now - e.second.last_complaint > kForgotten; });
}

}  // namespace

bool BadLinks::Complain(Link& link, std::string complaint, Instant now) {
  const bool was_good = !link.bad;
  if (was_good) {
    link.bad_since = now;
    link.lasts = link.lasts == Duration() ? kLastsFirst : std::min(link.lasts * 2, kLastsMax);
  }
  link.bad = true;
  link.complaint = std::move(complaint);
  link.last_complaint = now;
  return was_good;
}

bool BadLinks::NodeComplains(uint32_t node, uint32_t about, Instant now, const std::string& error) {
  return Complain(nodes_[std::minmax(node, about)], Complaint("node", node, about, error), now);
}

bool BadLinks::ClientComplains(uint32_t client, uint32_t about, Instant now,
                               const std::string& error) {
  return Complain(clients_[{client, about}], Complaint("client", client, about, error), now);
}

void BadLinks::ForgetOld(Instant now) {
  Forget(nodes_, now, now);
  // A mirror that clients do not reach stays while they reach no other, so forgetting one link can
  // make a mirror leave for another. That one must first be confirmed, or be due as well.
  Instant confirmed = now;
  for (const auto& [ends, link] : clients_) {
    if (now - link.last_complaint < link.lasts)
      confirmed = std::min(confirmed, link.last_complaint);
  }
  Forget(clients_, confirmed, now);
}

bool BadLinks::AreApart(uint32_t node, uint32_t other) const {
  const auto link = nodes_.find(std::minmax(node, other));
  return link != nodes_.end() && link->second.bad;
}

std::set<NodePair> BadLinks::nodes() const {
  std::set<NodePair> bad;
  for (const auto& [ends, link] : nodes_) {
    if (link.bad) bad.insert(ends);
  }
  return bad;
}

std::map<uint32_t, std::set<uint32_t>> BadLinks::clients() const {
  std::map<uint32_t, std::set<uint32_t>> bad;
  for (const auto& [ends, link] : clients_) {
    if (link.bad) bad[ends.first].insert(ends.second);
  }
  return bad;
}

}  // namespace storpool::metadata
