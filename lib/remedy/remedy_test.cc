#include "lib/remedy/remedy.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdio>
#include <set>

#include "absl/strings/cord.h"
#include "lib/remedy/refusal.h"

namespace storpool::remedy {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

Runner RunnerOf(Runner::Kind kind) {
  Runner runner;
  runner.set_kind(kind);
  runner.set_directory("/srv/my host");
  runner.set_kubernetes_namespace("ns");
  runner.set_kubernetes_node("n1");
  return runner;
}

Remedy Rendered(Runner::Kind kind, Remedy remedy) {
  Render([kind](const std::string&) { return Place{RunnerOf(kind), "h1"}; }, remedy);
  return remedy;
}

TEST(RemedyTest, ADriveIsGivenToItsHost) {
  const auto command = [](Runner::Kind kind, const Step& step) {
    return Rendered(kind, Make("do it", {step}, "node 1")).commands(0);
  };
  EXPECT_THAT(command(Runner::CLUSTER_RUN, "storpoolctl disk add PATH"), HasSubstr(" directory "));
  EXPECT_EQ(command(Runner::CLUSTER_RUN, "storpoolctl disk add PATH server 1"),
            "storpoolctl disk add PATH server 1");
  EXPECT_THAT(command(Runner::LIBRARY, "storpoolctl disk 7 replace PATH"),
              HasSubstr("ReplaceDiskAndWait with disk 7"));
}

// tests/remedies does the same with the remedies that the product has.
TEST(RemedyTest, EveryStepRendersForEveryRunner) {
  const std::set<int> only_in_text = {Do::BY_HAND, Do::WAIT, Do::REPAIR_HOST, Do::REPAIR_NETWORK,
                                      Do::SUPPLY_DRIVE};
  const std::set<int> within_text = {Do::READ_LOG, Do::SET_OPTION, Do::REPEAT};
  // A pod cannot stay without one of its daemons, and the chart runs no bridge.
  const std::set<int> not_in_pods = {Do::STOP, Do::ENABLE};
  for (int kind = Runner::Kind_MIN; kind <= Runner::Kind_MAX; ++kind) {
    for (int action = Do::Action_MIN; action <= Do::Action_MAX; ++action) {
      const std::string text = within_text.contains(action) ? "see {}" : "do it";
      const Remedy remedy =
          Rendered(Runner::Kind(kind), Make(text, {{Do::Action(action), {kNode}}}, "node 1"));
      SCOPED_TRACE(Runner::Kind_Name(Runner::Kind(kind)) + " " + remedy.DebugString());
      EXPECT_EQ(remedy.steps(0).machine(), "node 1");
      EXPECT_EQ(remedy.steps(0).host(), "h1");
      if (kind > Runner::SYSTEMD) {
        EXPECT_THAT(Format(remedy, ""), Not(testing::ContainsRegex("systemctl|journalctl")));
      }
      if (IsPod(RunnerOf(Runner::Kind(kind))) && not_in_pods.contains(action)) {
        EXPECT_THAT(remedy.text(), HasSubstr("not possible in a pod"));
        EXPECT_THAT(remedy.commands(), IsEmpty());
      } else if (within_text.contains(action)) {
        EXPECT_THAT(remedy.text(), testing::MatchesRegex("see [^{]+"));
        EXPECT_THAT(remedy.commands(), IsEmpty());
      } else {
        EXPECT_EQ(remedy.text(), text);
        EXPECT_EQ(remedy.commands().empty(), only_in_text.contains(action));
      }
    }
  }
}

TEST(RemedyTest, ARestartForEachRunner) {
  const Remedy restart =
      Make("see {}", {{Do::RESTART, {kNode}}, {Do::READ_LOG, {kNode}}}, "node 1");
  EXPECT_EQ(Format(restart, "  "),
            "at node 1, see 'journalctl -u storpool_node'\n  systemctl restart storpool_node");
  EXPECT_THAT(Rendered(Runner::CLUSTER_RUN, restart).commands(),
              ElementsAre(HasSubstr("# stop"), "storpoolctl cluster run directory '/srv/my host'"));
  EXPECT_THAT(
      Rendered(Runner::STORAGE_POD, restart).commands(),
      ElementsAre(
          "kubectl -n ns delete pod -l app=storpool-storage --field-selector spec.nodeName=n1"));
  EXPECT_THAT(Rendered(Runner::CLIENT_POD, restart).text(),
              testing::ContainsRegex("kubectl -n ns logs .*app=storpool-client"));
  EXPECT_EQ(Format(Rendered(Runner::LIBRARY, restart), ""),
            "at node 1 on h1, see the log of the program that embeds it\n# restart the program "
            "that embeds it");
}

TEST(RemedyTest, APodOnAnUnknownNodeIsNotAllPods) {
  Runner runner;
  runner.set_kind(Runner::STORAGE_POD);
  const Remedy remedy = RenderedFor(runner, Make("restart it", {{Do::RESTART, {kNode}}}));
  EXPECT_THAT(remedy.commands(), ElementsAre(testing::EndsWith("spec.nodeName=NODE")));
}

TEST(RemedyTest, NoCommandFollowsAStopThatIsNotPossible) {
  const Remedy remedy =
      Make("move it", {{Do::STOP, {kMetadata}}, "mv A_DIRECTORY ANOTHER"}, "host h1");
  EXPECT_THAT(Rendered(Runner::STORAGE_POD, remedy).commands(), IsEmpty());
}

TEST(RemedyTest, CommandsRunWhereTheHostHasItsFiles) {
  const Remedy remedy =
      Make("", {"storpoolctl cluster renumber", "storpoolctl metadata share /m"}, "host h1");
  EXPECT_THAT(remedy.commands(),
              ElementsAre("storpoolctl cluster renumber",
                          "runuser -u storpool -- storpoolctl metadata share /m"));
  EXPECT_THAT(Rendered(Runner::CLUSTER_RUN, remedy).commands(),
              ElementsAre("storpoolctl cluster renumber directory '/srv/my host'",
                          "storpoolctl metadata share /m"));
  EXPECT_THAT(
      Rendered(Runner::STORAGE_POD, remedy).commands(1),
      testing::MatchesRegex("kubectl -n ns exec .*nodeName=n1.* -- storpoolctl metadata share /m"));
}

TEST(RemedyTest, EachStepIsRenderedForItsOwnHost) {
  const Step restart(Do::RESTART, {kNode});
  Remedy remedy = Make("restart them",
                       {restart, Step("storpoolctl status").At(""), restart.At("node 2"),
                        restart.At("node 2"), restart},
                       "node 1");
  const auto place_of = [](const std::string& machine) {
    if (machine == "node 1") return Place{RunnerOf(Runner::SYSTEMD), "h1"};
    return Place{RunnerOf(Runner::LIBRARY), machine.empty() ? "" : "h2"};
  };
  Render(place_of, remedy);
  EXPECT_EQ(remedy.host(), "h1");
  EXPECT_EQ(remedy.steps(1).host(), "");
  EXPECT_EQ(remedy.steps(2).host(), "h2");
  EXPECT_THAT(remedy.commands(),
              ElementsAre("systemctl restart storpool_node", "storpoolctl status",
                          "# at node 2 on h2:", HasSubstr("embeds"), HasSubstr("embeds"),
                          "# at node 1 on h1:", "systemctl restart storpool_node"));
}

TEST(RemedyTest, ACommandInTheTextIsNotRepeated) {
  const Remedy remedy =
      Make("run '{command}', then '{words}'",
           {"storpoolctl cluster renumber", "storpoolctl explain", "storpoolctl status"});
  EXPECT_EQ(remedy.text(), "run 'storpoolctl cluster renumber', then 'explain'");
  EXPECT_THAT(remedy.commands(), ElementsAre("storpoolctl status"));
  EXPECT_THAT(Rendered(Runner::CLUSTER_RUN, remedy).text(), HasSubstr("renumber directory"));
}

TEST(RemedyTest, ASettingIsNamedAsItsHostHasIt) {
  const Remedy remedy = Make("{}", {Setting("STORPOOL_NODE_DISK_KEY")}, "node 1");
  EXPECT_THAT(remedy.steps(0).placeholders(), IsEmpty());
  EXPECT_EQ(remedy.text(), "STORPOOL_NODE_DISK_KEY");
  EXPECT_EQ(Rendered(Runner::CLUSTER_RUN, remedy).text(),
            "STORPOOL_NODE_DISK_KEY in '/srv/my host/storpool.conf'");
  EXPECT_EQ(Rendered(Runner::STORAGE_POD, remedy).text(),
            "the chart's value settings.STORPOOL_NODE_DISK_KEY");
  EXPECT_EQ(Rendered(Runner::LIBRARY, remedy).text(), "the option disk_key");
}

TEST(RemedyTest, AReportedRunnerIsChecked) {
  Runner pod = RunnerOf(Runner::STORAGE_POD);
  EXPECT_EQ(CheckedRunner(pod, "").DebugString(), pod.DebugString());
  EXPECT_EQ(CheckedRunner(pod, "n1").kubernetes_node(), "n1");
  EXPECT_EQ(CheckedRunner(pod, "n1-client").kubernetes_node(), "n1");
  EXPECT_EQ(CheckedRunner(pod, "n1-client").kind(), Runner::CLIENT_POD);
  EXPECT_EQ(CheckedRunner(pod, "n2-client").kubernetes_node(), "");
  for (const std::string& bad :
       {std::string("a; b"), std::string("-A"), std::string("/a\nb"), std::string("a,b=c"),
        std::string(254, 'a'), "/" + std::string(512, 'a')}) {
    pod.set_directory(bad);
    pod.set_kubernetes_namespace(bad);
    pod.set_kubernetes_node(bad);
    EXPECT_EQ(CheckedRunner(pod, "").ShortDebugString(),
              "kind: STORAGE_POD directory: \"DIRECTORY\"");
  }
  pod.set_kind(Runner::Kind(Runner::Kind_MAX + 1));
  EXPECT_EQ(CheckedRunner(pod, "").ByteSizeLong(), 0u);
}

TEST(RemedyTest, AValueIsOneWordAndNoPlaceholder) {
  const Step step("storpoolctl disk add PATH $0 $1", "NEW $1", 7);
  EXPECT_EQ(step.message.action(), Do::STORPOOLCTL);
  EXPECT_THAT(step.message.words(), ElementsAre("disk", "add", "PATH", "NEW $1", "7"));
  EXPECT_THAT(step.message.placeholders(), ElementsAre(2));
}

TEST(RemedyTest, AShellTakesAValueLiterally) {
  for (const std::string value : {"", "a b", "it's", "$(echo x)", "`echo x`", "a;b", "~", "*",
                                  "=ls", "#", "\\", "a\nb'c\033[0m\xff"}) {
    const std::string command = Make("", {{"printf [%s] $0", value}}).commands(0);
    EXPECT_THAT(command, Not(HasSubstr("\n")));
    FILE* shell = popen(("bash -c " + ShellWord(command)).c_str(), "r");
    std::string printed(100, '\0');
    printed.resize(fread(printed.data(), 1, printed.size(), shell));
    pclose(shell);
    EXPECT_EQ(printed, "[" + value + "]") << command;
  }
}

TEST(RemedyTest, ARemedyOfAnOlderReleaseStaysAsItIs) {
  Remedy old;
  old.set_text("start it");
  old.add_commands("systemctl restart storpool_node");
  EXPECT_EQ(Format(Rendered(Runner::LIBRARY, old), ""), Format(old, ""));
}

TEST(RefusalTest, EachSideRendersItsOwnSteps) {
  absl::Status cause = absl::FailedPreconditionError("it is in use");
  cause.SetPayload("other", absl::Cord("kept"));
  const absl::Status refusal = Advise(Advise(cause, Make("see {}", {{Do::READ_LOG, {kNode}}})),
                                      Option("{} to move", {"port", "PORT"}), ", or ");
  EXPECT_EQ(refusal.message(),
            "it is in use; see 'journalctl -u storpool_node', or add 'port PORT' to move");

  const absl::Status sent =
      RenderForHosts(refusal, [](Remedy& remedy) { remedy = Rendered(Runner::LIBRARY, remedy); });
  const absl::Status shown = RenderForCaller(sent, RunnerOf(Runner::STORAGE_POD));
  EXPECT_EQ(shown.message(),
            "it is in use; see the log of the program that embeds it, or set cluster.port to move");
  EXPECT_EQ(shown.code(), cause.code());
  EXPECT_EQ(shown.GetPayload("other"), absl::Cord("kept"));
  EXPECT_EQ(RemediesOf(shown).size(), 2);
  EXPECT_TRUE(RenderForCaller(absl::OkStatus(), Runner()).ok());
}

TEST(RefusalTest, OnlyTheAdviceIsWordedAgain) {
  const absl::Status sent =
      Advise(absl::AbortedError("add 'port PORT' failed"), Option("{}", {"port", "PORT"}));
  const absl::Status received = WithRemedies(absl::AbortedError(sent.message()), RemediesOf(sent));
  const Runner pod = RunnerOf(Runner::STORAGE_POD);
  EXPECT_EQ(RenderForCaller(Advise(received, "{}", {Do::REPEAT}), pod).message(),
            "add 'port PORT' failed; set cluster.port; wait for the pod");

  absl::Status extended = absl::AbortedError(absl::StrCat("host h1: ", sent.message()));
  sent.ForEachPayload([&](auto url, const auto& payload) { extended.SetPayload(url, payload); });
  EXPECT_EQ(RenderForCaller(extended, pod).message(), extended.message());
}

TEST(RefusalTest, AnApplianceIsRenumberedInItsDirectory) {
  const auto text =
      Rendered(Runner::LIBRARY, Make("{command}", {"storpoolctl cluster renumber"})).text();
  EXPECT_TRUE(text.starts_with("storpoolctl cluster renumber directory DIRECTORY")) << text;
}

TEST(RefusalTest, APodErasesADriveByWhatItHolds) {
  const auto in_pod = [](const char* holds) {
    return Rendered(Runner::STORAGE_POD, Option("{}", {"erase", "/dev/my disk", holds})).text();
  };
  EXPECT_EQ(Option("{}", {"erase", "/dev/sdb", kForeignData}).text(), "add 'erase'");
  EXPECT_EQ(in_pod(kForeignData),
            "run 'wipefs -a '/dev/my disk'' and 'blkdiscard -zl 1M '/dev/my disk'' in this pod");
  EXPECT_EQ(in_pod(kClusterData),
            "run 'storpoolctl disk erase '/dev/my disk' force yes' in this pod");
}

}  // namespace
}  // namespace storpool::remedy
