"""What has become of the notifications, computed from the notifier's records in the log.

- ``fold`` reads the records, and stores the results in keyframes.
- ``history`` lists the messages about each incident.
- ``failures`` knows which receivers fail, and who has been told.
"""
