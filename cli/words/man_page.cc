// The man page, made from the same table as the help.
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "cli/words/help.h"
#include "cli/words/options.h"

namespace storpool::cli {
namespace {

std::string Roff(std::string_view text) {
  std::string escaped = absl::StrReplaceAll(absl::string_view(text.data(), text.size()),
                                            {{"\\", "\\e"}, {"-", "\\-"}});
  if (!escaped.empty() && (escaped[0] == '.' || escaped[0] == '\'')) escaped = "\\&" + escaped;
  return escaped;
}

void AddTagged(std::string_view tag, std::string_view text, std::string& page) {
  absl::StrAppend(&page, ".TP\n.B ", Roff(tag), "\n", Roff(text), "\n");
}

void AddCommand(const Command& command, std::string& page) {
  absl::StrAppend(&page, ".SS ", Roff(Usage(command)), "\n", Roff(command.summary), ".\n");
  if (!command.details.empty()) absl::StrAppend(&page, Roff(command.details), "\n");
  for (const auto* parameters : {&command.values, &command.parameters}) {
    for (const Parameter& parameter : *parameters) {
      std::string tag(parameter.word);
      if (!parameter.value.empty() && parameter.value != parameter.word) {
        absl::StrAppend(&tag, " ", std::string(parameter.value));
      }
      AddTagged(tag, parameter.help, page);
    }
  }
  for (const Term& term : command.terms) AddTagged(term.word, term.meaning, page);
  if (!command.example.empty()) {
    absl::StrAppend(&page, ".PP\nFor example:\n.PP\n.EX\n    storpoolctl ", Roff(command.example),
                    "\n.EE\n");
  }
}

// What stands behind the commands.
void AddEnd(std::string& page) {
  absl::StrAppend(&page, ".SH SHELL\n",
                  Roff("Without a command, on a terminal, storpoolctl starts a shell with history, "
                       "tab completion, and the commands help and exit. Ctrl-C interrupts a "
                       "command without leaving the shell. If standard input is not a terminal, "
                       "storpoolctl reads commands from it, one per line."),
                  "\n");
  page += ".SH EXIT STATUS\n";
  AddTagged("0", "Done.", page);
  AddTagged("1", "Usage error.", page);
  AddTagged("2",
            "The request was refused or not confirmed, metadata cannot be reached, or the output "
            "cannot be written.",
            page);
  AddTagged("3", "The named object does not exist.", page);
  AddTagged("4", "A check found a problem, or a problem remains at the end of --watch.", page);
  page += ".SH ENVIRONMENT\n";
  AddTagged("STORPOOL_METADATA", "Addresses of metadata, as for --metadata.", page);
  AddTagged("STORPOOL_CLUSTER", "The cluster file, as for --cluster.", page);
  AddTagged("STORPOOL_TOKEN",
            "A token to use instead of the cluster file; it needs STORPOOL_AUTHORITY.", page);
  AddTagged("STORPOOL_AUTHORITY",
            "PEM file of the certificate authority (CA) that signed metadata's certificate.", page);
  AddTagged("SP_OURID", "The id of this machine's client: attach volume db1 here.", page);
  AddTagged("SP_CLI_PROMPT", "The prompt of the shell; may name settings as ${SP_CLUSTER_NAME}.",
            page);
  page += ".SH FILES\n";
  AddTagged("/etc/storpool.conf",
            "The same settings as KEY=VALUE lines; the environment overrides them. Lines below "
            "[HOST] apply only to that host. A # after a space begins a comment.",
            page);
  AddTagged("/etc/storpool.conf.d/*.conf", "Further settings, read afterwards in name order.",
            page);
  AddTagged("~/.storpoolctl_history", "Shell history.", page);
  page +=
      ".SH SEE ALSO\n.BR storpool_metadata (8),\n.BR storpool_node (8),\n"
      ".BR storpool_client (8),\n.BR storpool_confget (8)\n";
}

}  // namespace

std::string ManPage(const std::vector<Command>& commands) {
  std::string page =
      ".\\\" Made by storpoolctl --man; change cli/*_commands.cc instead.\n"
      ".TH STORPOOLCTL 8 \"\" \"libstorpool\" \"System administration\"\n"
      ".SH NAME\n"
      "storpoolctl \\- administer a libstorpool cluster\n"
      ".SH SYNOPSIS\n"
      ".B storpoolctl\n"
      "[OPTIONS] WORDS...\n"
      ".SH DESCRIPTION\n"
      "A command names an object and an action. Pass its words as one argument or several, with "
      "parameters in any order. A path, tag or other text in its own argument is one value. Sizes "
      "take "
      "the binary suffixes K, M, G, T and P, as in 100G and 1.5T; sizes copied from tables, such "
      "as 10 GiB, are accepted too. storpoolctl help TOPIC finds commands by topic, such as drain "
      "or quorum.\n"
      ".SH OPTIONS\n";
  for (const OptionText& option : OptionTexts()) AddTagged(option.option, option.help, page);
  page += ".SH COMMANDS\n";
  for (const Command& command : commands) AddCommand(command, page);
  AddEnd(page);
  return page;
}

}  // namespace storpool::cli
