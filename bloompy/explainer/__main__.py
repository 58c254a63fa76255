"""The explainer as a new interpreter. A node starts it, with their connection as its standard input."""

from bloompy.explainer.serving import serve_stdin

if __name__ == "__main__":
    serve_stdin()
