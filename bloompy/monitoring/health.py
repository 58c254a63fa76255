"""Re-exports `Health`, which says whether a server can take requests.

The class is defined in `bloompy.runtime`, because nodes also use it to report their health to the cluster's web page.
"""

from bloompy.runtime.observing.health import HEALTHY, Health

__all__ = ["HEALTHY", "Health"]
