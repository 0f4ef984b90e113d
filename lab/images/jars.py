"""Downloads Kafka's jars with Maven and checks them against images/kafka/jars.lock."""

import shutil
from typing import Any

from lab.adapters import shell
from lab.core.paths import cache, project
from lab.images import lockfile
from lab.images.parts import BuildContext, files_stamp

FETCH_TIMEOUT_S = 900.0
"""45 MB of jars and Maven's plugins take 30 s; the rest allows for a slow mirror."""

MAVEN_COPY_GOAL = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies"


def download_kafka_jars(context: BuildContext) -> dict[str, Any]:
    """Download the jars into the cache, and verify every checksum."""
    path = cache() / "jars"
    context.step.set_detail(f"Maven, log {context.log}")
    shutil.rmtree(path, ignore_errors=True)
    pom = project() / "images" / "kafka" / "pom.xml"
    argv = ["mvn", "--batch-mode", "--no-transfer-progress", f"-Dmaven.repo.local={cache() / 'maven'}", "--file", str(pom)]
    shell.run([*argv, MAVEN_COPY_GOAL, f"-DoutputDirectory={path}", "-DincludeScope=runtime"], timeout_s=FETCH_TIMEOUT_S, log=context.log)
    lockfile.verify_checksums(path, lockfile.read_checksums("kafka", "jars.lock"))
    return files_stamp(*sorted(path.glob("*.jar")))
