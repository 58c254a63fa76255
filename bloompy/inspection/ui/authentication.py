"""Access control for the page: a browser may see data only if it has the secret key from the page's address.

A page on loopback needs no key if the kernel can keep other accounts away, which is the case on Linux.

The key follows the "#" in the address. Browsers do not send that part to servers, so the key appears in no log and no referrer. The page
exchanges this key for a second key, and keeps the second key in the browser's storage for its origin.
The page uses no cookie, because a browser would send the cookie to every server on this machine, whoever runs that server.
"""

from __future__ import annotations

from attrs import Factory, frozen

from bloompy.inspection.ui.request_routing import PageSite
from bloompy.runtime.transports.addresses import is_loopback, split_address
from bloompy.runtime.transports.credentials import Secret, credentials_of
from bloompy.runtime.transports.own_account import can_check_accounts
from bloompy.runtime.web.access_control import KEY_REQUIRED, PageAccessKeys, port_credentials, refuse_clear_text
from bloompy.runtime.web.background_server import BackgroundServer
from bloompy.runtime.web.messages import HttpRequest, HttpResponse, as_json
from bloompy.runtime.web.server import WebServer

PUBLIC = ("/", "/api/key")
"""The paths that need no authentication: the page without any data, and the key exchange."""


@frozen
class AuthenticatedSite:
    """Adds the key exchange to a site. Pass an instance to a `WebServer` as its `answer`."""

    site: PageSite
    keys: PageAccessKeys = Factory(PageAccessKeys)

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        """Handle the key exchange, and pass every other request to the site."""
        if request.path != "/api/key":
            return await self.site(request)
        key = self.keys.exchanged(request.headers.get("authorization", ""))
        return KEY_REQUIRED if key is None else as_json(key)


def with_key(url: str, key: str) -> str:
    """Return the URL with an access key in its fragment."""
    return f"{url}#key={key}"


class PageServer(BackgroundServer):
    """Serves a page in a background thread. Its `url` includes the key, if the page needs one.

    Args:
        site: the page.
        listen: "host:port". Beyond loopback, the page needs TLS, and clients need the key or the certificate of a server.
        secret: the credentials of the cluster. On loopback, a script may send the secret as a password in place of the key.
        locked: whether a page on loopback needs the key even for its own account.
    """

    def __init__(self, site: PageSite, listen: str = "127.0.0.1:0", secret: Secret = None, *, locked: bool = False) -> None:
        credentials = credentials_of(secret)
        if is_loopback(split_address(listen)[0]):
            # Nothing leaves this machine, so the page needs no TLS. The browser would not trust the cluster's certificate authority anyway.
            credentials = credentials_of(credentials.secrets or None)
            needs_key = locked or not can_check_accounts()
        else:
            refuse_clear_text(credentials, listen, "key")
            needs_key = credentials.authenticates  # Otherwise `WebServer` refuses to listen there.
            credentials = port_credentials(credentials, None, listen)
        self._keys = PageAccessKeys() if needs_key else None
        if self._keys is None:
            web = WebServer(site, listen, option="--listen")
        else:
            keyed_site = AuthenticatedSite(site, self._keys)
            web = WebServer(keyed_site, listen, secret=credentials, public=PUBLIC, key=self._keys.lasting, option="--listen")
        super().__init__(web)

    @property
    def url(self) -> str:
        """The address to print. Reading it starts the server if necessary."""
        return super().url if self._keys is None else with_key(super().url, self._keys.lasting)

    def one_time_url(self) -> str:
        """Return an address to start a browser with. Its key works only once, because other users can see the browser's command line."""
        return super().url if self._keys is None else with_key(super().url, self._keys.passing())
