#include "lib/sim/ledger.h"

#include <gtest/gtest.h>

#include <initializer_list>

namespace storpool::sim {
namespace {

constexpr ChainId kChain(TableId(1), 1);
constexpr DiskId kHead(1), kOther(2);
constexpr Session kSession{VolumeId(1), ClientId(1), Generation(1)};
constexpr uint64_t kNumber = 7;
constexpr Version kWritten(Epoch(1), 1);

model::ChainConfig Config(Epoch epoch, std::initializer_list<DiskId> serving) {
  model::ChainConfig config;
  config.chain = kChain;
  config.epoch = epoch;
  for (const DiskId disk : serving) {
    config.members.push_back({disk, StoreId(1), model::Role::kServing, Version()});
  }
  return config;
}

// A chain of two that is given a write, and then goes on with its head alone, all between two
// looks: what the ledger knows of it passed a store or the wire.
class LedgerTest : public testing::Test {
 protected:
  LedgerTest() {
    ledger_.Adopted(kChain, {both_, {}, {}});
    Open(both_, Version());
  }
  void Open(model::ChainConfig& config, Version at) {
    config.opened = true;
    config.opened_at = at;
    ledger_.Adopted(kChain, {config, config, {}});
  }
  void Store(DiskId disk) {
    Entry entry;
    entry.version = kWritten;
    entry.session = kSession;
    entry.number = kNumber;
    ledger_.Appended(disk, kChain, entry, 1);
    ledger_.Durable(disk, 1);
  }
  void GoOnWithHead() {
    ledger_.Adopted(kChain, {alone_, both_, {}});
    Open(alone_, kWritten);
  }
  void Answer() { ledger_.Answered({kChain, kSession, kNumber}); }

  Ledger ledger_;
  model::ChainConfig both_ = Config(Epoch(1), {kHead, kOther});
  model::ChainConfig alone_ = Config(Epoch(2), {kHead});
};

TEST_F(LedgerTest, WhatAnOpeningCommittedNeedsNoMemberThatItLeftOut) {
  Store(kHead);
  GoOnWithHead();
  Answer();
  ledger_.LookDone();  // the head is gone already: nobody was looked at
  EXPECT_TRUE(ledger_.verdict().ok()) << ledger_.verdict();
}

TEST_F(LedgerTest, AnOpeningAfterwardsHidesNoMemberThatLackedTheWrite) {
  Store(kHead);
  Answer();
  GoOnWithHead();
  ledger_.LookDone();
  EXPECT_EQ(ledger_.verdict().code(), absl::StatusCode::kDataLoss);
}

TEST_F(LedgerTest, AWriteThatAllHaveMayBeAcknowledged) {
  Store(kHead);
  Store(kOther);
  Answer();
  ledger_.LookDone();
  EXPECT_TRUE(ledger_.verdict().ok()) << ledger_.verdict();
}

TEST_F(LedgerTest, ACopyIsPendingFromItsAcknowledgementUntilItIsCommitted) {
  Store(kHead);
  Store(kOther);
  EXPECT_FALSE(ledger_.IsPendingElsewhere(kHead, kChain, kWritten));
  Answer();
  EXPECT_TRUE(ledger_.IsPendingElsewhere(kHead, kChain, kWritten));
  ledger_.Committed(kOther, kChain, kWritten);
  Entry later;
  later.version = Version::FromRaw(kWritten.raw() + 1);
  ledger_.Appended(kOther, kChain, later, 2);
  ledger_.Durable(kOther, 2);
  EXPECT_FALSE(ledger_.IsPendingElsewhere(kHead, kChain, kWritten));
}

TEST_F(LedgerTest, ACopyIsCommittedOnceALaterRecordIsDurable) {
  Store(kOther);
  ledger_.Committed(kOther, kChain, kWritten);
  Entry later;
  later.version = Version::FromRaw(kWritten.raw() + 1);
  ledger_.Appended(kOther, kChain, later, 2);
  EXPECT_FALSE(ledger_.IsCommittedElsewhere(kHead, kChain, kWritten));
  ledger_.Durable(kOther, 2);
  EXPECT_TRUE(ledger_.IsCommittedElsewhere(kHead, kChain, kWritten));
  EXPECT_FALSE(ledger_.IsCommittedElsewhere(kHead, kChain, later.version));
  EXPECT_FALSE(ledger_.IsCommittedElsewhere(kOther, kChain, kWritten));
}

}  // namespace
}  // namespace storpool::sim
