"""Incidents: findings that belong together, described in plain English. The package has no clock and no I/O.

``fold`` drives all other modules. They work in three stages:

1. What has happened: ``absences``, ``grouping``, ``impact``, ``measurements`` and ``observation`` keep subjects and
   times. Those of an open incident are in its ``record``.
2. What to say about it: ``describe`` makes an ``incident`` from a record and the current verdicts, with ``cause``,
   ``titles``, ``sentences``, ``steps``, ``effects`` and ``advice``. ``report`` writes it as Markdown.
3. What to say about the cluster: ``summary`` chooses among the ``headlines`` of all problems.

``store`` and ``versions`` keep what was said earlier, and ``keyframe`` saves all of it for a restart.

Sentences are made from templates such as ``{node} [is|are] back``. ``vizd.verdicts.phrases`` fills in the subject, and
chooses the form for one subject or for several.
"""
