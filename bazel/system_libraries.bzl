"""Asks pkg-config how to link the system's libraries; //third_party wraps the answers.

Each library is a repository of its own, so a build needs only those that it links. Headers must be
on the compiler's default path. After a system upgrade, `bazel sync --configure` asks again.
"""

_ABSL = [
    "btree",
    "cord",
    "flags",
    "flags_parse",
    "flat_hash_map",
    "statusor",
    "str_format",
    "strings",
    "synchronization",
    "time",
]

# Name: (the Debian package, its pkg-config modules).
_LIBRARIES = {
    "absl": ("libabsl-dev", ["absl_" + part for part in _ABSL]),
    "benchmark": ("libbenchmark-dev", ["benchmark"]),
    "blkid": ("libblkid-dev", ["blkid"]),
    "edit": ("libedit-dev", ["libedit"]),
    "gmock": ("libgmock-dev", ["gmock"]),
    "grpc": ("libgrpc++-dev", ["grpc++"]),
    "isal": ("libisal-dev", ["libisal"]),
    "openssl": ("libssl-dev", ["openssl"]),
    "prometheus": ("prometheus-cpp-dev", ["prometheus-cpp-core"]),
    "protobuf": ("libprotobuf-dev", ["protobuf"]),
    "rocksdb": ("librocksdb-dev", ["rocksdb"]),
    "zstd": ("libzstd-dev", ["libzstd"]),
}

_BUILD = """cc_library(name = "%s", linkopts = %r, visibility = ["//visibility:public"])\n"""

def _system_library(context):
    if not context.which("pkg-config"):
        fail("pkg-config is missing. Install it (Debian: apt-get install pkg-config).")
    command = ["pkg-config", "--libs-only-L", "--libs-only-l"]
    result = context.execute(command + context.attr.modules)
    if result.return_code != 0:
        fail("%sInstall the library's development files (Debian: apt-get install %s)." %
             (result.stderr, context.attr.package))
    flags = {flag: None for flag in result.stdout.strip().split(" ") if flag}.keys()
    linkopts = ["-Wl,--push-state,--as-needed"] + flags + ["-Wl,--pop-state"]
    context.file("BUILD.bazel", _BUILD % (context.name, linkopts))

_system_library_repository = repository_rule(
    implementation = _system_library,
    attrs = {"modules": attr.string_list(), "package": attr.string()},
    configure = True,
    environ = ["PKG_CONFIG_PATH"],
)

def system_libraries():
    """Declares @storpool_NAME for each library."""
    for name, (package, modules) in _LIBRARIES.items():
        _system_library_repository(name = "storpool_" + name, modules = modules, package = package)
