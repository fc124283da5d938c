// Every change of a random history is previewed before it is made. DRY_RUN_SEED=N runs one history,
// and prints its calls.
#include <gmock/gmock.h>

#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/api/effects.h"
#include "lib/api/reconnects.h"
#include "lib/api/testing/random_history/random_history.h"
#include "lib/api/wrapped_changes.h"

namespace storpool::api {
namespace {

using google::protobuf::Message;
using Counts = std::map<std::string, int>;

constexpr int kRoundsPerHistory = 2;  // Later ones have many tables, and are slow.
constexpr int kHistoriesMax = 30;

// Snapshots and the trash expire.
bool MayEndWithTime(const Effect& effect) {
  return effect.action() == Effect::DESTROYED &&
         std::ranges::any_of(effect.fields(), [](const Effect::Field& field) {
           return field.name() == "expires" || field.name() == "inTrash";
         });
}

// Without a volume's data, which the records do not show.
std::string TextOf(std::vector<Effect> effects) {
  std::string text;
  for (Effect& effect : effects) {
    auto& fields = *effect.mutable_fields();
    const auto rest = std::remove_if(fields.begin(), fields.end(),
                                     [](const Effect::Field& one) { return one.name() == "data"; });
    fields.erase(rest, fields.end());
    if (effect.action() == Effect::CHANGED && fields.empty()) continue;
    absl::StrAppend(&text, effect.ShortDebugString(), "\n");
  }
  return text;
}

class PreviewedHistory {
 public:
  PreviewedHistory(uint64_t seed, bool prints, Counts& compared)
      : random_(seed), history_(seed), prints_(prints), compared_(compared) {
    history_.make_call = [this](const Message& request, const metadata::Caller& caller) {
      SCOPED_TRACE(absl::StrCat(request.GetTypeName(), " ", request.ShortDebugString()));
      absl::Status outcome = CheckHasDryRun(MethodOf(request)).ok()
                                 ? PreviewAndCall(request, caller)
                                 : cluster().Call(request, caller).status();
      // A call that waits for a peer goes on, and may still make its change.
      if (absl::IsDeadlineExceeded(outcome))
        busy_until_ = cluster().fake().reactor.Now() + kReconnectTime;
      return outcome;
    };
  }

  void Run() {
    for (int round = 0; round < kRoundsPerHistory && !testing::Test::HasFailure(); ++round) {
      history_.RunRound();
    }
  }

 private:
  HistoryCluster& cluster() { return history_.cluster(); }
  const metadata::Records& records() { return cluster().state().records(); }

  // Whether the leader has come to add no more commands.
  bool Rest() {
    cluster().fake().reactor.RunUntilIdle();
    for (int i = 0; i < 10 && rested_version_ != cluster().state().version(); ++i) {
      rested_version_ = cluster().state().version();
      cluster().Run(Duration::Millis(150));
      cluster().fake().reactor.RunUntilIdle();
    }
    const metadata::Records& r = records();
    const auto is_ending = [](const auto& one) { return one.second.attachment().detaching(); };
    return rested_version_ == cluster().state().version() && r.operations.size() == 0 &&
           r.fences.size() == 0 && std::ranges::none_of(r.attachments.all(), is_ending) &&
           !r.cluster.restoring() && cluster().fake().reactor.Now() > busy_until_;
  }

  std::string ProjectOf(const metadata::Caller& caller) {
    for (const auto& [key, record] : records().tokens.all()) {
      if (caller.visitor() != nullptr && record.digest() == caller.visitor()->token_digest()) {
        return record.token().project();
      }
    }
    return "";
  }

  void ExpectRecordsAsStored() {
    metadata::Records stored;
    ASSERT_EQ(stored.Load(cluster().fake().store), absl::OkStatus());
    const metadata::Records& r = records();
    EXPECT_EQ(r.cluster.SerializeAsString(), stored.cluster.SerializeAsString());
    for (size_t i = 0; i < stored.collections.all.size(); ++i) {
      EXPECT_EQ(r.collections.all[i]->bytes(), stored.collections.all[i]->bytes());
    }
    const auto indexes = [](const metadata::Records& of) {
      return std::tie(of.sections, of.names, of.expiring, of.trash, of.attachments_by_client,
                      of.behind, of.second_writers, of.targets_served, of.lines_on,
                      of.operations_of, of.clones, of.layer_changes, of.done, of.project_names,
                      of.restricted_clients, of.metadata_use.total.all);
    };
    EXPECT_EQ(indexes(r), indexes(stored));
    EXPECT_EQ(TextOf(EffectsBetween(DescribeObjects(stored, "", nullptr),
                                    DescribeObjects(r, "", nullptr))),
              "");
  }

