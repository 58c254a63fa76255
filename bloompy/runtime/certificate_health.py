"""The health check of a server's certificate."""

from __future__ import annotations

from bloompy.runtime.health_status import Health
from bloompy.transports.tls_renewal import TlsRenewal


def certificate_health(renewal: TlsRenewal) -> Health:
    """Return an unhealthy result if the certificate has expired. Add a remark if it will soon, or if new files are unusable."""
    files = renewal.current()
    remarks = [files.expiry_warning(), renewal.trouble and "it cannot use the new files in its TLS directory, and its log says why"]
    return Health(not files.has_expired, "; ".join(filter(None, remarks)))
