"""A simulated NoriKV cluster, for demonstrations, tests and measurements.

``model`` has the parts of a cluster, and ``scenarios`` what happens to them. ``cluster`` puts both together and returns
events in simulated time. ``runner`` publishes these to a daemon in real time, as nodes do.
"""
