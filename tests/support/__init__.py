"""Provides the fakes, made-up inputs and made-up results that several folders of tests share."""
