// Commands of a daemon whose leader changes: who answers them, and what is heard of those that
// nobody answers.
#include "lib/api/switched_commands.h"

#include <gtest/gtest.h>

#include <memory>
#include <utility>
#include <vector>

#include "lib/metadata/state/errors.h"

namespace storpool::api {
namespace {

// Answers when it is told to.
class SlowCommands final : public Commands {
 public:
  explicit SlowCommands(uint64_t generation) : generation_(generation) {}

  void Run(const google::protobuf::Message&, std::shared_ptr<google::protobuf::Message> answer,
           metadata::Caller, Ended ended) override {
    asked.emplace_back(std::move(answer), std::move(ended));
  }
  void Backup(Done<BackupPieces> done) override { backups.push_back(std::move(done)); }
  uint64_t generation() const override { return generation_; }
  bool runs_here() const override { return generation_ == 1; }

  void Answer(size_t which) {
    static_cast<VolumeCreateAnswer&>(*asked[which].first).set_generation(generation_);
    asked[which].second(absl::OkStatus());
  }

  std::vector<std::pair<std::shared_ptr<google::protobuf::Message>, Ended>> asked;
  std::vector<Done<BackupPieces>> backups;

 private:
  const uint64_t generation_;
};

// What became of a command.
template <class Answer>
struct Heard {
  int times = 0;
  absl::Status status;
  Answer answer;

  void operator()(absl::StatusOr<Answer> result) {
    ++times;
    status = result.status();
    if (result.ok()) answer = *std::move(result);
  }
};

class SwitchedCommandsTest : public testing::Test {
 protected:
  template <class Request>
  void Ask(Heard<AnswerOf<Request>>& heard) {
    commands_.Call(Request(), [&heard](absl::StatusOr<AnswerOf<Request>> answer) {
      heard(std::move(answer));
    });
  }

  SlowCommands here_{1}, elsewhere_{2};
  SwitchedCommands commands_{here_};
};

TEST_F(SwitchedCommandsTest, WhoLeadsAnswers) {
  Heard<VolumeCreateAnswer> first, second;
  Ask<VolumeCreateRequest>(first);
  here_.Answer(0);
  EXPECT_EQ(first.times, 1);
  EXPECT_EQ(first.answer.generation(), 1u);
  EXPECT_TRUE(commands_.runs_here());

  commands_.Switch(elsewhere_);
  Ask<VolumeCreateRequest>(second);
  elsewhere_.Answer(0);
  EXPECT_EQ(second.times, 1);
  EXPECT_EQ(second.answer.generation(), 2u);
  EXPECT_FALSE(commands_.runs_here());
  EXPECT_EQ(here_.asked.size(), 1u);
}

TEST_F(SwitchedCommandsTest, WhatTheFormerLeaderHasNotAnsweredIsNotKnown) {
  Heard<VolumeCreateAnswer> change;
  Heard<VolumeListAnswer> question;
  Heard<Commands::BackupPieces> backup;
  Ask<VolumeCreateRequest>(change);
  Ask<VolumeListRequest>(question);
  commands_.Backup(
      [&](absl::StatusOr<Commands::BackupPieces> pieces) { backup(std::move(pieces)); });
  commands_.Switch(elsewhere_);
  EXPECT_EQ(metadata::ErrorName(change.status), "internalError");
  EXPECT_NE(change.status.message().find("VolumeCreateRequest"), std::string::npos);
  EXPECT_TRUE(absl::IsUnavailable(question.status));  // may be asked again
  EXPECT_TRUE(absl::IsUnavailable(backup.status));
  here_.Answer(0);  // too late: nobody hears it
  EXPECT_EQ(change.times, 1);
  EXPECT_TRUE(elsewhere_.asked.empty());  // and nothing is sent again by itself
}

TEST_F(SwitchedCommandsTest, TheGenerationNeverFalls) {
  commands_.Switch(elsewhere_);
  EXPECT_EQ(commands_.generation(), 2u);
  commands_.Switch(here_);
  EXPECT_EQ(commands_.generation(), 2u);
}

}  // namespace
}  // namespace storpool::api
