"""Chooses the Chromium that takes the manual's pictures, and that the tests of the pages use."""

import shutil

HEADLESS_SHELL = "chromium-headless-shell"
FULL_BROWSER = "chromium"

CHROMIUM = shutil.which(HEADLESS_SHELL) or shutil.which(FULL_BROWSER) or HEADLESS_SHELL
"""The full browser also draws its own window for each page, which takes over twice the CPU. But
some distributions have no headless shell."""
