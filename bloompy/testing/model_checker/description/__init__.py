"""What a test says about a cluster: its nodes, its network, what may happen, and what must be true.

- `model.py` has the methods with which a test adds nodes, timers and crashes. Begin here.
- `requirements.py` has those for properties, `work.py` those for inputs and clients, and `services.py` those for calling a service.
- `menus.py` has the work that a test leaves to the search, and `templates.py` gives it its values, with `strategy_values.py`.
- `service_clients.py` has the clients of services, and `drawn_calls.py` and `typed_values.py` draw their calls.
- `stimuli.py` has the inputs, timers and operations of clients. `network_models.py` has the kinds of networks.
- `properties.py` stores the properties, and `view.py` is what their predicates read.
- `callback_errors.py` carries the errors of those predicates to the search.
- `deadlines.py` finds the timeouts in the rules, with `symbolic_rules.py`, `symbolic_python.py` and `time_terms.py`.
"""
