"""The intermediate representation (IR): a Bloom class as immutable data, independent of its source text.

`bloompy.language.compiler` compiles rule methods to the IR. Compiler stages rewrite the IR, analyses inspect it, and the engine generates
code from it. This package neither parses rule methods nor evaluates rules.

Where to begin:

- `program` defines `Program` and `Collection`.
- `rules` defines `Rule`, with its clauses and expressions.
- `nodes` re-exports the classes of `program` and `rules`.
- `walk` visits expressions, and `rewrite` makes changed copies of nodes.
- `inlined_subqueries` has the form that a subquery takes inside a recursion.
- `aggregate_kinds` groups the aggregates by their properties.
- `printer` turns a rule back into source text.
"""
