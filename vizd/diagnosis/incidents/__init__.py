"""Incidents: findings that belong together, described in plain English. The package has no clock and no I/O.

``fold`` drives all other modules. They work in three stages:

1. ``tracking``, what has happened: ``grouping`` puts each ``problem`` into the ``record`` of an open incident, with
   ``suspects`` and ``related``. ``absences`` records each ``absence`` of a node, with the ``handovers`` of its
   shards. ``impact`` and ``observation`` add what the verdicts show, and ``measurements`` compares values such as the
   ``storage_measures``.
2. ``text``, about an incident: ``describe`` makes an ``incident`` from a record and the verdicts, with ``cause``,
   ``affected``, ``titles``, ``sentences``, ``steps``, ``effects``, ``changes``, ``advice`` and ``node_advice``.
   ``report`` writes it as Markdown.
3. ``text``, about the cluster: ``summary`` chooses among the ``topics``, which are all that is wrong now.

``condense`` keeps the record of a long incident small, and stores its steps as ``series``.

``descriptions`` has the current descriptions, and ``version_writer`` stores them. ``store`` and ``versions`` keep the
earlier ones, and ``answers`` reads both. ``keyframe`` saves the state for a restart. If that is lost,
``rebuild`` makes the incidents from the findings.

Sentences are made from templates such as ``{node} [is|are] back``. ``vizd.diagnosis.verdicts.labels`` fills in the
subject, and chooses the form for one subject or for several.
"""
