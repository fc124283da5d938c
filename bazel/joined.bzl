"""Libraries and tests whose sources the compiler reads several at a time.

Our files are small, and most of what one costs is the same templates made once more: a dozen files
take a third of the time as one. So a name that is private to a file must be unique in its library.
Messages and debuggers name the files and lines as they are in the tree.

--config=apart compiles each file by itself, which is faster for who changes one again and again.
"""

# More would leave processors idle, and make the change of one file too dear.
_FILES_MAX = 30

def _join(name, sources, suffix, print_file):
    """Returns what to compile. `print_file` is a command that prints $file."""
    count = (len(sources) + _FILES_MAX - 1) // _FILES_MAX
    command = "for file in $(SRCS); do echo \"#line 1 \\\"$$file\\\"\"; %s; done > $@"
    joined = ["%s.joined%d%s" % (name, i, suffix) for i in range(count)]
    for i, out in enumerate(joined):
        native.genrule(
            name = "%s_joined%d" % (name, i),
            srcs = sources[i * len(sources) // count:(i + 1) * len(sources) // count],
            outs = [out],
            cmd = command % print_file,
            visibility = ["//visibility:private"],
        )
    return select({"//bazel:apart": sources, "//conditions:default": joined})

# gcc takes joined files for headers, whose classes could hold no private type.
_COPTS = ["-Wno-subobject-linkage"]

def joined_library(name, srcs, copts = [], **kwargs):
    """A cc_library, with the same arguments."""
    sources = [src for src in srcs if src.endswith(".cc")]
    headers = [src for src in srcs if src not in sources]
    native.cc_library(
        name = name,
        srcs = headers + _join(name, sources, ".cc", "cat $$file"),
        copts = copts + _COPTS,
        **kwargs
    )

def joined_tests(name, tests, deps, srcs = [], directory = ""):
    """Tests that share one GoogleTest program; each runs the tests of its own files.

    Each file's unnamed namespace gets a name, so only the names of fixtures must be unique. A test
    that replaces a function of the program, such as operator new, needs a cc_test of its own.

    Args:
      name: of the program with all tests.
      tests: the attributes of each test, by its name. Defaults: srcs NAME.cc, size small.
      deps: of all tests.
      srcs: helpers of the tests.
      directory: of the tests that give no srcs, if it is not that of the package.
    """
    pattern = directory + "/%s.cc" if directory else "%s.cc"
    files = {test: attributes.get("srcs", [pattern % test]) for test, attributes in tests.items()}
    sources = {file: None for of_test in files.values() for file in of_test}.keys()
    print_file = "sed \"s/^namespace {$$/namespace of_$$(basename $$file .cc) {/\" $$file"
    native.cc_binary(
        name = name,
        testonly = True,
        srcs = srcs + _join(name, sources, "_test.cc", print_file),
        copts = _COPTS,
        deps = deps + ["//bazel:joined_main"],
        visibility = ["//visibility:private"],
    )
    for test, attributes in tests.items():
        given = dict({"size": "small"}, **attributes)
        given.pop("srcs", None)
        names = [file.split("/")[-1] for file in files[test]]
        given["env"] = dict(given.get("env", {}), JOINED_TEST_FILES = " ".join(names))
        native.sh_test(name = test, srcs = [name], **given)
