"""Libraries whose sources the compiler reads several at a time.

Our files are small, and most of what one costs is the same templates made once more: a dozen files
take a third of the time as one. So a name that is private to a file must be unique in its library.
Messages and debuggers name the files and lines as they are in the tree.

--config=apart compiles each file by itself, which is faster for who changes one again and again.
"""

# More would leave processors idle, and make the change of one file too dear.
_FILES_MAX = 15

def joined_library(name, srcs, copts = [], **kwargs):
    """A cc_library, with the same arguments."""
    sources = [src for src in srcs if src.endswith(".cc")]
    count = (len(sources) + _FILES_MAX - 1) // _FILES_MAX
    joined = ["%s.joined%d.cc" % (name, i) for i in range(count)]
    for i, out in enumerate(joined):
        native.genrule(
            name = "%s_joined%d" % (name, i),
            srcs = sources[i * len(sources) // count:(i + 1) * len(sources) // count],
            outs = [out],
            cmd = "for file in $(SRCS); do echo \"#line 1 \\\"$$file\\\"\"; cat $$file; done > $@",
            visibility = ["//visibility:private"],
        )
    native.cc_library(
        name = name,
        srcs = [src for src in srcs if src not in sources] + select({
            "//bazel:apart": sources,
            "//conditions:default": joined,
        }),
        # gcc takes joined files for headers, whose classes could hold no private type.
        copts = copts + ["-Wno-subobject-linkage"],
        **kwargs
    )
