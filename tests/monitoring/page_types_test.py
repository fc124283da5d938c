"""Checks the dashboard's scripts with TypeScript, against types made from the proto files."""
import glob
import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

from google.protobuf import descriptor_pb2, descriptor_pool
from google.protobuf.descriptor import FieldDescriptor

TSC = Path(os.environ.get("STORPOOL_WHEELS", "/var/tmp/storpool-wheels"),
           "npm/node_modules/.bin/tsc")
SCALARS = {FieldDescriptor.CPPTYPE_BOOL: "boolean", FieldDescriptor.CPPTYPE_STRING: "string"}
COMMON = "type Given<T> = T extends object ? {[Key in keyof T]?: Given<T[Key]>} : T;\n"


def name_of(message):
    return message.full_name.removeprefix("storpool.").replace(".", "_")


def declare(message, declared):
    """As lib/dashboard/gateway.h writes it."""
    if name_of(message) in declared:
        return
    declared[name_of(message)] = fields = ["absent?: true"]
    for field in message.fields:
        if field.message_type:
            declare(field.message_type, declared)
            kind = name_of(field.message_type)
        elif field.enum_type:
            kind = " | ".join(f'"{value.name}"' for value in field.enum_type.values)
        else:
            kind = SCALARS.get(field.cpp_type, "number")
        if field.is_repeated:
            kind = f"({kind})[]"
        elif field.containing_oneof and field.containing_oneof.name.startswith("_"):
            kind += " | null"
        fields.append(f"{field.camelcase_name}: {kind}")


def types_of_gateway(folder):
    subprocess.run(["protoc", "-Iproto", "--include_imports", f"-o{folder}/set",
                    "storpool/v1/service.proto", "storpool/v1/backups.proto"], check=True)
    pool = descriptor_pool.DescriptorPool()
    for file in descriptor_pb2.FileDescriptorSet.FromString(Path(folder, "set").read_bytes()).file:
        pool.Add(file)
    served = re.findall(r"(\w+)Request\b", Path("lib/dashboard/gateway.cc").read_text("utf-8"))
    declared, methods = {}, []
    declare(pool.FindMessageTypeByName("storpool.AuditListAnswer"), declared)
    for service in ("Admin", "Backups"):
        for method in pool.FindServiceByName(f"storpool.{service}").methods:
            if method.name in served:
                declare(method.input_type, declared)
                declare(method.output_type, declared)
                methods.append(f"{method.name}: {{request: Given<{name_of(method.input_type)}>; "
                               f"answer: {name_of(method.output_type)}}}")
    return COMMON + "".join(f"interface {name} {{{'; '.join(fields)}}}\n"
                            for name, fields in (declared | {"Methods": methods}).items())


class PageTypesTest(unittest.TestCase):
    def test_the_scripts_have_no_type_errors(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        Path(folder, "api.d.ts").write_text(types_of_gateway(folder), "utf-8")
        done = subprocess.run(
            [TSC, "--noEmit", "--allowJs", "--checkJs", "--strict", "--noUnusedLocals",
             "--noUnusedParameters", "--noImplicitReturns", "--skipDefaultLibCheck",
             "--target", "es2021", "--typeRoots", folder, f"{folder}/api.d.ts",
             *glob.glob("lib/dashboard/page/*.[jt]s")],
            capture_output=True, text=True, check=False)
        self.assertEqual((done.returncode, done.stdout), (0, ""), done.stdout + done.stderr)


if __name__ == "__main__":
    unittest.main()
