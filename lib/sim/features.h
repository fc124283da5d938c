// What a run of the simulator has switched on: features of the product, and kinds of faults. Each
// seed draws its own set (swarm testing), so that rare combinations occur and no frequent fault
// hides a rare one.
//
// Invariant: the draw of a feature depends only on the seed, its name, and the features that it
// needs or excludes. A new feature therefore leaves the others as they were, and a run with a
// given list of names stays the same run.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/statusor.h"
#include "lib/base/random.h"

namespace storpool::sim {

// features.cc describes each. A feature comes after those that it needs or excludes.
enum class Feature : uint8_t {
  // The cluster.
  kAged,
  kOldLevel,
  kOneCopy,
  kTwoCopies,
  kTwoDisks,
  kNodeReactors,
  kClientReactors,
  kMetadataQuorum,
  kSmallIndexes,
  kCleaning,
  kHardDisks,
  kDefragmentation,
  kCells,
  kScrubs,
  kJournals,
  kEncryption,
  kGrownDisks,
  kWitness,
  kSites,
  // What its users and its operator do.
  kBursts,
  kSnapshots,
  kGroups,
  kGroupsAcrossClients,
  kClones,
  kMerges,
  kTrash,
  kSplits,
  kMoves,
  kResizes,
  kDrains,
  kCancelledMoves,
  kTiers,
  kRotation,
  kProtection,
  kUpgrade,
  kStops,
  kDetaches,
  kDirectReads,
  kWriteLocks,
  kRestrictedHosts,
  kProjects,
  kPods,
  // Faults.
  kNodeCrashes,
  kPowerLosses,
  kMetadataCrashes,
  kClientCrashes,
  kSitePowerLosses,
  kPartitions,
  kMetadataPartitions,
  kDroppedConnections,
  kSlowLinks,
  kLinkFaults,
  kLateMessages,
  kRecurringStalls,
  kSlowEtcd,
  kPausedMachines,
  kLongOutage,
  kLostReplies,
  kClockJumps,
  kKeyServerOutages,
  kFailingDisks,
  kSlowDisks,
  kHungDisks,
  kFullDisks,
  kBitRot,
  kBadSectors,
  kPendingRot,
  kDiskDeath,
  kClonedMachine,
  kRollbacks,
  kRestores,
  kFormerMetadata,
  kTokens,
  kIncident,
  kSecondWriters,
  kDashboard,
  kLosses,
  kRepairs,
  kCount,
};

inline constexpr auto kAllFeatures = [] {
  std::array<Feature, static_cast<size_t>(Feature::kCount)> all = {};
  for (size_t i = 0; i < all.size(); ++i) all[i] = static_cast<Feature>(i);
  return all;
}();

std::string NameOf(Feature feature);
std::string DescriptionOf(Feature feature);

class Features {
 public:
  constexpr Features() = default;
  constexpr Features(std::initializer_list<Feature> features) {
    for (const Feature feature : features) Add(feature);
  }

  static Features Draw(uint64_t seed);
  // Names of features, or of sets of them, separated by commas. See With for what they bring.
  static absl::StatusOr<Features> Parse(std::string_view names);
  // One line for each name of a set.
  static std::string DescribeSets();

  constexpr bool Has(Feature feature) const { return (bits_ & BitOf(feature)) != 0; }
  constexpr bool HasAny(Features other) const { return (bits_ & other.bits_) != 0; }
  constexpr bool HasAll(Features other) const { return (~bits_ & other.bits_) == 0; }
  constexpr void Add(Feature feature) { bits_ |= BitOf(feature); }
  // Also adds what `added` need, and removes what cannot run beside them.
  Features With(Features added) const;
  // Also removes what needs `removed`.
  Features Without(Features removed) const;

  // As Parse takes it.
  std::string ToString() const;
  bool operator==(const Features&) const = default;

 private:
  using Bits = __uint128_t;
  static_assert(kAllFeatures.size() <= 128);
  static constexpr Bits BitOf(Feature feature) { return Bits{1} << static_cast<int>(feature); }

  Bits bits_ = 0;
};

inline constexpr Features kBasicFaults = {
    Feature::kNodeCrashes,        Feature::kPowerLosses,        Feature::kMetadataCrashes,
    Feature::kClientCrashes,      Feature::kSitePowerLosses,    Feature::kPartitions,
    Feature::kMetadataPartitions, Feature::kDroppedConnections, Feature::kSlowLinks};

// What DiskTrouble does.
inline constexpr Features kDiskTrouble = {Feature::kFailingDisks, Feature::kSlowDisks,
                                          Feature::kHungDisks,    Feature::kBitRot,
                                          Feature::kStops,        Feature::kDetaches};

// One of the choices that are among `features`, by their weights; none if none is.
std::optional<Feature> ChooseByWeight(Random& random, Features features,
                                      std::initializer_list<std::pair<Feature, uint64_t>> choices);

// How often each feature took effect in a run. Being switched on proves nothing.
class Work {
 public:
  uint64_t& operator[](Feature feature) { return counts_[static_cast<size_t>(feature)]; }
  uint64_t operator[](Feature feature) const { return counts_[static_cast<size_t>(feature)]; }

 private:
  std::array<uint64_t, kAllFeatures.size()> counts_ = {};
};

}  // namespace storpool::sim
