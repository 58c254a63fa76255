"""Ways to combine stages: `staged` applies them without a class statement, and `until_same` repeats one to a fixpoint."""

from __future__ import annotations

import types
from functools import wraps

from bloompy.base.computed_docs import written_doc
from bloompy.errors import StageError, UsageError
from bloompy.language.ir.nodes import Program
from bloompy.stages.pipeline import AnyStage, Staging, as_function, name_of


def staged[T](program: type[T], *stages: AnyStage) -> type[T]:
    """Apply stages to a program. This is the same as `class …(program, stages=[…])`, as an expression.

        Traced = staged(Routes, traced)

    - The stages of the base classes run first, each once, and then those that you list. `traced` always comes last. After that, bloompy
      checks the strata.
    - A subclass runs the stages again, on all its rules. An inner module is changed only by its own stages.
    - bloompy checks names and numbers of columns after each stage. A `StageError` names the stage and the line of the user's rule.
    - A rewritten rule keeps the line and label of the original, and can use the names of its module. A rule with the scope `""` can use
      only Python's builtins. `rule.made` names the stages that changed a rule.

    Args:
        program: a Bloom class.
        stages: the stages, in the order in which to run them. If the class already has stages, they run before these.

    Returns:
        a subclass of `program`. Type checkers treat it as `program` itself, so they do not know the collections that stages add.

    Raises:
        UsageError: `program` is not a class.
        RuleError: a stage failed or returned an invalid program. A class statement would raise the same error.
    """
    if not isinstance(program, type):
        raise UsageError(
            f"staged({program!r:.200}, …): this is not a class", hint="give the class, and make instances of the class that you get back"
        )
    name = "_".join([program.__name__, *map(name_of, stages)])

    def fill_namespace(namespace: dict[str, object]) -> None:
        namespace |= {"__module__": program.__module__, "__qualname__": f"staged.<locals>.{name}", "__doc__": written_doc(program)}

    return types.new_class(name, (program,), {"stages": stages}, fill_namespace)


def until_same(stage: AnyStage, most: int = 20) -> Staging:
    """Repeat a stage until it changes nothing more.

    Args:
        stage: the stage to repeat.
        most: the greatest number of times to run the stage.

    Returns:
        a new stage. It raises a StageError if the program still changes in the last allowed run.
    """
    if isinstance(most, bool) or not isinstance(most, int) or most < 1:
        raise UsageError(f"until_same(…, most={most!r:.200}): this is not a number of times", hint="give at least 1")

    @wraps(stage, updated=())
    def repeated(program: Program) -> Program:
        for _ in range(most):
            before = program
            program = as_function(stage)(program)
            if program == before:
                return before
        message = f"the stage {name_of(stage)} still changes {program.name} after {most} times"
        raise StageError(message, hint="it may undo its own changes, or add the same again; if it only needs more steps, raise most=")

    return repeated
