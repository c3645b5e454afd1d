"""The timeline: counts and measurements for each second, and in wider steps for older times."""
