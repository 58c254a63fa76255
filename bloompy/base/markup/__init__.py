"""How bloompy shows things to people: values as text, and fragments of HTML and SVG. All of these modules escape what they show.

`theme.py` has the colours of all pages and pictures.
"""
