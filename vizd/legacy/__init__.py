"""Readers of formats that only older daemons wrote. They keep the data of these daemons usable after an upgrade.

- ``insight_v1`` and ``incidents_v1`` convert the parts of a keyframe that have version 1; ``tables_v1`` has what both
  need. ``Folds.restore`` calls them.
- ``notifications_v1`` converts the first format of the record of sent notifications.
- ``notice_advice`` separates the advice in that record from the other lines of a message.
- ``export`` makes an incident file from the answers of a daemon that has no ``/api/export``.

A field that was only added later needs no reader here: it has a default where it is declared.
"""
