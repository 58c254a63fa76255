"""The compiler's front end: it turns the source of rule methods into the intermediate representation (IR) of `bloompy.language.ir`.

It runs when a Bloom class is defined. It raises an error for code that is not a valid rule, or would not do what it appears to say.
Nothing here runs a rule, or knows how the engine evaluates one.

Begin with these modules:

- `compile` compiles one method. `compile_method` is the entry point.
- `desugaring/` rewrites blocks, names and helper methods to plain statements, and `statement_compiler` compiles those.
- `comprehension_compiler` compiles the right side of a statement, usually a comprehension.
- `expression_compiler` compiles the expressions inside a query.
- `symbol_table` and `query_compiler_base` track the names of a method and the variables of a query.
- `syntax/` checks and prepares a statement's syntax tree, and `quoting/` shows rules as their author wrote them.
- `mistakes/` has the errors and warnings, such as for a value that cannot fit into a typed column.
- `value_guards/` has what the evaluators add to an expression, so that it never shows the order of a set.

Most other modules handle one language construct.

This statement shows the terms that all modules use:

    ```
    self.path <= ((l.src, p.dst) for l in self.link for p in self.path(src=l.dst) if p.cost < 100)
    ```

- `self.path`, on the left, is the *target*. The right side is the *query*.
- `(l.src, p.dst)` is the *head* of the query. The `for` and `if` *clauses* are its *body*.
- `l` and `p` are *row variables*. A *binding* is one combination of values for the variables.
- `self.path(src=l.dst)` is a *selection*. `self.path[key]` would be a *lookup*.

A parameter called `node` is a node of Python's syntax tree. The module `nodes` holds the classes of the IR.
"""
