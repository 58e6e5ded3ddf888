"""Does failover work?"""
