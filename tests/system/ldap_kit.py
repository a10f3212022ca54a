"""A real OpenLDAP server for scripts, at the port $PORT_BASE + 401 of the loopback address."""

import contextlib
from collections.abc import Iterator
from pathlib import Path

import kit
import minio_kit
from minio_kit import SECRET

ADDRESS = f"127.0.0.1:{minio_kit.PORT + 1}"
URL = f"ldap://{ADDRESS}"
BASE = "dc=example,dc=org"
SEARCHER = f"cn=storage,{BASE}"


def change(*entries: str) -> None:
    kit.run("ldapadd", "-x", "-H", URL, "-D", SEARCHER, "-w", SECRET, given="\n\n".join(entries) + "\n")


@contextlib.contextmanager
def server() -> Iterator[None]:
    """It keeps its files in the current folder, where `ldap.secret` has the searcher's password."""
    Path("db").mkdir()
    Path("ldap.secret").write_text(SECRET + "\n")
    lines = [f"include /etc/ldap/schema/{name}.schema" for name in ("core", "cosine", "inetorgperson")]
    lines += ["modulepath /usr/lib/ldap", "moduleload back_mdb", "database mdb", f"directory {Path('db').resolve()}"]
    Path("slapd.conf").write_text("\n".join([*lines, f"suffix {BASE}", f"rootdn {SEARCHER}", f'rootpw "{SECRET}"', ""]))
    with minio_kit.running("slapd", "-d", "0", "-f", "slapd.conf", "-h", URL):
        kit.until("slapd answers", lambda: kit.run("ldapwhoami", "-x", "-H", URL, fails=None))
        change(f"dn: {BASE}\nobjectClass: domain")
        yield
