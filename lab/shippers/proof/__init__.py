"""Runs `lab shipper fix`: it tests a deployment with and without each fix, and presents the patch that the tests prove."""
