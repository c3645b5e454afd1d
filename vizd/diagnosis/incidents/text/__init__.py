"""What to say about an incident and about the cluster. Start reading at ``describe`` and ``summary``."""
