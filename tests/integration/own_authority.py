"""An authority as users have one, made with openssl. What it signs is good for two days."""
import os
import subprocess


def sign(folder, name, authority, extensions):
    """NAME-cert.pem and NAME-key.pem in `folder`, signed by the ca-cert.pem of `authority`."""
    path = os.path.join(folder, name)
    subprocess.run(["openssl", "req", "-newkey", "rsa:2048", "-nodes", "-subj", f"/CN={name}",
                    "-keyout", path + "-key.pem", "-out", path + ".csr"],
                   check=True, capture_output=True)
    with open(path + ".ext", "w", encoding="ascii") as file:
        file.write(extensions)
    subprocess.run(["openssl", "x509", "-req", "-in", path + ".csr", "-days", "2",
                    "-CA", f"{authority}/ca-cert.pem", "-CAkey", f"{authority}/ca-key.pem",
                    "-CAcreateserial", "-extfile", path + ".ext", "-out", path + "-cert.pem"],
                   check=True, capture_output=True)


def make_authority(folder):
    os.mkdir(folder)
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2",
                    "-addext", "keyUsage=critical,keyCertSign,cRLSign",
                    "-subj", "/CN=authority", "-keyout", f"{folder}/ca-key.pem",
                    "-out", f"{folder}/ca-cert.pem"], check=True, capture_output=True)
    sign(folder, "server", folder, "subjectAltName=DNS:localhost,IP:127.0.0.1\n"
                                   "extendedKeyUsage=serverAuth\n")
    sign(folder, "client", folder, "extendedKeyUsage=clientAuth\n")
