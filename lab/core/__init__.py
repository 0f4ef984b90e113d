"""Holds the types, protocols, errors and the ledger that all other packages share. It starts no process and opens no socket."""
