// How a chain is, in the words that `status` and `volume status` use. Pure.
#pragma once

#include <set>
#include <string>
#include <string_view>

#include "lib/metadata/leader/live/live_view.h"
#include "lib/metadata/state/state.h"

namespace storpool::health {

struct ChainHealth {
  bool open = false;           // its newest name is opened: it serves
  bool down = false;           // no serving member of the last opened config is up and intact
  bool degraded = false;       // serves with fewer mirrors than its table asks for
  uint32_t copies = 0;         // mirrors that serve
  bool syncing = false;        // a member receives what it missed
  bool moving = false;         // it is to go to other disks, or leave one that is to be emptied
  uint64_t syncing_bytes = 0;  // estimate of what is left to send
  std::set<uint32_t> missing_disks;  // whom a degraded chain lacks
  std::set<uint32_t> waited_for;     // of one that is down: it goes on as soon as any is there
  std::set<uint32_t> lost_writes;    // of one that is down: mirrors that lost durable records
};

ChainHealth HealthOf(uint32_t chain, const metadata::ChainRecord& record, uint32_t replication,
                     const metadata::State& state, const metadata::LiveView& live);

// It is not where it should be, or on a disk in soft eject: also if that has nowhere to go.
bool ShouldMove(const metadata::ChainRecord& record, const metadata::State& state);

// Why some of the chains that are to move cannot, with the relocator on; or empty.
std::string WhyMovesWait(const metadata::State& state, const metadata::LiveView& live);

// Of the chains of one table together.
struct TableHealth {
  uint32_t chains = 0, open = 0, degraded = 0, syncing = 0, down = 0, moving = 0;
  uint64_t syncing_bytes = 0;
  std::set<uint32_t> missing_disks, waited_for;
  std::set<uint32_t> absent_disks;    // that placement wants and that are not up
  std::set<uint32_t> ejecting_disks;  // members that are to be emptied
  // Of the chains that are down: those whose mirrors have all lost writes, and these mirrors.
  uint32_t down_by_lost_writes = 0;
  std::set<uint32_t> lost_writes;
  // Of the degraded chains that serve: those with two copies, and those with only one.
  uint32_t lack_one = 0, last_copies = 0;
  // Chains of whose mirrors metadata hears none, before it has ejected them. Only of volumes.
  uint32_t unheard = 0;

  // "down", "up soon" (changing members, or unheard), "syncing", "degraded" or "up": the worst that
  // holds.
  std::string_view Word() const;
};

TableHealth HealthOfTable(const Table& table, const metadata::State& state,
                          const metadata::LiveView& live, const std::set<uint32_t>& except = {});

// "3 chains of template t are down: they wait for disks 10, 20", `which` being "of template t";
// empty if none is.
std::string WhatIsDown(std::string_view which, const TableHealth& health);

}  // namespace storpool::health
