"""The compiled code of programs and shared libraries, for tools/package/link.sh to link again."""

_CodeInfo = provider(
    doc = "What a cc_binary links, apart from the system's libraries.",
    fields = {"files": "objects and archives", "arguments": "the same as linker arguments"},
)

def _code(target, ctx):
    files = target[OutputGroupInfo].compilation_outputs.to_list()
    arguments = [file.short_path for file in files]
    deps = cc_common.merge_cc_infos(cc_infos = [dep[CcInfo] for dep in ctx.rule.attr.deps])
    for linker_input in deps.linking_context.linker_inputs.to_list():
        for library in linker_input.libraries:
            archive = library.pic_static_library or library.static_library
            files.append(archive)
            form = "-Wl,--whole-archive,%s,--no-whole-archive" if library.alwayslink else "%s"
            arguments.append(form % archive.short_path)
    return [_CodeInfo(files = files, arguments = arguments)]

_code_aspect = aspect(implementation = _code)

def _link_inputs(ctx):
    files = []
    for binary in ctx.attr.binaries:
        arguments = ctx.actions.declare_file("%s/%s" % (ctx.attr.name, binary.label.name))
        ctx.actions.write(arguments, "\n".join(binary[_CodeInfo].arguments) + "\n")
        files += [arguments] + binary[_CodeInfo].files
    return [DefaultInfo(files = depset(files), runfiles = ctx.runfiles(files))]

link_inputs = rule(
    doc = "Writes NAME/BINARY for each binary: a file of arguments for g++, valid in runfiles.",
    implementation = _link_inputs,
    attrs = {"binaries": attr.label_list(aspects = [_code_aspect])},
)
