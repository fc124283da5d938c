#include "lib/env/etcd/peer_packets.h"

#include <chrono>

namespace storpool::env {
namespace {

constexpr Duration kTryPeerEvery = Duration::Seconds(10);
constexpr std::chrono::seconds kPeerAnswersWithin{3};
constexpr size_t kPeerPathBytes = 9 << 10;  // a jumbo frame

}  // namespace

// etcd redirects a path with a double slash to the clean one, so the answer is as large.
PeerPackets::PeerPackets(const EtcdOptions& options, const std::string& peer_url)
    : url_(peer_url + "//" + std::string(kPeerPathBytes, 'x')),
      http_({.ca_file = options.authority_path,
             .proxy = "",
             .answer_bytes_max = 4 * kPeerPathBytes,
             .seconds_max = kPeerAnswersWithin.count(),
             .certificate_file = options.certificate_path,
             .key_file = options.key_path}) {}

bool PeerPackets::IsAnswered() {
  const auto began = std::chrono::steady_clock::now();
  return http_.Send({.method = "GET", .url = url_}).ok() ||
         std::chrono::steady_clock::now() - began < kPeerAnswersWithin - std::chrono::seconds(1);
}

void PeerPackets::Try(Instant now) {
  if (is_answered_.valid()) {
    if (is_answered_.wait_for(std::chrono::seconds(0)) != std::future_status::ready) return;
    failures_ = is_answered_.get() ? 0 : failures_ + 1;
  }
  if (failures_ == 0 && now < due_) return;
  due_ = now + kTryPeerEvery;
  is_answered_ = std::async(std::launch::async, &PeerPackets::IsAnswered, this);
}

}  // namespace storpool::env
