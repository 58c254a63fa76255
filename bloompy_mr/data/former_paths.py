"""The paths by which stored jobs know the modules that have moved since.

A job's pickle can name any class, function or module that the job's code used. So when you move a module, add a row to `_MOVED`.
"""

_MOVED = {
    "bloompy.analysis": "bloompy.language.analysis",
    "bloompy.base.default_server_display_names": "bloompy.base.display_names",
    "bloompy.certificates": "bloompy.runtime.certificates",
    "bloompy.checker": "bloompy.testing.model_checker",
    "bloompy.collections": "bloompy.language.collection_options",
    "bloompy.column_type_checks": "bloompy.schema.type_checks",
    "bloompy.construction": "bloompy.program",
    "bloompy.construction.program_assembly": "bloompy.program.assembly",
    "bloompy.declarations": "bloompy.language.declarations",
    "bloompy.engine.naive": "bloompy.engine.reference.naive",
    "bloompy.explainer": "bloompy.runtime.explainer",
    "bloompy.failures": "bloompy.inspection.failures",
    "bloompy.groups": "bloompy.runtime.groups",
    "bloompy.histories": "bloompy.testing.histories",
    "bloompy.incidents": "bloompy.inspection.incidents",
    "bloompy.interfaces": "bloompy.runtime.interfaces",
    "bloompy.ir": "bloompy.language.ir",
    "bloompy.lang": "bloompy.language.compiler",
    "bloompy.machine": "bloompy.runtime.machine",
    "bloompy.monitoring": "bloompy.inspection.monitoring",
    "bloompy.monitoring.health": "bloompy.runtime.observing.health",
    "bloompy.notebook": "bloompy.inspection.notebook",
    "bloompy.pictures": "bloompy.inspection.pictures",
    "bloompy.pictures.dataflow": "bloompy.language.analysis.dataflow.graph",
    "bloompy.recording": "bloompy.runtime.recording",
    "bloompy.search": "bloompy.testing.fault_search",
    "bloompy.sim.address_names": "bloompy.sim.traces.renamed_trace",
    "bloompy.sim.exploring": "bloompy.testing.model_checker",
    "bloompy.sim.exploring.counterexample": "bloompy.testing.model_checker.reports.counterexample",
    "bloompy.sim.exploring.view": "bloompy.testing.model_checker.description.view",
    "bloompy.sim.lineage": "bloompy.testing.fault_search.lineage",
    "bloompy.sim.search": "bloompy.testing.fault_search",
    "bloompy.sim.search.evidence": "bloompy.sim.vacuity.evidence",
    "bloompy.sim.travel": "bloompy.testing.fault_search.time_travel",
    "bloompy.std.hashing": "bloompy.values.hashing",
    "bloompy.stores": "bloompy.runtime.stores",
    "bloompy.testing.clients": "bloompy.testing.fault_search.random_clients",
    "bloompy.tools": "bloompy.commands",
    "bloompy.transports": "bloompy.runtime.transports",
    "bloompy.ui": "bloompy.inspection.ui",
    "bloompy.ui.showing": "bloompy.testing.fault_search.pages.showing",
    "bloompy.user_code": "bloompy.base.user_code",
    "bloompy.web": "bloompy.runtime.web",
    "bloompy_fs.terms": "bloompy_fs.common",
    "bloompy_fs.terms.naming": "bloompy_fs.common.operation_dispatch",
    "bloompy_mr.early": "bloompy_mr.online.early",
    "bloompy_mr.flows.columnar_map": "bloompy_mr.flows.work",
    "bloompy_mr.flows.early": "bloompy_mr.flows.snapshots",
    "bloompy_mr.flows.job_fingerprints": "bloompy_mr.flows.job_runner",
    "bloompy_mr.flows.shuffle_collectors_and_reducers": "bloompy_mr.flows.shuffle",
    "bloompy_mr.jobs.running": "bloompy_mr.jobs.task_context",
    "bloompy_mr.online.snapshots": "bloompy_mr.flows.snapshots",
    "bloompy_mr.ready": "bloompy_mr.examples",
    "bloompy_paxos.batches": "bloompy_paxos.common.batches",
    "bloompy_paxos.boxed_rows": "bloompy_paxos.common.boxed_rows",
    "bloompy_paxos.common.picture_filter": "bloompy.inspection.pictures.noise",
    "bloompy_paxos.entry_sizes": "bloompy_paxos.common.entry_sizes",
    "bloompy_paxos.key_listing_pagination": "bloompy_paxos.common.key_listing_pagination",
    "bloompy_paxos.log_relocation": "bloompy_paxos.addresses.log_relocation",
    "bloompy_paxos.log_spans": "bloompy_paxos.common.log_spans",
    "bloompy_paxos.program_checks": "bloompy_paxos.common.program_checks",
    "bloompy_paxos.quorum_checks": "bloompy_paxos.common.quorum_checks",
    "bloompy_paxos.reply_codes": "bloompy_paxos.common.reply_codes",
    "bloompy_paxos.shared_slots": "bloompy_paxos.common.shared_slots",
    "bloompy_paxos.snapshot_chunks": "bloompy_paxos.common.snapshot_chunks",
    "bloompy_paxos.state_difference": "bloompy_paxos.common.state_difference",
    "bloompy_paxos.timeouts_and_size_limits": "bloompy_paxos.common.timeouts_and_size_limits",
    "bloompy_paxos.value_boxes": "bloompy_paxos.common.value_boxes",
}
"""Maps each former path to the current one. A row also covers the modules below its path, unless they have a row of their own."""


def current_path(module: str) -> str:
    """Return the path that a module has today. A path that has not moved is returned unchanged."""
    prefix = module
    while prefix and prefix not in _MOVED:
        prefix = prefix.rpartition(".")[0]
    return _MOVED[prefix] + module[len(prefix) :] if prefix else module
