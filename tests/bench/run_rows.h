// Measures the selected rows and prints each as it finishes.
#pragma once

#include <string>
#include <vector>

namespace storpool::bench {

// Returns the exit code: 1 if a row could not be measured, 2 for wrong arguments. A missed target
// is reported, but is not an error.
int RunRows(const std::vector<std::string>& arguments);

}  // namespace storpool::bench
