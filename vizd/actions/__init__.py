"""What operators can do: ``silences``, ``acknowledgements`` and ``removals``. Both ports call this code.

An action checks its arguments, and ``store`` appends its request to the log. When the folds have applied the request,
the action reads its result from them. So only the order in the log decides between requests to several daemons.

All of it runs in the reactor's thread.
"""
