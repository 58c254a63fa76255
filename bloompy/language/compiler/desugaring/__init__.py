"""Rewrites ordinary Python in a rule method to the plain statements that the rest of the compiler knows.

A statement in blocks becomes a comprehension with the `for` and `if` of those blocks. A name stands for its expression, and a helper method
for its body. So these two methods give the same rule:

    ```
    for r in self.request:
        old = self.kv.get(r.key)
        if old is not None:
            self.reply <~ (r.client, old.value)

    self.reply <~ ((r.client, self.kv[r.key].value) for r in self.request if r.key in self.kv)
    ```

Every node keeps its position in the source, so errors and tools show the lines as written. No function here changes a tree: it builds new
nodes, which may share their children.

Begin with these modules:

- `blocks` goes through the statements, and `statement_queries` builds a query for each.
- `expressions` replaces the names in an expression. `local_names` holds what they stand for.
- `inlining` replaces helper methods, and `branches` turns `if` and `match` into conditions.
- `helper_calls` lets `blocks` go through the statements of a helper method in place of its call.
- `row_idioms`, `builtin_calls` and `query_lists` rewrite single forms, such as `self.c.get(k)` and `max(self.c, key=…)`.
"""
