"""Shows the HTML of a notebook's output as a viewer does that trusts it, or as one that sanitizes it first."""

from __future__ import annotations

from typing import Literal

from tests.inspection.ui.browser import Page

type Viewer = Literal["trusting", "untrusting", "strict"]
"""An "untrusting" viewer removes what JupyterLab removes from an untrusted notebook. A "strict" one also removes classes and inline styles."""

# Like JupyterLab's sanitizer, this drops style sheets and scripts whole, but keeps the text inside other tags that it doesn't know.
_SHOW = """async ([html, viewer]) => {
  const parsed = Object.assign(document.createElement("template"), {innerHTML: html}).content;
  const known = "a,b,br,caption,code,del,details,div,em,i,img,input,label,li,ol,p,pre,small,span,strong,summary,table,tbody,td,th,thead,tr,ul";
  for (const element of viewer == "trusting" ? [] : parsed.querySelectorAll("*")) {
    if (element.matches("style,script")) element.remove();
    else if (!element.matches(known)) element.replaceWith(...element.childNodes);
    else if (viewer == "strict") for (const name of ["class", "style"]) element.removeAttribute(name);
    else if (element.getAttribute("hidden") === "") element.removeAttribute("hidden");
  }
  const main = document.querySelector("main");
  main.replaceChildren(parsed);
  await Promise.all([...main.querySelectorAll("img")].map(image => image.decode()));
}"""


def show(page: Page, html: str, viewer: Viewer) -> None:
    """Put some markup into the page's `<main>` element, and wait for its images. An image that cannot be decoded raises an error."""
    page.evaluate(_SHOW, [html, viewer])
