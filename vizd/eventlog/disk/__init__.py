"""The log in an SQLite database in ``--data-dir``. It is kept when the daemon restarts.

``log`` has the class that the daemon uses. It writes through ``writer`` and reads through ``reader``, both in threads.
``store`` owns the directory: at the start it reads the ``contents`` of the database, after a ``repair`` if necessary.
``rows`` defines the stored format, and ``trimming`` decides what is deleted.
"""
