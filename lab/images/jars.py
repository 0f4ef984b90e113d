"""Downloads the jars of Kafka and OpenSearch with Maven, for the images that the lab builds.

Every download is checked against a lock file below images/. The Dockerfiles then copy the jars from
the lab's cache.
"""

import shutil
from pathlib import Path

from lab.adapters import shell
from lab.core.paths import cache
from lab.images import lockfile, versions
from lab.images.parts import BuildContext, BuildResult, describe_files, recipe_folder

FETCH_TIMEOUT_S = 900.0
"""45 MB of jars and Maven's plugins take 30 s. The rest allows for a slow mirror."""

MAVEN_PLUGIN = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1"
OPENSEARCH_ARTIFACT = "org.opensearch.distribution.integ-test-zip:opensearch"
"""This archive holds OpenSearch without plugins."""


def download_kafka_jars(context: BuildContext) -> BuildResult:
    """Download the runtime dependencies of images/kafka/pom.xml into the cache."""
    folder = cache() / "jars"
    pom = recipe_folder("kafka") / "pom.xml"
    goal = f"{MAVEN_PLUGIN}:copy-dependencies"
    _download_with_maven(context, folder, "--file", str(pom), goal, "-DincludeScope=runtime")
    lockfile.verify_checksums(folder, lockfile.read_checksums("kafka", "jars.lock"))

    return describe_files(*sorted(folder.glob("*.jar")))


def download_opensearch(context: BuildContext) -> BuildResult:
    """Download OpenSearch's archive, and unpack it in the cache."""
    folder = cache() / "opensearch"
    artifact = f"{OPENSEARCH_ARTIFACT}:{versions.OPENSEARCH}:zip"
    _download_with_maven(context, folder, f"{MAVEN_PLUGIN}:copy", f"-Dartifact={artifact}")
    lockfile.verify_checksums(folder, lockfile.read_checksums("opensearch", "zip.lock"))

    archive = folder / f"opensearch-{versions.OPENSEARCH}.zip"
    shutil.unpack_archive(archive, folder)
    archive.unlink()
    return describe_files(*sorted(folder.rglob("*.jar")))


def _download_with_maven(context: BuildContext, folder: Path, *arguments: str) -> None:
    """Replace the folder with the files that Maven copies for these arguments."""
    context.step.set_detail(f"Maven, log {context.log}")
    shutil.rmtree(folder, ignore_errors=True)

    repository = cache() / "maven"
    argv = ["mvn", "--batch-mode", "--no-transfer-progress", f"-Dmaven.repo.local={repository}"]
    argv += [*arguments, f"-DoutputDirectory={folder}"]
    shell.run(argv, timeout_s=FETCH_TIMEOUT_S, log=context.log)
