// What this process tells about itself for a bug report. It reads no file, so a reactor may ask.
#pragma once

#include <string>

#include "lib/env/log_sink.h"
#include "storpool/v1/report.pb.h"

namespace storpool::server {

// The program, its version, the kernel and the clock, a line each.
std::string DescribeProcess();

DaemonReport OwnReport(const env::LogSink& log);

}  // namespace storpool::server
