"""Downloads the jars of Kafka and OpenSearch with Maven, and checks them against their lock files."""

import shutil
from pathlib import Path
from typing import Any

from lab.adapters import shell
from lab.core.paths import cache, project
from lab.images import lockfile, versions
from lab.images.parts import BuildContext, files_stamp

FETCH_TIMEOUT_S = 900.0
"""45 MB of jars and Maven's plugins take 30 s; the rest allows for a slow mirror."""

MAVEN_PLUGIN = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1"


def download_kafka_jars(context: BuildContext) -> dict[str, Any]:
    """Download the jars into the cache, and verify every checksum."""
    path = cache() / "jars"
    pom = project() / "images" / "kafka" / "pom.xml"
    _download(context, path, "--file", str(pom), f"{MAVEN_PLUGIN}:copy-dependencies", "-DincludeScope=runtime")
    lockfile.verify_checksums(path, lockfile.read_checksums("kafka", "jars.lock"))
    return files_stamp(*sorted(path.glob("*.jar")))


def download_opensearch(context: BuildContext) -> dict[str, Any]:
    """Download OpenSearch's archive into the cache, verify its checksum, and unpack it there."""
    path, artifact = cache() / "opensearch", f"org.opensearch.distribution.integ-test-zip:opensearch:{versions.OPENSEARCH}:zip"
    _download(context, path, f"{MAVEN_PLUGIN}:copy", f"-Dartifact={artifact}")
    lockfile.verify_checksums(path, lockfile.read_checksums("opensearch", "zip.lock"))
    archive = path / f"opensearch-{versions.OPENSEARCH}.zip"
    shutil.unpack_archive(archive, path)
    archive.unlink()
    return files_stamp(*sorted(path.rglob("*.jar")))


def _download(context: BuildContext, folder: Path, *arguments: str) -> None:
    """Let Maven fill a new folder."""
    context.step.set_detail(f"Maven, log {context.log}")
    shutil.rmtree(folder, ignore_errors=True)
    argv = ["mvn", "--batch-mode", "--no-transfer-progress", f"-Dmaven.repo.local={cache() / 'maven'}", *arguments]
    shell.run([*argv, f"-DoutputDirectory={folder}"], timeout_s=FETCH_TIMEOUT_S, log=context.log)
