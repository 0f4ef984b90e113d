"""Tests the masking of secrets in malformed command lines."""

import pytest

from lab.live.masking import mask_secrets


@pytest.mark.parametrize(
    ("arguments", "masked"),
    [
        ("--set=oci://me:p=w@host", "--set=***"),
        ("--set --destination=secret", "--set --destination=***"),
        ("--destination --set=me@host=secret", "--destination --set=***@host=***"),
    ],
)
def test_every_option_that_can_own_an_argument_masks_it(arguments, masked):
    assert mask_secrets(arguments.split()) == masked.split()
