"""Simulates the gossip pool of Consul's agents on arrays, with the rules of memberlist and serf. Start reading at pool.py."""
