// How long the client waits for what. None of it decides anything about data: all are only about
// when to ask again.
#pragma once

#include <cstddef>

#include "lib/base/types.h"

namespace storpool::client {

// A refused request is sent again after this, doubling up to the second; news of the chain end it.
inline constexpr Duration kRetryFirst = Duration::Millis(2);
inline constexpr Duration kRetryMax = Duration::Millis(100);

// A connection that failed is tried again after this, doubling; one that is not complete after
// kConnectTime has failed.
inline constexpr Duration kReconnectFirst = Duration::Millis(1);
inline constexpr Duration kReconnectMax = Duration::Millis(500);
inline constexpr Duration kConnectTime = Duration::Millis(1000);

// Every kTick, chains without an answer for kPatience ask again, elsewhere; a node that has said
// nothing at all for kNodeSilence with requests out is connected to anew.
inline constexpr Duration kTick = Duration::Millis(250);
inline constexpr Duration kPatience = Duration::Millis(1000);
inline constexpr int kPatienceDoublingsMax = 3;  // for a read, once with each timeout
inline constexpr Duration kNodeSilence = Duration::Millis(3000);

// A request without an answer is sent again after this, whatever its chain answers to others: with
// kTick, after 2 s at most. Not while its connection has more than kUnsentMaxBytes to send before
// it.
inline constexpr Duration kRequestPatience = Duration::Millis(1750);
inline constexpr size_t kUnsentMaxBytes = 1u << 20;

// A direct read is never late before this: a busy host delays a thread about as long.
inline constexpr Duration kSlowReadMin = Duration::Millis(5);

// Metadata is asked again after it has refused this client for now.
inline constexpr Duration kRegisterAgain = Duration::Millis(250);

// A piece of a fill that has failed (a full disk, a damaged parent) is tried again.
inline constexpr Duration kFillAgain = Duration::Millis(5000);

// A volume whose requests have not ended by then resumes, and its move fails.
inline constexpr Duration kDrainForMove = Duration::Seconds(2);

}  // namespace storpool::client
