#!/bin/bash
# Runs a test, and ends its log with the CPU time of all processes that it has waited for.
# .bazelrc names it as --run_under; tools/bazel_results.py reads the line.
TIMEFORMAT=$'\nCPU seconds: %2U user, %2S system'
time "$@"
