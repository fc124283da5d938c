"""Headers that the compiler reads once for many files: half the time of a build goes into them.

.bazelrc has every file of ours include "precompiled.h" first, a test "precompiled_test.h". There
are several of these; the compiler finds the one of the highest rank among those that a target
depends on. Each library of third_party brings the lowest; a target that uses none names
//third_party:precompiled itself. What a file uses it includes itself all the same:
optimized builds get an empty header, and so do builds of this workspace with other flags.

gcc does not report the files in a precompiled header as dependencies, so Bazel would keep objects
that were compiled with their former contents. Each file therefore also includes NAME.sum, whose
comments hold the digests of those files.
"""

load("@bazel_tools//tools/build_defs/cc:action_names.bzl", "ACTION_NAMES")
load("@bazel_tools//tools/cpp:toolchain_utils.bzl", "find_cpp_toolchain")

def _precompiled_header(ctx):
    toolchain = find_cpp_toolchain(ctx)
    header = ctx.actions.declare_file("%s/%s" % (ctx.attr.name, ctx.attr.header))
    digest = ctx.actions.declare_file(header.basename + ".sum", sibling = header)
    outputs = [header, digest]
    sources = ctx.files.hdrs if toolchain.compiler == "clang.sh" else []  # clang reads them again.

    # A precompiled header is taken only with the flags that it was made with. Those of the other
    # modes differ between programs and shared libraries. "compiler" is Bazel's name for gcc.
    if (ctx.var.get("precompiled") == "1" and toolchain.compiler in ["compiler", "clang.sh"] and
        ctx.var["COMPILATION_MODE"] == "fastbuild"):
        ctx.actions.symlink(output = header, target_file = ctx.files.hdrs[0])
        for suffix, flags in _variants(ctx, toolchain).items():
            outputs.append(_compile(ctx, toolchain, header, suffix, flags))
        ctx.actions.run_shell(
            mnemonic = "CppPrecompileDigest",
            command = 'out=$1; shift; sha256sum "$@" | sed "s,^,// ," >"$out"',
            arguments = [file.path for file in [digest] + ctx.files.hdrs],
            inputs = ctx.files.hdrs,
            outputs = [digest],
        )
    else:
        ctx.actions.write(header, "")
        ctx.actions.write(digest, "")

    # gcc looks in the folders of -iquote first, then in those of -I, then in those of -isystem.
    folder = depset([header.dirname])
    context = cc_common.create_compilation_context(
        headers = depset(outputs + sources),
        system_includes = folder if ctx.attr.rank == 0 else depset(),
        includes = folder if ctx.attr.rank == 1 else depset(),
        quote_includes = folder if ctx.attr.rank == 2 else depset(),
    )
    return [DefaultInfo(files = depset(outputs)), CcInfo(compilation_context = context)]

def _variants(ctx, toolchain):
    """Flags by file name. gcc tries all in the directory; clang.sh chooses one for clang."""
    if toolchain.compiler == "clang.sh":
        # Without a timestamp the result is the same in each clone, and can be cached.
        flags = ["-fpch-instantiate-templates", "-Xclang", "-fno-pch-timestamp"]
        return {".gch/O0": flags + ["-O0"], ".gch/optimized": flags + ["-O1"]}

    # .bazelrc compiles tests with -O1, and gcc takes only a header of the same level.
    return {".gch/default": ["-O1"] if ctx.attr.header == "precompiled_test.h" else []}

def _compile(ctx, toolchain, header, suffix, flags):
    result = ctx.actions.declare_file(header.basename + suffix, sibling = header)
    features = cc_common.configure_features(
        ctx = ctx,
        cc_toolchain = toolchain,
        requested_features = ctx.features,
        unsupported_features = ctx.disabled_features,
    )
    variables = cc_common.create_compile_variables(
        feature_configuration = features,
        cc_toolchain = toolchain,
        source_file = header.path,
        output_file = result.path,
        user_compile_flags = ctx.fragments.cpp.copts + ctx.fragments.cpp.cxxopts + flags +
                             ["-xc++-header"],
        quote_include_directories = depset([".", ctx.bin_dir.path]),
        system_include_directories = depset([ctx.bin_dir.path + "/proto"]),
        use_pic = True,
    )
    ctx.actions.run(
        mnemonic = "CppPrecompile",
        executable = cc_common.get_tool_for_action(
            feature_configuration = features,
            action_name = ACTION_NAMES.cpp_compile,
        ),
        arguments = cc_common.get_memory_inefficient_command_line(
            feature_configuration = features,
            action_name = ACTION_NAMES.cpp_compile,
            variables = variables,
        ),
        # clang records absolute paths, which must be valid in every later sandbox.
        env = dict(ctx.configuration.default_shell_env, PWD = "/proc/self/cwd"),
        inputs = depset([header] + ctx.files.hdrs, transitive = [toolchain.all_files]),
        outputs = [result],
    )
    return result

precompiled_header = rule(
    implementation = _precompiled_header,
    attrs = {
        "hdrs": attr.label_list(
            doc = "The header, and those of this workspace that it includes.",
            allow_files = True,
            mandatory = True,
        ),
        "header": attr.string(default = "precompiled.h", doc = "What .bazelrc includes."),
        "rank": attr.int(default = 0, values = [0, 1, 2], doc = "The highest one is taken."),
        "_cc_toolchain": attr.label(default = "@bazel_tools//tools/cpp:current_cc_toolchain"),
    },
    fragments = ["cpp"],
    provides = [CcInfo],
    toolchains = ["@bazel_tools//tools/cpp:toolchain_type"],
)
