"""Builds the OpenAPI document of a service from its signatures and docstrings."""

from __future__ import annotations

from collections.abc import Iterable
from inspect import cleandoc
from typing import Any

from bloompy.base.computed_docs import written_doc
from bloompy.base.version import version
from bloompy.runtime.gateway.endpoints import CollectionEndpoint, OperationEndpoint
from bloompy.runtime.gateway.idempotency_keys import MAX_KEY_LENGTH, WINDOW_S
from bloompy.runtime.gateway.json_forms import Fields, JsonForms, JsonSchema
from bloompy.runtime.gateway.problems import KINDS
from bloompy.runtime.groups.shape import single_node_class

JSON = "application/json"
JSON_LINES = "application/jsonl"
DEFAULT_TIMEOUT_S = 30.0
MAX_TIMEOUT_S = 3600.0

_PROBLEM_NAME = "bloompy.Problem"
_PROBLEM = {"$ref": f"#/components/schemas/{_PROBLEM_NAME}"}
_PROBLEM_SCHEMA = {
    "type": "object",
    "properties": {
        "error": {
            "enum": [*KINDS],
            "description": "\n".join(f"- `{name}` ({kind.status}): {kind.meaning}" for name, kind in KINDS.items()),
        },
        "message": {"type": "string"},
        "hint": {"type": "string", "description": "What to do about it."},
        "exception": {"type": "string", "description": "The class of the exception with which the operation has refused the call."},
        "idempotency_key": {"type": "string", "description": "Repeats a call that had no key, and whose outcome is unknown."},
    },
    "required": ["error", "message", "hint"],
}
_TIMEOUT = {
    "name": "timeout_s",
    "in": "query",
    "description": "How long to wait for the service, in seconds.",
    "schema": {"type": "number", "exclusiveMinimum": 0, "maximum": MAX_TIMEOUT_S, "default": DEFAULT_TIMEOUT_S},
}
_KEY = {
    "name": "Idempotency-Key",
    "in": "header",
    "description": f"Requests with the same key and arguments take effect only once, if they are at most {WINDOW_S:g} s apart.",
    "schema": {"type": "string", "minLength": 1, "maxLength": MAX_KEY_LENGTH},
}


def openapi_document(service: type[Any], endpoints: Iterable[OperationEndpoint | CollectionEndpoint], forms: JsonForms) -> dict[str, Any]:
    """Return the document as JSON. `forms` must be the object that has built the endpoints."""
    paths = {}
    for endpoint in endpoints:
        name = endpoint.name
        if isinstance(endpoint, OperationEndpoint):
            text = endpoint.served.declared.__doc__ or f"Call {name}."
            paths[f"/call/{name}"] = _post(name, text, endpoint.parameters, [_KEY, _TIMEOUT], JSON, endpoint.result.schema)
            continue
        rows = {"type": "array", "items": endpoint.row.schema}
        change = {"type": "object", "properties": {"inserted": rows, "deleted": rows}, "required": ["inserted", "deleted"]}
        read_text = f"Read the rows of {name} that have the given values."
        watch_text = (
            f"Watch the rows of {name} that have the given values.\n\n"
            "The schema of the response is that of each line. The first line inserts all rows, and each later one is a change, which "
            "may be empty. If the watch fails, its last line is an error."
        )
        paths[f"/call/{name}"] = _post(name, read_text, endpoint.parameters, [_TIMEOUT], JSON, rows)
        paths[f"/watch/{name}"] = _post(
            f"{name}.watch", watch_text, endpoint.parameters, [_TIMEOUT], JSON_LINES, {"anyOf": [change, _PROBLEM]}
        )
    written = single_node_class(service)
    return {
        "openapi": "3.1.1",
        "info": {"title": written.__name__, "description": cleandoc(written_doc(written) or ""), "version": f"bloompy {version()}"},
        "paths": paths,
        # Whether a password is needed depends on the port, and not on the class.
        "security": [{"password": []}, {}],
        "components": {
            "schemas": forms.components() | {_PROBLEM_NAME: _PROBLEM_SCHEMA},
            "securitySchemes": {"password": {"type": "http", "scheme": "basic", "description": "The user name is ignored."}},
        },
    }


def _post(name: str, docstring: str, body: Fields, parameters: list[Any], media_type: str, result: JsonSchema) -> dict[str, Any]:
    summary, _, description = cleandoc(docstring).partition("\n\n")
    operation = {
        "operationId": name,
        "summary": " ".join(summary.split()),
        "description": description,
        "parameters": parameters,
        "requestBody": {"required": True, "content": {JSON: {"schema": body.schema}}},
        "responses": {
            "200": {"description": "The result.", "content": {media_type: {"schema": result}}},
            "default": {"description": "The request has failed.", "content": {JSON: {"schema": _PROBLEM}}},
        },
    }
    return {"post": operation}
