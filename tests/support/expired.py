"""Makes certificates that have expired."""

import subprocess

SETTINGS = b"""[own]
database=expired.txt
new_certs_dir=.
serial=expired.serial
unique_subject=no
copy_extensions=copy
policy=names
[names]
commonName=supplied
"""


def make_expired(folder, name):
    """Writes expired.crt, with the key and the names of NAME.crt, into a folder that scripts/certs has filled."""
    (folder / "expired.txt").touch()
    (folder / "expired.cnf").write_bytes(SETTINGS)
    # Of OpenSSL's commands, only `ca` accepts past dates both in version 3.0 and in version 3.5.
    for command in (f"x509 -x509toreq -in {name}.crt -key {name}.key -copy_extensions copy -out expired.csr",
                    "ca -batch -notext -config expired.cnf -name own -cert authority.crt -keyfile authority.key -md sha256 "
                    "-rand_serial -startdate 20200101000000Z -enddate 20200102000000Z -in expired.csr -out expired.crt"):
        subprocess.run(["openssl", *command.split()], cwd=folder, check=True, capture_output=True)