  absl::Status PreviewAndCall(const Message& request, const metadata::Caller& caller) {
    const bool rests = Rest();
    const uint64_t version = cluster().state().version();
    const Instant began = cluster().fake().reactor.Now();
    const HistoryCluster::Answer preview = cluster().Call(DryRunOf(request), caller);
    // Some handlers wait for peers, and the cluster goes on meanwhile.
    const bool is_at_once = cluster().fake().reactor.Now() == began;
    if (rests && is_at_once) EXPECT_EQ(cluster().state().version(), version);
    if (prints_) {
      std::cout << MethodOf(request).name << " { " << request.ShortDebugString() << " } "
                << (preview.ok() ? (*preview)->ShortDebugString() : preview.status().ToString())
                << std::endl;
    }
    if (!rests || !is_at_once) return cluster().Call(request, caller).status();
    if (!preview.ok()) {
      const absl::Status outcome = cluster().Call(request, caller).status();
      // A preview cannot wait for what is not ready.
      if (absl::IsUnavailable(preview.status())) return outcome;
      EXPECT_THAT(outcome.ToString(), testing::HasSubstr(std::string(preview.status().message())));
      return outcome;
    }
    ExpectRecordsAsStored();
    const auto& answer = static_cast<const DryRunAnswer&>(**preview);
    const std::string project = ProjectOf(caller);
    const DescribedObjects before = DescribeObjects(records(), project, nullptr);
    const absl::Status outcome =
        random_.OneIn(1, 2)
            ? cluster().Call(request, caller).status()
            : cluster().Call(BoundChangeOf(request, answer.digest()), caller).status();
    // It may have failed to wait for a peer, but it cannot have been refused.
    EXPECT_TRUE(outcome.ok() || cluster().state().version() != version ||
                absl::IsDeadlineExceeded(outcome) || absl::IsUnavailable(outcome))
        << outcome;
    if (!outcome.ok() || !Rest()) return outcome;
    std::vector<Effect> made = EffectsBetween(before, DescribeObjects(records(), project, nullptr));
    const std::string foreseen = TextOf({answer.effects().begin(), answer.effects().end()});
    std::erase_if(made, [&](const Effect& one) {
      // A rescan is a job, which can bring back the client of a restricted host.
      if (MethodOf(request).name == "MetadataRescan" && one.kind() == "client") return true;
      return MayEndWithTime(one) && !foreseen.contains(one.ShortDebugString());
    });
    EXPECT_EQ(foreseen, TextOf(made));
    ++compared_[std::string(MethodOf(request).name)];
    return outcome;
  }

  Random random_;
  RandomHistory history_;
  const bool prints_;
  Counts& compared_;  // by method
  uint64_t rested_version_ = 0;
  Instant busy_until_;
};

std::set<std::string> NeverCompared(const Counts& compared) {
  std::set<std::string> left;
  for (const AdminMethod& method : AllAdminMethods()) {
    const std::string name(method.name);
    if (CheckHasDryRun(method).ok() && !compared.contains(name)) left.insert(name);
  }
  return left;
}

TEST(DryRunHistoryTest, EveryChangeDoesWhatItsDryRunHasShown) {
  Counts compared;
  if (const char* chosen = std::getenv("DRY_RUN_SEED")) {
    PreviewedHistory(std::stoull(chosen), /*prints=*/true, compared).Run();
    return;
  }
  const int histories_min = std::getenv("STORPOOL_TEST_LONG") != nullptr ? kHistoriesMax : 3;
  for (int seed = 1; seed <= kHistoriesMax && !HasFailure(); ++seed) {
    if (seed > histories_min && NeverCompared(compared).empty()) break;
    SCOPED_TRACE(absl::StrCat("seed ", seed));
    PreviewedHistory(seed, /*prints=*/false, compared).Run();
  }
  EXPECT_EQ(NeverCompared(compared), std::set<std::string>());
}

}  // namespace
}  // namespace storpool::api
