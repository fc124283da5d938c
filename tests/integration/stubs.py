"""gRPC as a control plane in Python speaks it: stubs that protoc makes, TLS, a token."""
import glob
import importlib
import os
import subprocess
import sys

import grpc


def run_protoc(*options):
    files = sorted(glob.glob("storpool/v1/*.proto", root_dir="proto"))
    subprocess.run(["/usr/bin/protoc", f"-I{os.path.abspath('proto')}", *options, *files],
                   check=True)


def generate_stubs(folder):
    """As a user would: protoc with gRPC's plugin."""
    run_protoc(f"--python_out={folder}", f"--grpc_python_out={folder}",
               "--plugin=protoc-gen-grpc_python=/usr/bin/grpc_python_plugin")
    sys.path.insert(0, folder)
    return (importlib.import_module("storpool.v1.admin_pb2"),
            importlib.import_module("storpool.v1.admin_volumes_pb2"),
            importlib.import_module("storpool.v1.service_pb2_grpc"))


def save_authority(cluster):
    """The path of a file with the cluster's authority."""
    path = os.path.join(cluster.folder, "authority.pem")
    with open(path, "w", encoding="ascii") as file:
        file.write(cluster.ctl(f"--cluster={cluster.cluster_file}", "access", "authority"))
    return path


def make_token(cluster, name, role, project=None):
    more = ("project", project) if project else ()
    return cluster.ctl("token", name, "create", "role", role, *more).strip()


def add_clients_to(cluster, project, clients):
    for host in cluster.ctl_json("host", "list"):
        if set(clients) & set(host["clients"]):
            cluster.ctl("project", project, "add", "host", host["name"])


def secure_channel(address, authority, token=None):
    with open(authority, "rb") as file:
        credentials = grpc.ssl_channel_credentials(file.read())
    if token is not None:
        credentials = grpc.composite_channel_credentials(
            credentials, grpc.access_token_call_credentials(token))
    return grpc.secure_channel(address, credentials)
