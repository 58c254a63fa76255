"""`replicated` and `partitioned` for tests that leave their classes unchanged.

The same arguments give the same class, so that tests share its compiled rules, its codecs and its pooled evaluators.
"""

from functools import lru_cache

import bloompy.stages
import bloompy_paxos

replicated = lru_cache(bloompy_paxos.replicated)
partitioned = lru_cache(bloompy.stages.partitioned)
