"""What the daemon says about itself: health, statistics, metrics and log lines."""
