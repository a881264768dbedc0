"""The portable binary has its own OpenSSL, and must still trust exactly the right certificate authorities."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from servers import DEADLINE_SECONDS, variable

CONFIG = """
store.url = "sqlite:shop.db"
route = [{{ event_type = "*", destination = "main", key = "certificates" }}]

[destination.main]
type = "kafka"
url = "{url}"
topic = [{{ name = "certificates", partitions = 1, replicas = 1 }}]
"""
BUNDLE = "ca-certificates.crt"
SETTINGS = ["tls_ca_file", "SSL_CERT_FILE", "SSL_CERT_DIR"]


@pytest.fixture
def right(tmp_path: Path) -> Path:
    """A folder like /etc/ssl/certs, with the authority that signed the broker's certificate."""
    folder = tmp_path / "right"
    folder.mkdir()
    shutil.copy(variable("KAFKA_TLS_CA"), folder / BUNDLE)
    subprocess.run(["openssl", "rehash", folder], check=True)
    return folder


@pytest.fixture
def wrong(tmp_path: Path) -> Path:
    folder = tmp_path / "wrong"
    folder.mkdir()
    create = ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=other"]
    subprocess.run([*create, "-keyout", "key", "-out", BUNDLE], cwd=folder, check=True)
    subprocess.run(["openssl", "rehash", folder], check=True)
    return folder


def is_trusted(system: Path, settings: dict[str, Path]) -> bool:
    """Connects to Kafka. Only this one process sees the folder `system` as the system's certificates."""
    config = CONFIG.format(url=variable("KAFKA_TLS_URL"))
    environment = {"PATH": os.environ["PATH"]}
    for name, folder in settings.items():
        if name == "tls_ca_file":
            config += f'{name} = "{folder / BUNDLE}"\n'
        else:
            environment[name] = str(folder if name == "SSL_CERT_DIR" else folder / BUNDLE)
    (system.parent / "consign.toml").write_text(config)

    script = 'mount --bind "$1" /etc/ssl/certs && exec "$2" topology apply 2>&1'
    command = ["unshare", "--mount", "sh", "-c", script, "sh", str(system), variable("BINARY")]
    done = subprocess.run(
        command,
        cwd=system.parent,
        env=environment,
        stdout=subprocess.PIPE,
        text=True,
        timeout=DEADLINE_SECONDS,
    )

    assert done.returncode == 0 or "certificate verify failed" in done.stdout, done.stdout
    return done.returncode == 0


def test_an_authority_of_the_system_is_trusted(right: Path) -> None:
    assert is_trusted(right, {})


def test_an_unknown_authority_is_refused(wrong: Path) -> None:
    assert not is_trusted(wrong, {})


@pytest.mark.parametrize("setting", SETTINGS)
def test_a_setting_replaces_the_authorities_of_the_system(setting: str, right: Path, wrong: Path) -> None:
    assert is_trusted(wrong, {setting: right})
    assert not is_trusted(right, {setting: wrong})
