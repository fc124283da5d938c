// What a command has to say, in all the forms that its user may want.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "cli/output/form.h"
#include "cli/output/table.h"
#include "lib/json/json.h"

namespace storpool::cli {

struct Output {
  json::Json data = {};  // within the API's envelope
  uint64_t generation = 0;
  std::optional<Table> table = std::nullopt;
  std::string text = {};     // below the table; without a table, what every form but JSON prints
  std::string missing = {};  // why counts of what is stored are too low; empty: they are not
  // For --watch: whether there is work that goes on by itself, in one line; and whether, once it is
  // over, all is as it should be.
  bool work_goes_on = false;
  bool all_well = true;
  std::string progress = {};
  bool code_tells = false;  // without --watch, too, the exit code says whether all is well
  std::optional<int> exit_code = std::nullopt;  // of a command that has its own
  // Of a command that stays in the foreground: runs once this is printed; returns the exit code.
  std::function<int()> then = nullptr;
};

// A line that says so; empty if nothing is missing. JSON has it beside the data and people read it
// below the table; rows have no place for it.
std::string NotCounted(const Output& output);

// `columns` that tables may take; 0: as many as they want.
std::string Rendered(const Output& output, Form form, size_t columns);

}  // namespace storpool::cli
