"""Runs the stages of a class on its program, in the right order, and validates the result of each stage.

A stage is a function that rewrites a program. `apply_stages` is the entry point. The order is:

1. The stages that the class lists. A class may list the stage `asked` (magic sets) several times. It then runs only once, after the other
   listed stages.
2. `localized`, if tables or views have `@` columns. It splits rules that span several nodes into local rules and messages.
3. The stages that are marked with `runs_after_localization`, such as `traced`.

A class may also list `localized` explicitly. Then the list decides which stages run after localization, and the
`runs_after_localization` marks have no effect.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, cast

import attrs

from bloompy.errors import RuleError, StageError
from bloompy.language.analysis.stratification import stratifiable
from bloompy.language.declarations import Collection
from bloompy.language.ir.nodes import Program, Rule
from bloompy.language.ir.program import has_places
from bloompy.stages.added_collections import declaration_of
from bloompy.stages.generated_rule_helper_calls import called_functions
from bloompy.stages.stage_output_validation import check_stage_result

type Staging = Callable[[Program], Program]
"""The type of a stage that is a function: it takes a program and returns another."""

type AnyStage = Staging | Callable[[], Staging]
"""Anything that a class can list as a stage: a `Staging` function, or a subclass of `Stage`."""


_LOCALIZE_PACKAGE = "bloompy.stages.localize"


def runs_after_localization[S](stage: S) -> S:
    """Mark a stage that needs the final rules, as the nodes will run them. It then runs after `localized` and all unmarked stages."""
    stage.__bloompy_of_nodes__ = True  # type: ignore[attr-defined]
    return stage


@attrs.frozen
class StageAdditions:
    """The collections and functions that stages have added to a class. Its instances must provide them.

    Attributes:
        collections: the declarations of the added collections, by name. Each becomes an attribute.
        functions: the functions that the generated rules call. Each key is the name that the call's `Method` node uses.
    """

    collections: Mapping[str, Collection[Any, *tuple[Any, ...]]]
    functions: Mapping[str, Callable[..., Any]]


def stage_additions(before: Program, after: Program) -> StageAdditions:
    """Return what the stages have added, given the program before and after them."""
    # Names that are not identifiers, such as "method:name" for a temporary, do not become attributes.
    new_collections = [
        collection for collection in after.collections if collection.name not in before.by_name and collection.name.isidentifier()
    ]
    return StageAdditions({collection.name: declaration_of(collection) for collection in new_collections}, called_functions(after.rules))


def apply_stages(program: Program, stages: Iterable[AnyStage], is_name_taken: Callable[[str], bool]) -> Program:
    """Run all stages on a program, and return the program that each node runs.

    If the program has tables or views with `@` columns, `localized` runs too, even if it is not listed. It then runs after the listed
    stages, but before the stages that are marked with `runs_after_localization`.

    Args:
        program: the collections and rules of a class, as they were written.
        stages: the stages of the class, in the order in which it lists them.
        is_name_taken: returns whether a name is already an attribute of the instances. A new collection cannot have such a name.

    Raises:
        StageError: a stage returned an invalid program. Errors that a stage raises itself pass through.
    """
    early_stages, late_stages = _split_at_localization(tuple(stages))
    program = _run_stages(program, early_stages, is_name_taken)
    if has_places(program) and not any(map(_is_localization, late_stages)):
        from bloompy.stages.localize import localized  # imported here, because few programs need it

        program = _run_stage(program, localized, is_name_taken)
    return stratifiable(_run_stages(program, late_stages, is_name_taken))


def apply_stages_before_localization(program: Program, stages: Iterable[AnyStage], is_name_taken: Callable[[str], bool]) -> Program:
    """Run only the stages that come before `localized`. The result still treats the rows of all nodes as one database.

    The arguments are the same as for `apply_stages`.
    """
    early_stages, _ = _split_at_localization(tuple(stages))
    return stratifiable(_run_stages(program, early_stages, is_name_taken))


def _split_at_localization(stages: Sequence[AnyStage]) -> tuple[Sequence[AnyStage], Sequence[AnyStage]]:
    """Return the stages that run before `localized`, and the remaining stages. If `localized` is listed, it begins the second part."""
    index = next((i for i, stage in enumerate(stages) if _is_localization(stage)), None)
    if index is not None:
        return stages[:index], stages[index:]
    late_stages = [stage for stage in stages if hasattr(stage, "__bloompy_of_nodes__")]
    return [stage for stage in stages if stage not in late_stages], late_stages


def _is_localization(stage: AnyStage) -> bool:
    """Return whether a stage is `localized`. This compares the name of its module, to avoid importing that package."""
    return getattr(stage, "__module__", "") == _LOCALIZE_PACKAGE


def _run_stages(program: Program, stages: Iterable[AnyStage], is_name_taken: Callable[[str], bool]) -> Program:
    for stage in _merge_asked_stages([*stages]):
        program = _run_stage(program, stage, is_name_taken)
    return program


def _merge_asked_stages(stages: Sequence[Any]) -> list[AnyStage]:
    """Return the stages with all `asked` stages merged into one, which comes last.

    Each `asked` stage makes some views compute only the rows that rules ask for. Two such views can depend on the same third view, so one
    stage must rewrite them together. The merged stage comes last so that it sees the rules that other stages add.
    """
    asked_stages = [stage for stage in stages if hasattr(stage, "__bloompy_together__")]
    others = [stage for stage in stages if not hasattr(stage, "__bloompy_together__")]
    return [*others, asked_stages[0].__bloompy_together__(asked_stages)] if asked_stages else others


def _run_stage(program: Program, stage: AnyStage, is_name_taken: Callable[[str], bool] = lambda name: False) -> Program:
    """Run one stage, and return the validated result. Each rule that the stage added or changed gets the stage's name in `rule.made`."""
    name = name_of(stage)
    # These two stages need strata. Any other stage sees the rules as they were compiled, because it may itself break the cycle.
    if _is_localization(stage) or hasattr(stage, "__bloompy_together__"):
        program = stratifiable(program)
    try:
        result = as_function(stage)(program)
    except RuleError:  # needs no note, because it already says what is wrong with the program, and where
        raise
    except Exception as error:
        error.add_note(f"in the stage {name} of {program.name}")
        raise
    if result is program:
        return program
    if not isinstance(result, Program):
        hint = "end it with `return attrs.evolve(program, …)`"
        raise StageError(f"the stage {name} of {program.name} gives {result!r:.200}, which is not a program", hint=hint)
    # Rules are immutable, so every rule that the stage added or changed is a new object.
    old_rule_ids = set(map(id, program.rules))
    rules = tuple(rule if id(rule) in old_rule_ids else _with_stage_name(rule, name) for rule in result.rules)
    result = attrs.evolve(result, rules=rules)
    check_stage_result(result, program, name, is_name_taken)
    return result


def as_function(stage: AnyStage) -> Staging:
    """Return a stage in a form that can be called with a program. If the stage is a subclass of `Stage`, return an instance of it.

    Raises:
        StageError: `stage` is a Bloom class whose instances are not callable.
    """
    if isinstance(stage, type) and hasattr(stage, "program_ir"):
        if "__call__" not in dir(stage):
            raise StageError(f"{stage.__name__} is a program, not a stage", hint="make it a subclass of bloompy.stages.Stage")
        stage = stage()
    return cast(Staging, stage)


def _with_stage_name(rule: Rule, name: str) -> Rule:
    """Append a stage's name to `rule.made`, unless the stage has already left its own mark there, such as "localized 2/3"."""
    last_stage = rule.made[-1].partition(" ")[0] if rule.made else ""
    return rule if last_stage == name else attrs.evolve(rule, made=(*rule.made, name))


def name_of(stage: object) -> str:
    """Return the name of a stage, for error messages and labels."""
    stage = getattr(stage, "func", stage)  # unwraps a functools.partial
    return str(getattr(stage, "__name__", type(stage).__name__)).strip("_<>")
