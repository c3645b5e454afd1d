"""The timeline: counts and measurements for each second, and in wider steps for older times. Charts and rules use it.

``fold`` computes it from the windows of the log, ``series`` stores it, and ``answer`` formats it for ``/api/timeline``.
"""
