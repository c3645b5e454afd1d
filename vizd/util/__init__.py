"""Small parts that several packages use, and that know nothing about events."""
