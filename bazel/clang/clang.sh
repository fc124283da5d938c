#!/bin/bash
# Runs clang with the precompiled header that gcc would find by itself (bazel/precompiled.bzl):
# beside the first file of that name in the include path, and made for this optimization level.
arguments=("$@") quoted=() plain=() system=() variant=O0 include= dependencies=
for ((i = 0; i < $#; i++)); do
  case ${arguments[i]} in
    -iquote) quoted+=("${arguments[i + 1]}") ;;
    -I*) plain+=("${arguments[i]#-I}") ;;
    -isystem) system+=("${arguments[i + 1]}") ;;
    -MF) dependencies=${arguments[i + 1]} ;;
    -O0) variant=O0 ;;
    -O*) variant=optimized ;;
    precompiled.h | precompiled_test.h) include=$i ;;
  esac
done
if [[ -n $include ]]; then
  for directory in "${quoted[@]}" "${plain[@]}" "${system[@]}"; do
    precompiled=$directory/${arguments[include]}.gch/$variant
    [[ -e $precompiled ]] || continue
    arguments[include - 1]=-include-pch arguments[include]=$precompiled
    # One header serves -O1 and -O2, which define the same macros; clang would refuse that.
    [[ $variant == O0 ]] || arguments+=(-Xclang -fno-validate-pch)
    break
  done
fi

clang=/usr/bin/clang-22
[[ -x $clang ]] || clang=clang
"$clang" "${arguments[@]}" || exit

# The files in a precompiled header are listed by absolute paths, which Bazel would not recognize.
[[ ! -f $dependencies ]] || sed -i -E 's,/proc/self/cwd/(\./)?,,g' "$dependencies"
