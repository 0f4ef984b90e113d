"""Installs packages from conda-forge without their dependencies.

Usage: install.py FOLDER PACKAGE... Needs py-rattler.
"""

import asyncio
import os
import sys
from pathlib import Path

from rattler import Gateway, VirtualPackage, install, solve

ANSWER_S_MAX = 60
"""Chosen: the channel's index takes 3 s.

Behind some firewalls no answer ever comes, and Kubernetes has to be compiled.
"""


async def main(folder: Path, wanted: list[str]) -> None:
    gateway = Gateway(cache_dir=folder.parent / "index")
    async with asyncio.timeout(ANSWER_S_MAX):
        found = await solve(
            ["conda-forge"], wanted, gateway=gateway, virtual_packages=VirtualPackage.detect()
        )
    names = {word.split()[0] for word in wanted}
    few = [package for package in found if package.name.normalized in names]
    await install(few, folder, cache_dir=folder.parent / "packages", show_progress=False)


# On a busy machine, the thread of rattler that delivers a result is still inside Python when the
# interpreter shuts down, and then crashes the process. os._exit skips the shutdown.
try:
    asyncio.run(main(Path(sys.argv[1]), sys.argv[2:]))
except Exception as error:
    os.write(2, f"{type(error).__name__}: {error}\n".encode())
    os._exit(1)
os._exit(0)
