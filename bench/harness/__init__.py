"""What several commands of ``bench`` share."""
