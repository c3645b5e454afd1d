"""The endpoints of the HTTP port, one class for each path.

``vizd.web.routes`` lists them, and ``docs/reference/http.md`` describes their answers.
"""
