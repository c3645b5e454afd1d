"""Readers of formats that only older daemons wrote. They keep the data of these daemons usable after an upgrade.

``insight_v1``, ``incidents_v1`` and ``silences_v1`` convert the parts of a keyframe that have version 1; ``tables_v1``
has what the first two need. The other modules move what a rule has kept in its own memory. ``Folds.restore`` calls them
all.

The notifier reads its own earlier formats, in ``vizd.diagnosis.notify.state_v1`` and ``state_v2``.
A field that was only added later needs no reader here: it has a default where it is declared.
"""
