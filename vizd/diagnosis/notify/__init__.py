"""Notifications about incidents, to chats, mail and pagers.

A receiver can be down for hours, and the daemon can restart at any time. A queue of messages would then deliver old
states, or repeat or lose some. So there is no queue. The daemon stores what each receiver has confirmed, compares that
with the present incident, and sends the difference. A pager rings when all of these hold:

- The incident has reached the pager's severity, and has news that the pager has not got; see ``Known``.
- No silence covers that news.
- The news no longer waits for further shards to fail, which takes at most 8 s; see ``schedule``.
- The pager's quota has room; see ``pace``.

These modules decide what is sent, and when. They have no clock and no I/O.

- ``schedule`` follows the incidents. ``inputs`` defines what else it needs to know.
- ``schedules`` has one schedule for each severity of the receivers. ``moves`` takes a receiver from one to another.
- ``notice`` keeps the text about one incident, and ``briefing`` what a receiver has to know of it. ``Known``, in
  ``vizd.diagnosis.incidents.response``, decides what is news. ``basis`` says which log and which rules have found it.
- ``outbox`` compares this with what one receiver has confirmed, and ``message`` puts the difference into words.
  ``focus`` puts new faults first, and ``routing`` has the facts for programs.
  ``alerts`` chooses the keys of alerts, and closes those of a pager.
- ``groups`` gives the recipients of one receiver several outboxes while some of them fail. ``audience`` names them.
- ``pace`` limits the number of messages to a receiver.

These modules send the messages.

- ``service`` is the Twisted service. ``dispatcher`` runs a schedule for it, with the incidents of ``sources``.
- ``transport`` takes the messages of the dispatchers, and counts the results.
- ``recorder`` puts the results into the log, where ``vizd.diagnosis.deliveries`` reads them.
  ``failure_reporter`` tells the other receivers when one fails.
- ``state`` defines what a restart needs, and ``stores`` keeps that in memory or in a file, ``redis_store`` in Redis.
  ``state_v1`` and ``state_v2`` convert the records of earlier releases.
- ``receivers`` and ``plugins`` send one message with Apprise.
- ``receivers_file`` reads their URLs. ``receivers_line`` splits a line of it, and ``line_checks`` finds its mistakes.
- ``attempt`` and ``connection_errors`` find out why a message has failed, and ``outcome`` holds the result.
- ``page_service`` runs another dispatcher, whose messages become the ``pages`` that Prometheus scrapes.

Three more modules report problems of the daemon itself: ``stale_alarm``, ``certificate_alarm`` and ``heartbeat``.
The two alarms build on ``local_alarm``.
"""
